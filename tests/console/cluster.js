// A local cluster for the tests, with the console that `seam dev up` starts.
const { execFileSync, spawn } = require('node:child_process');
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');

/** Repeats `check` until it returns something true, and returns that. */
async function until(check, seconds = 60) {
  for (const end = Date.now() + 1000 * seconds; Date.now() < end; await sleep(100)) {
    const result = await check();
    if (result) return result;
  }
  throw new Error(`still false after ${seconds} s: ${check}`);
}

class Cluster {
  constructor(name) {
    this.folder = `${process.env.RESULTS}/${name}`;
    this.dir = `${this.folder}/cluster`;
    this.env = { ...process.env, SEAM_DEV_DIR: this.dir, SEAM_CONFIG: `${this.dir}/client.toml` };
    this.children = [];
    this.down();
    fs.rmSync(this.folder, { recursive: true, force: true });
    fs.mkdirSync(this.folder, { recursive: true });
    process.on('exit', () => this.down());
  }

  up(flags) {
    this.seam(`dev up --any-kafka-port ${flags}`);
    this.url = this.json('dev status').console;
  }

  /** Deletes the cluster, and keeps its logs. */
  down() {
    this.children.splice(0).forEach((child) => child.kill());
    if (!fs.existsSync(`${this.dir}/cluster.toml`)) return;
    fs.cpSync(`${this.dir}/logs`, `${this.folder}/logs`, { recursive: true });
    this.seam('dev down --wipe');
  }

  seam(line, input) {
    const options = { env: this.env, cwd: this.folder, input, stdio: 'pipe', maxBuffer: 1 << 28 };
    return execFileSync('seam', line.split(' '), options).toString();
  }

  json(line) {
    return JSON.parse(this.seam(`${line} --json`));
  }

  /** Starts a program that ends with the cluster. */
  start(program, args = [], stdio = 'ignore') {
    this.children.push(spawn(program, args, { env: this.env, cwd: this.folder, stdio }));
    return this.children.at(-1);
  }

  /** Starts another console, and returns the address that it prints. */
  async console(flags) {
    const args = `console --listen 127.0.0.1:0 ${flags}`.split(' ');
    let printed = '';
    this.start('seam', args, ['ignore', 'pipe', 'inherit']).stdout.on('data', (text) => {
      printed += text;
    });
    return until(() => printed.match(/(http\S+)\n/)?.[1]);
  }
}

module.exports = { Cluster, sleep, until };
