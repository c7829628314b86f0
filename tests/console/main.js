// Runs each part's tests in order on a cluster of its own, each test in a fresh browser profile.
const assert = require('node:assert/strict');
const puppeteer = require('puppeteer-core');
const { Cluster } = require('./cluster');
const { Tab } = require('./tab');

const PARTS = {
  pages: require('./pages'),
  bucket: require('./bucket'),
  safety: require('./safety'),
  scale: require('./scale'),
};

async function passes(name, test, browser, cluster) {
  const tab = await Tab.create(browser, cluster.url);
  try {
    await test(tab, cluster);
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
    for (const [name, test] of Object.entries(PARTS[part].tests)) {
      results.push(await passes(`${part}: ${name}`, test, browser, cluster));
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
