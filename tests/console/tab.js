// A browser tab. It counts script errors, broken policies and outside requests as faults.
const fs = require('node:fs');
const { until } = require('./cluster');

class Tab {
  static async create(browser, url) {
    const page = await (await browser.createBrowserContext()).newPage();
    const faults = [];
    page.on('pageerror', (error) => faults.push(error.stack));
    page.on('console', (message) => {
      if (/Security Policy|Trusted/.test(message.text())) faults.push(message.text());
    });
    page.on('request', (request) => {
      if (!/^(data:|http:\/\/127\.0\.0\.1:)/.test(request.url())) faults.push(request.url());
    });
    await page.setViewport({ width: 1240, height: 846, deviceScaleFactor: 1.5 });
    return Object.assign(new Tab(), { page, faults, url });
  }

  close() {
    return this.page.browserContext().close();
  }

  open(place, url = this.url) {
    return this.page.goto(`${url}#/${place}`);
  }

  texts(selector) {
    return this.page.evaluate(
      (selector) => [...document.querySelectorAll(selector)].map((it) => it.innerText), selector);
  }

  /** Waits for an element with this text, or with any. */
  async sees(selector, text = '') {
    const has = async () => (await this.texts(selector)).some((it) => it.includes(text));
    await until(has).catch(async () => {
      throw new Error(`no ${selector} says "${text}":\n${await this.texts('main')}`.slice(0, 2000));
    });
  }

  /** Clicks the button or link with exactly this text. */
  press(text, within = 'main') {
    return until(() => this.page.$$eval(`${within} :is(a, button:enabled)`, (all, text) => {
      const found = all.find((it) => it.innerText.trim() === text);
      found?.click();
      return Boolean(found);
    }, text));
  }

  /** Opens the dialog of an action, types the `fields`, and submits it. */
  async act(label, fields = {}) {
    await this.press(label);
    await this.sees('dialog[open]');
    for (const [name, text] of Object.entries(fields)) {
      await this.page.type(`dialog [name=${name}]`, text);
    }
    await this.press(label, 'dialog');
  }

  shoot(name) {
    return this.page.screenshot({ path: `${process.env.RESULTS}/${name}.png` });
  }

  async shootForDocs(name) {
    const picture = await this.shoot(name);
    if (!process.env.SEAM_RECORD) return;
    fs.mkdirSync('docs/console', { recursive: true });
    fs.writeFileSync(`docs/console/${name}.png`, picture);
  }
}

module.exports = { Tab };
