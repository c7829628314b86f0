// Measures, at 10,000 ranges, how soon a page is there and what an open one costs the cluster.
const assert = require('node:assert/strict');
const fs = require('node:fs');
const { sleep } = require('./cluster');

const [TOPICS, RANGES] = [40, 250];
const WINDOW_MS = 30_000;
/** Each page, with an element that it has only once its figures are there. */
const PAGES = [
  ['cluster', '.node'],
  ['topics', 'td a'],
  ['topic?topic=t0', '.limit.soft'],
  ['records?topic=t0', 'samp'],
  ['group?group=readers', 'canvas'],
];

/** Returns the percent of one core that metad, segd and the routers use during the next window. */
async function load(cluster) {
  const services = cluster.json('dev status').processes.filter((it) => it.addr);
  // Linux counts a process's user and system time in hundredths of a second.
  const ticks = () => services
    .flatMap(({ pid }) => fs.readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15))
    .reduce((sum, field) => sum + Number(field), 0);
  const before = ticks();
  await sleep(WINDOW_MS);
  return (ticks() - before) / (WINDOW_MS / 1000);
}

exports.setup = (cluster) => {
  cluster.up('--segd 3');
  for (let at = 0; at < TOPICS; at++) {
    cluster.seam(`topic create t${at} --ranges ${RANGES} --wait 5m`);
    cluster.seam(`produce t${at} --range ${RANGES - 1} --wait 5m`, 'first\n');
  }
  cluster.seam('consume t0 --group readers --count 1');
  assert(cluster.json('status --wait 10m').range_count >= 10_000);
};

exports.tests = {
  async 'an open page costs the cluster under 5 % of a core'(tab, cluster) {
    const costs = [];
    await sleep(WINDOW_MS); // The nodes still write the files of the new segments.
    let before = await load(cluster);
    for (const [place, part] of PAGES) {
      await tab.open(place);
      await tab.sees(part);
      const open = await load(cluster);
      assert.deepEqual(await tab.texts('.notice'), []);
      await tab.page.goto('about:blank');
      const after = await load(cluster);
      costs.push(open - (before + after) / 2);
      const all = [before, open, after].map((percent) => percent.toFixed(1)).join(', ');
      console.log(`        ${place}: ${costs.at(-1).toFixed(1)} % (before, open, after: ${all})`);
      before = after;
    }
    assert(Math.max(...costs) < 5);
  },

  async 'the first page of a new console is there within a second'(tab, cluster) {
    const times = [];
    for (const [place, part] of PAGES.slice(0, 3)) {
      await tab.page.goto('about:blank');
      await tab.open(place, cluster.json('dev restart console').console);
      const shown = await tab.page.waitForFunction(
        (part) => document.querySelector(part) && performance.now(), {}, part);
      times.push(Math.round(await shown.jsonValue()));
      console.log(`        ${place}: ${times.at(-1)} ms`);
    }
    assert(Math.max(...times) < 1000);
  },
};
