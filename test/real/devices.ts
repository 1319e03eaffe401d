/**
 * Remote members in Node, Python and Chromium. Each keeps its key when it is switched off, and
 * loses its configuration.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { buildSync } from 'esbuild';
import { onTestFinished } from 'vitest';
import { Switch } from '../features/fleet/mesh/meshes.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { executable, openBrowser } from '../fixtures/browser.ts';
import { PYTHON_ENV, PYTHON_MEMBER, pythonWithExtras } from '../fixtures/python.ts';

export const hasRuntimes = executable !== undefined && pythonWithExtras !== undefined;
export const RUNTIMES = ['node', 'page', 'python'];

const ENTRY = join(import.meta.dirname, '../../dist/entry/member.js');
/** Logs the same lines as python-member.py. */
const program = (entry, options, key) => `
const { connectMember } = await import(${JSON.stringify(entry)});
const log = (event, more) => console.log(JSON.stringify({ event, ...more }));
await connectMember({
  ...${JSON.stringify(options)},
  key: ${key},
  commit: ({ version }) => log('commit', { prepared: version }),
  onError: ({ code, message }) => log('error', { code, message }),
}).then(() => log('joined'), ({ code, message }) => log('raised', { code, message }));`;

/** `origin` is that of the page, which the fleet has to allow. */
export async function openDevices() {
  const directory = newHome();
  const [bundle] = buildSync({
    entryPoints: [ENTRY],
    bundle: true,
    format: 'esm',
    platform: 'browser',
    write: false,
  }).outputFiles;
  const site = createServer(({ url }, response) => {
    if (url === '/member.js') {
      response.writeHead(200, { 'content-type': 'text/javascript' }).end(bundle.text);
    } else {
      response.writeHead(200, { 'content-type': 'text/html' }).end('<title>Kiosk</title>');
    }
  }).listen(0, '127.0.0.1');
  await once(site, 'listening');
  const origin = `http://127.0.0.1:${site.address().port}`;
  const browser = await openBrowser();
  onTestFinished(() => browser.close().finally(() => site.close()), 60_000);
  const profile = await browser.newContext({ ignoreHTTPSErrors: true });

  async function inPage(options, record) {
    const page = await profile.newPage();
    page.on('console', (message) => message.type() === 'log' && record(message.text()));
    await page.goto(origin, { timeout: 110_000 });
    await page.addScriptTag({
      type: 'module',
      content: program('/member.js', options, 'localStorage'),
    });
    return () => page.close();
  }

  async function boot(
    runtime,
    { name = `kiosk-${runtime}`, entry = ENTRY, timeoutMs = 120_000, ca, ...given },
  ) {
    const events = [];
    const record = (line) => events.push(JSON.parse(line));
    const options = {
      members: [name],
      actions: [Switch.type],
      key: join(directory, `${name}.key`),
      ...given,
    };
    const start = {
      page: () => inPage({ ...options, timeoutMs }, record),
      node() {
        const args = [
          '--input-type=module',
          '-e',
          program(entry, { ...options, timeoutMs }, JSON.stringify(options.key)),
        ];
        return inProcess(process.execPath, args, { NODE_EXTRA_CA_CERTS: ca }, record);
      },
      python() {
        const all = { ...options, offers: ['app.intent.vote.v1'], timeout_ms: timeoutMs, ca };
        return inProcess(
          pythonWithExtras,
          [PYTHON_MEMBER, JSON.stringify(all)],
          PYTHON_ENV,
          record,
        );
      },
    };
    return {
      events,
      /** `joined`, or why it has not. */
      outcome: () =>
        events
          .filter(({ event }) => event === 'joined' || event === 'raised')
          .map(({ event, message }) => message ?? event)[0],
      versions: () =>
        events.filter(({ event }) => event === 'commit').map(({ prepared }) => prepared),
      switchOff: await start[runtime](),
    };
  }

  return {
    origin,
    boot,
    bootAll: (options) => Promise.all(RUNTIMES.map((runtime) => boot(runtime, options))),
  };
}

function inProcess(command, args, env, record) {
  const child = spawn(command, args, { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(child, 'close');
  createInterface({ input: child.stdout }).on('line', record);
  const kill = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  onTestFinished(kill);
  return kill;
}
