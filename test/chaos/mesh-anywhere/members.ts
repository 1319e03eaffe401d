/**
 * Starts members in Node, Python and Chromium on the machines of a `World`, and collects their
 * logs.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { buildSync } from 'esbuild';
import { chromium } from 'playwright-core';
import { onTestFinished } from 'vitest';
import { executable } from '../../fixtures/browser.ts';
import { PYTHON_ENV, PYTHON_MEMBER, pythonWithExtras } from '../../fixtures/python.ts';

export const PAGE_ORIGIN = 'http://localhost:3000';
const MEMBER = join(import.meta.dirname, 'member.ts');

export class Members {
  readonly log = [];
  readonly #world;
  readonly #certificates;

  constructor(world, certificates) {
    [this.#world, this.#certificates] = [world, certificates];
  }

  node(machine, options) {
    const program = `const { join } = await import(${JSON.stringify(MEMBER)});
await join('node', ${JSON.stringify(this.#withKey(options))}, console.log);`;
    const argv = [process.execPath, '--input-type=module', '-e', program];
    this.#start(machine, options, argv, { NODE_EXTRA_CA_CERTS: this.#certificates.tlsCa });
  }

  python(machine, options) {
    const all = { ...this.#withKey(options), ca: this.#certificates.tlsCa };
    this.#start(
      machine,
      options,
      [pythonWithExtras, PYTHON_MEMBER, JSON.stringify(all)],
      PYTHON_ENV,
    );
  }

  /**
   * A site of another origin, bundled as a user would, with one member in the page and one in a Web
   * Worker.
   */
  async browser(machine, inPage, inWorker) {
    const { directory, network } = this.#world;
    const site = join(directory, 'site');
    mkdirSync(site);
    const bundle = { bundle: true, format: 'esm', platform: 'browser' };
    buildSync({ ...bundle, entryPoints: [MEMBER], outfile: join(site, 'member.js') });
    const load = `import { join } from './member.js';`;
    writeFileSync(
      join(site, 'worker.js'),
      `${load}
const cache = await caches.open('skein');
const key = {
  getItem: async (name) => (await cache.match(name))?.text(),
  setItem: (name, text) => cache.put(name, new Response(text)),
};
await join('worker', { ...${JSON.stringify(inWorker)}, key }, (line) => postMessage(line));`,
    );
    writeFileSync(
      join(site, 'index.html'),
      `<script type="module">${load}
new Worker('worker.js', { type: 'module' }).onmessage = ({ data }) => logWorker(data);
await join('page', { ...${JSON.stringify(inPage)}, key: localStorage }, logPage);</script>`,
    );
    const serve = [
      pythonWithExtras,
      '-u',
      '-m',
      'http.server',
      '--bind',
      '127.0.0.1',
      new URL(PAGE_ORIGIN).port,
    ];
    let isServing = false;
    network
      .spawn(machine, serve, { cwd: site, env: { PATH: process.env.PATH } })
      .stdout.on('data', () => (isServing = true));
    await this.#world.until('the site is served', () => isServing);

    // Playwright drives the browser through pipes, which cross the namespace.
    const wrapper = join(directory, 'chromium.sh');
    writeFileSync(
      wrapper,
      `#!/bin/sh\nexec nsenter --net=/proc/${machine.pid}/ns/net '${executable}' "$@"\n`,
      { mode: 0o700 },
    );
    const { publicKey } = new X509Certificate(readFileSync(this.#certificates.tlsCert));
    const trusted = createHash('sha256')
      .update(publicKey.export({ type: 'spki', format: 'der' }))
      .digest('base64');
    const args = [
      '--no-sandbox',
      '--no-proxy-server',
      `--ignore-certificate-errors-spki-list=${trusted}`,
    ];
    const browser = await chromium.launch({ executablePath: wrapper, args, timeout: 110_000 });
    onTestFinished(() => browser.close(), 60_000);
    const page = await browser.newPage();
    page.on('console', (message) => this.#note('browser', message.text()));
    page.on('pageerror', (error) => this.#note('browser', error.message));
    await page.exposeFunction('logPage', (line) => this.#record(inPage, line));
    await page.exposeFunction('logWorker', (line) => this.#record(inWorker, line));
    await page.goto(PAGE_ORIGIN, { waitUntil: 'commit', timeout: 110_000 });
  }

  /** The members that have logged this event for the operation `id`, once for each time. */
  who(event, id) {
    return this.log
      .flatMap((entry) => (entry.event === event && entry.id === id ? String(entry.member) : []))
      .toSorted();
  }

  #withKey(options) {
    return { ...options, key: join(this.#world.directory, `${options.members[0]}.key`) };
  }

  #start(machine, options, argv, env) {
    const child = this.#world.network.spawn(machine, argv, {
      env: { PATH: process.env.PATH, ...env },
    });
    createInterface({ input: child.stdout }).on('line', (line) => this.#record(options, line));
    createInterface({ input: child.stderr }).on('line', (line) =>
      this.#note(options.members[0], line),
    );
  }

  #record({ members: [member] }, line) {
    this.log.push({ member, ...JSON.parse(line) });
    this.#note(member, line);
  }

  #note(name, line) {
    appendFileSync(join(this.#world.directory, `${name}.log`), `${line}\n`);
  }
}
