// Follows a topic into the bucket, and the bucket through an outage.
const assert = require('node:assert/strict');
const fs = require('node:fs');
const { until } = require('./cluster');

exports.setup = (cluster) => {
  cluster.up('--metad 1 --segd 3 --router 1 --bucket');
  cluster.seam('topic create plain');
  cluster.seam('topic create kept --bucket on');
  // The newest segment with records stays on the nodes, so the topic needs two.
  for (const line of ['old\n', 'new\n']) {
    cluster.seam('produce kept', line);
    cluster.seam('bucket flush');
  }
};

exports.tests = {
  async 'a topic shows which segments are in the bucket'(tab, cluster) {
    const places = () => tab.page.$$eval('.segment.sealed', (all) => all.map((it) =>
      it.title.split('\n').slice(3).map((line) => line.split(/[-:]/)[0]).join(' ')));
    await tab.open('topic?topic=kept');
    await tab.sees('.names', 'bucket');
    assert.deepEqual(new Set(await places()), new Set(['segd segd segd bucket']));
    cluster.seam('topic alter kept --local-age 0');
    await until(async () => (await places()).includes('bucket'));
    await tab.sees('.bucket .figures', 'Only in the bucket');
    await tab.shoot('bucket-topic');
    await tab.open('topic?topic=plain');
    await until(async () => (await tab.texts('.names')).some((it) => !it.includes('bucket')));
    assert.deepEqual(await tab.texts('.bucket'), []);
  },

  async 'the cluster page says what a restore would lose, and why uploads stop'(tab, cluster) {
    await tab.open('cluster');
    await tab.sees('.card .aside', '/cluster/bucket');
    await tab.sees('.bucket', 'would lose at most the last');
    await tab.sees('.bucket', '1 topic without a bucket would return empty');
    fs.renameSync(`${cluster.dir}/bucket`, `${cluster.folder}/away`);
    await tab.sees('.findings', 'bucket-failing');
    await tab.shoot('bucket-failing');
    await tab.page.setViewport({ width: 360, height: 900 });
    assert(await tab.page.$eval('html', (it) => it.scrollWidth <= it.clientWidth));
    fs.renameSync(`${cluster.folder}/away`, `${cluster.dir}/bucket`);
    await until(async () => !(await tab.texts('.findings')).join().includes('bucket-failing'));
  },
};
