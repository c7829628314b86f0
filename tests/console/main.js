// Runs each part's trials in order on a cluster of its own, each trial in a fresh browser profile.
const assert = require('node:assert/strict');
const puppeteer = require('puppeteer-core');
const { Cluster } = require('./cluster');
const { Tab } = require('./tab');

const PARTS = { pages: require('./pages'), safety: require('./safety'), scale: require('./scale') };

async function passes(name, trial, browser, cluster) {
  const tab = await Tab.create(browser, cluster.url);
  try {
    await trial(tab, cluster);
    assert.deepEqual(tab.faults, []);
    console.log(`ok      ${name}`);
    return true;
  } catch (error) {
    console.log(`FAILED  ${name}\n${error.stack}\n${tab.faults.join('\n')}`);
    await tab.shoot(`failed-${name.replace(/\W+/g, '-')}`);
    return false;
  } finally {
    await tab.close();
  }
}

async function main(chosen) {
  chosen.forEach((part) => assert(part in PARTS, `'${part}' is no part: see --help`));
  // Chromium has no sandbox for root.
  const args = process.getuid() === 0 ? ['--no-sandbox'] : [];
  const browser = await puppeteer.launch({ executablePath: process.env.CHROMIUM, args });
  const results = [];
  for (const part of chosen) {
    const cluster = new Cluster(part);
    await PARTS[part].setup(cluster);
    for (const [name, trial] of Object.entries(PARTS[part].trials)) {
      results.push(await passes(`${part}: ${name}`, trial, browser, cluster));
    }
    cluster.down();
  }
  await browser.close();
  const failed = results.filter((passed) => !passed).length;
  console.log(`${results.length - failed} passed, ${failed} failed`);
  process.exit(failed ? 1 : 0);
}

process.on('SIGTERM', () => process.exit(143));
main(process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS));
