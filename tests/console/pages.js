// Tries each page and each action under the demo's load, and takes the screenshots of the docs.
const assert = require('node:assert/strict');
const path = require('node:path');
const { Kafka, logLevel } = require('kafkajs');
const { sleep, until } = require('./cluster');

const BOTH = 'topic?topic=anticipatory&beside=reactive';
const numbered = (count) => Array.from({ length: count }, (_, at) => `n${at}.\n`).join('');

function milliseconds(text) {
  const [figure, unit] = text.split(' ');
  return figure * { µs: 0.001, ms: 1, s: 1000 }[unit];
}

exports.setup = (cluster) => {
  // Rolls get trace ids only if the services have a collector's address. It need not answer.
  cluster.env.OTEL_EXPORTER_OTLP_ENDPOINT = 'http://127.0.0.1:1';
  cluster.up('--metad-rtt 60ms');
  delete cluster.env.OTEL_EXPORTER_OTLP_ENDPOINT;
};

exports.tests = {
  async 'an empty cluster teaches the next step'(tab) {
    await tab.open('topics');
    await tab.sees('.empty', 'seam topic create');
    await tab.press('Groups', '.top');
    await tab.sees('.empty', '--group');
    await tab.open('topic?topic=absent');
    await tab.sees('.notice', 'absent');
    assert.deepEqual(await tab.texts('.action'), []);
  },

  async 'the head fills and moves, and the latency shows reactive rolls'(tab, cluster) {
    cluster.start(path.resolve('deploy/light-load'));
    await tab.open(BOTH);
    const left = '.pair > :first-child';
    const inLeft = (selector, read) => tab.page.$eval(`${left} ${selector}`, read).catch(() => {});
    const fill = () => inLeft('.open .leads i', (it) => parseFloat(it.style.width));
    await until(async () => await fill() > 50);
    const next = await until(() => inLeft('.segment.ready', (it) => it.dataset.id));
    await tab.sees(`${left} .segment.open[data-id="${next}"] .limit.soft`);
    await until(async () => await fill() < 50);
    // The producers' first acks waited for the first segments, so let them leave the chart.
    await sleep(60_000);
    await tab.sees(`${left} .marks a:nth-child(3)`);
    const slowest = await tab.texts('.figures > :first-child dd');
    console.log(`        the slowest acks, anticipatory and reactive: ${slowest.join(', ')}`);
    assert(milliseconds(slowest[1]) > 120, 'a reactive roll takes several round trips to metad');
    await until(async () => await fill() < 50);
    await tab.sees(`${left} .segment.ready`);
    await sleep(250); // The successor fades in.
    await tab.shootForDocs('topic');
  },

  async 'a mark leads to its roll, as seam roll explain tells it'(tab, cluster) {
    const url = await cluster.console('--trace-url https://traces.example/{trace_id}');
    await tab.open('topic?topic=anticipatory', url);
    await tab.sees('.marks a:nth-child(2)');
    await tab.page.$eval('.marks a:nth-child(2)', (mark) => mark.click());
    await tab.sees('.waterfall', 'first delivery');
    const segment = Number(tab.page.url().match(/segment=(\d+)/)[1]);
    const rolls = cluster.json('roll explain anticipatory --last 0');
    const { why, phases, trace_id } = rolls.find((roll) => roll.segment === segment);
    await tab.sees('.facts', why.slice(1));
    await tab.sees(`a[href="https://traces.example/${trace_id}"]`);
    assert.equal((await tab.texts('.waterfall li')).length, phases.length);
    await tab.shootForDocs('roll');
    await tab.open('roll?topic=anticipatory&range=9');
    await tab.sees('.empty', 'There is no range 9');
  },

  async 'records come from an offset, a time and the live end'(tab, cluster) {
    const values = () => tab.texts('.records > a > :nth-child(5)');
    cluster.seam('topic create numbers');
    cluster.seam('produce numbers', numbered(250));
    await tab.open('records?topic=numbers&from=offset&at=120');
    await tab.sees('.records', 'n219.');
    assert.equal((await values())[0], 'n120.');
    await tab.press('Read on');
    await tab.sees('h2', '30 records');
    await tab.open('records?topic=numbers&from=earliest&filter=n249&view=hex');
    await tab.sees('.records', '6e 32 34 39 2e');
    assert.equal((await values()).length, 1);

    await tab.open('records?topic=numbers');
    await tab.sees('.records', 'n249.');
    await sleep(4000); // A search by time is exact only to about a second.
    const then = Date.now();
    cluster.seam('produce numbers', 'late\n');
    await tab.sees('.records', 'late');
    await tab.open(`records?topic=numbers&from=time&at=${then}`);
    await tab.sees('.records', 'late');
    assert.deepEqual(await values(), ['late']);

    await tab.open('records?topic=anticipatory');
    await tab.sees('.records > a:nth-child(20)');
    await tab.shootForDocs('records');
  },

  async 'ranges that end before an offset do not spoil its search'(tab, cluster) {
    cluster.seam('topic create uneven --ranges 2');
    cluster.seam('produce uneven --range 0', numbered(520));
    cluster.seam('produce uneven --range 1', numbered(10));
    await tab.open('records?topic=uneven&from=offset&at=500');
    await tab.sees('h2', '20 records');
    await tab.sees('.notice', 'leaves out 1 of 2 ranges');
  },

  async 'a compacted topic shows its clean offset, and the records that are left'(tab, cluster) {
    cluster.seam('topic create state --ranges 1 --cleanup compact');
    cluster.seam('produce state --key-separator =', 'a=1\nb=2\na=3\na=4\n');
    cluster.seam('topic compact state');
    await tab.open('topic?topic=state');
    await tab.sees('.range header', 'compacted below offset 4');
    await tab.shoot('compacted');
    await tab.open('records?topic=state&from=offset&at=0');
    await tab.sees('h2', '2 records');
    assert.deepEqual(await tab.texts('.records > a > :nth-child(5)'), ['2', '4']);
    cluster.seam('topic delete state --yes');
  },

  async 'a group has no lag in a deleted topic'(tab, cluster) {
    cluster.seam('consume uneven --group orphans --count 1');
    cluster.seam('topic delete uneven --yes');
    await tab.open('group?group=orphans');
    await tab.sees('.notice', 'uneven is deleted');
    assert.equal((await tab.texts('.figures dd'))[0], '–');
    await tab.shoot('deleted-topic');
    cluster.seam('group delete orphans --yes');
  },

  async 'a group names the transaction that its readers wait for'(tab, cluster) {
    cluster.seam('topic create bills');
    const brokers = [cluster.json('dev status').kafka];
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
    const producer = kafka.producer({ transactionalId: 'biller', maxInFlightRequests: 1 });
    await producer.connect();
    const begin = async () => {
      const transaction = await producer.transaction();
      await transaction.send({ topic: 'bills', messages: [{ value: 'bill' }] });
      return transaction;
    };
    try {
      await (await begin()).commit();
      cluster.seam('consume bills --group payers --count 1');
      const open = await begin();
      await tab.open('group?group=payers');
      await tab.sees('.notice', 'open transactions of biller');
      await tab.shoot('blocked-group');
      await open.abort();
      await until(async () => (await tab.texts('.notice')).length === 0);
    } finally {
      await producer.disconnect();
    }
    cluster.seam('group delete payers --yes');
    cluster.seam('topic delete bills --yes');
  },

  async 'groups of both protocols show their members and lag'(tab, cluster) {
    const brokers = [cluster.json('dev status').kafka];
    const kafka = new Kafka({ brokers, clientId: 'auditor', logLevel: logLevel.NOTHING });
    const member = kafka.consumer({ groupId: 'audit', maxWaitTimeInMs: 200 });
    await member.connect();
    try {
      await member.subscribe({ topic: 'anticipatory', fromBeginning: true });
      await member.run({ eachMessage: async () => {} });
      await tab.open('groups');
      await tab.sees('tr', 'Native');
      await tab.sees('tr', 'Kafka (consumer)');
      await tab.press('audit');
      await tab.sees('td', 'auditor@');
      member.pause([{ topic: 'anticipatory' }]);
      const lag = async () => Number((await tab.texts('.figures dd'))[0].replaceAll(',', ''));
      await until(async () => await lag() > 900);
      member.resume([{ topic: 'anticipatory' }]);
      await until(async () => await lag() < 200);
      await tab.shootForDocs('group');
    } finally {
      await member.disconnect();
    }
  },

  async 'each action changes the cluster'(tab, cluster) {
    await tab.open('topics');
    await tab.act('Create a topic', { topic: 'made', 'segment-bytes': '1KiB' });
    await tab.sees('dialog .notice', '16KiB');
    await tab.open('topics');
    await tab.act('Create a topic', { topic: 'made', 'segment-bytes': '4MiB' });
    await tab.sees('.range', 'of 4 MiB');
    await tab.act('Write a record', { value: 'hello', key: 'k', headers: 'lang=en' });
    await tab.sees('.toast', 'offset 0');
    await tab.sees('.figures', 'Idle or stalled');
    await tab.act('Roll');
    await tab.sees('.segment.sealed');
    // This parses only while the topic has one record, so the console has written no probe.
    const { key, value, headers } = cluster.json('consume made');
    assert.deepEqual([key, value, headers], ['k', 'hello', [{ name: 'lang', value: 'en' }]]);

    cluster.seam('consume made --group once --count 1');
    await tab.open('group?group=once');
    await tab.act('Reset', { confirm: 'once' });
    await tab.sees('.toast', 'Reset');
    assert.equal(cluster.json('group describe once').topics[0].ranges[0].committed, 0);
    await tab.act('Delete', { confirm: 'once' });
    await tab.sees('h1', 'Groups');
    await tab.open('topic?topic=made');
    await tab.act('Delete', { confirm: 'made' });
    await tab.sees('h1', 'Topics');
    assert.doesNotMatch(cluster.seam('topic list') + cluster.seam('group list'), /made|once/);
  },

  async 'the keyboard filters, opens and closes'(tab) {
    const { keyboard } = tab.page;
    await tab.open('topics');
    await tab.sees('td', 'anticipatory');
    await keyboard.type('/react');
    await until(async () => (await tab.texts('tbody tr')).length === 1);
    for (const key of ['Tab', 'Enter']) await keyboard.press(key);
    await tab.sees('dialog[open]');
    await keyboard.press('Escape');
    await until(async () => (await tab.texts('dialog')).length === 0);
    for (const key of ['Tab', 'Enter']) await keyboard.press(key);
    await tab.sees('h1', 'reactive');
    await tab.open('topics?filter=react');
    const typed = () => tab.page.$eval('[type=search]', (it) => it.value).catch(() => {});
    await until(async () => await typed() === 'react');
    await tab.press('Topics', '.top');
    await until(async () => await typed() === '');
  },

  async 'each page fits a narrow dark window'(tab) {
    await tab.page.setViewport({ width: 360, height: 900 });
    await tab.page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value: 'dark' }]);
    for (const [place, part] of [
      ['cluster', '.node'], ['topics', 'td'], [BOTH, 'canvas'], ['roll?topic=reactive', '.bar'],
      ['records?topic=reactive', 'samp'], ['groups', 'td'], ['group?group=billing', 'canvas'],
    ]) {
      await tab.open(place);
      await tab.sees(`[data-theme=dark] ${part}`);
      assert(await tab.page.$eval('html', (it) => it.scrollWidth <= it.clientWidth), place);
    }
    await tab.page.click('.theme');
    await tab.sees('[data-theme=light]');
  },

  async 'the cluster page follows a dead node and its repair'(tab, cluster) {
    await tab.open('cluster');
    await tab.sees('h1', 'Healthy');
    assert.equal((await tab.texts('.zone')).length, 3);
    await tab.shootForDocs('cluster');
    // The repair must last for several surveys.
    cluster.seam('topic create bulk --replicas 5 --segment-bytes 1MiB');
    cluster.seam('produce bulk', `${'x'.repeat(999)}\n`.repeat(20_000));
    cluster.seam('roll bulk');
    cluster.seam('dev set segd.limits.repair_bytes_per_s=1MiB');
    cluster.seam('dev kill segd-2');
    await tab.sees('.findings > li:first-child', 'seam nodes remove segd-2');
    cluster.start('seam', ['dev', 'replace-disk', 'segd-2']);
    await tab.sees('.process:has(.meter.good)', 'segd-2');
    await tab.shoot('repair');
    cluster.seam('status --wait 5m');
    await tab.sees('h1', 'Healthy');
  },
};
