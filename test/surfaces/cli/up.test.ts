import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { documentOf, jsonLines, up } from '../../features/fleet/running-fleets.ts';
import { scratchProject } from '../../manual/examples.ts';

const FLEET = `import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, Type } from 'skein';
import { version } from './lib/version.js';

const Job = defineContract('work.intent.job.v1', Type.Object({ kind: Type.String() }));
const worker = agent('worker', { offers: [Job], maxAttempts: 2 }, async ({ kind }, ctx) => {
  if (kind === 'fail') throw new Error('out of ink');
  if (kind === 'stray') void Promise.reject(new Error('nobody awaits me'));
  if (kind === 'wait') return [await ctx.waitForSignal('go'), version];
  if (kind === 'webhook') {
    const { url, result } = await ctx.callback();
    await ctx.step('submit', () => console.error('post to ' + url));
    return result;
  }
  if (kind === 'busy') console.error('busy now');
  while (kind === 'busy' && !existsSync('release')) await sleep(20);
  return version;
});
export default fleet({ name: 'work', agents: [worker] });
`;
const files = { 'fleet.ts': FLEET, 'lib/version.ts': 'export const version: number = 1;\n' };
const job = (kind, more = '') => `skein send job '{"kind":"${kind}"}' ${more}`;

test('the fleet from skein init --fleet runs and recalls memories in a CommonJS project where skein is not installed', async () => {
  const project = scratchProject({ files: { 'package.json': '{ "type": "commonjs" }' } });
  rmSync(join(project.directory, '../node_modules/skein'));
  expect(await documentOf(project, 'skein init --fleet')).toMatchObject({ written: true });
  expect((await documentOf(project, 'skein init --fleet', 2)).what).toMatch(/already exists/);
  expect(readFileSync(join(project.directory, 'package.json'), 'utf8')).toBe(
    '{ "type": "commonjs" }',
  );
  const running = await up(project);
  await documentOf(project, `skein send ask '{"user":"ada","question":"What is a fleet?"}' --wait`);
  const { result } = await documentOf(
    project,
    `echo '{"user":"ada","question":"fleet"}' | skein send ask - --wait`,
  );
  expect(result.remembered).toEqual(['The user asked: What is a fleet?']);
  const asOther = await documentOf(
    project,
    `skein send ask '{"user":"bob","question":"fleet"}' --wait`,
  );
  expect(asOther.result.remembered).toEqual([]);
  expect(await documentOf(project, 'skein memory forget --user ada')).toMatchObject({
    erased: { length: 2 },
    kept: [],
  });
  expect(await running.stop()).toMatchObject({ code: 0, stderr: '' });
});

test.each([
  ['an empty directory', {}, 'module'],
  ['a directory with a CommonJS script', { 'old.js': 'module.exports = 1;' }, undefined],
])(
  'in %s, skein init creates a project whose programs can import Skein',
  async (_, present, type) => {
    const project = scratchProject({
      files: {
        ...present,
        'client.ts': "import { fleet } from 'skein/fleet'; console.log(typeof fleet);",
      },
    });
    rmSync(join(project.directory, '../node_modules/skein'));
    await documentOf(project, 'skein init --fleet');
    const manifest = JSON.parse(readFileSync(join(project.directory, 'package.json'), 'utf8'));
    expect(manifest.type).toEqual(type);
    expect(manifest.dependencies).toEqual({ skein: 'file:vendor/skein' });
    expect(await project.run('node client.ts')).toMatchObject({ code: 0, stdout: 'function\n' });
  },
);

test('every entry point resolves to the running copy where skein is not installed', async () => {
  const names = ['', '/fleet', '/client', '/memory', '/mesh', '/runs', '/testing', '/decide'];
  const imports = names.map((name) => `import 'skein${name}';`).join('\n');
  const project = scratchProject({
    files: { 'all.ts': imports, 'wrong.ts': "import 'skein/fleets';" },
  });
  rmSync(join(project.directory, '../node_modules/skein'));
  expect((await documentOf(project, 'skein up all.ts', 2)).what).toBe(
    'all.ts has no default export',
  );
  expect((await documentOf(project, 'skein up wrong.ts', 2)).what).toContain(
    "Skein has no entry point 'skein/fleets'",
  );
});

test('a file that cannot be run gets an error that names the cause and the remedy', async () => {
  const project = scratchProject({
    files: {
      ...files,
      'named.ts': FLEET.replace('export default', 'export const app ='),
      'other.js': 'export default { name: "a" };',
      'throws.ts': FLEET.replace("name: 'work'", "name: 'Work'"),
      'needs.ts': "import 'no-such-package';",
    },
  });
  for (const [args, exit, expected] of [
    ['nothing.ts', 4, /there is no file .*nothing.ts.*skein init --fleet/],
    ['named.ts', 2, /has no default export.*export default app/],
    ['other.js', 2, /is an object, not the result of fleet\(\)/],
    ['throws.ts', 2, /must be .*lower-case.*throws.ts:20/],
    ['needs.ts', 2, /npm install no-such-package/],
    ['--listen http', 2, /invalid --listen .*expected PORT or HOST:PORT/],
  ]) {
    expect(JSON.stringify(await documentOf(project, `skein up ${args}`, exit))).toMatch(expected);
  }
});

test('skein up serves health probes, logs failures, refuses a second instance, and drains on a signal unless a second follows', async () => {
  const project = scratchProject({ files });
  const first = await up(project, '--listen 0');
  const [url] = await first.waitFor(/http:[^"]+/);
  const statusOf = async (path) => (await fetch(url + path)).status;
  expect(await statusOf('/healthz')).toBe(200);
  expect(await statusOf('/readyz')).toBe(200);
  expect((await documentOf(project, 'skein up', 1)).what).toMatch(/the fleet work is already up/);
  expect((await documentOf(project, job('stray', '--wait'))).result).toBe(1);
  await first.waitFor(/"unhandled-rejection".*nobody awaits me/);
  expect((await documentOf(project, job('fail', '--wait'), 1)).what).toContain('out of ink');
  expect((await documentOf(project, `skein send job '{"kind":1}'`, 2)).what).toContain('/kind');
  expect((await documentOf(project, 'skein send jobs', 2)).what).toContain('did you mean job');
  expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^skein_\w+.*worker.* \d+$/m);

  const hooked = documentOf(project, job('webhook', '--wait'));
  const [callback] = await first.waitFor(/(?<=post to )\S+/);
  const post = () =>
    fetch(callback, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"paid":true}',
    });
  expect(callback.startsWith(url)).toBe(true);
  expect((await post()).ok).toBe(true);
  expect((await hooked).result).toEqual({ paid: true });

  const { id } = await documentOf(project, job('busy'));
  await first.waitFor(/busy now/);
  void first.stop('SIGINT');
  await first.waitFor(/"draining"/);
  expect(await statusOf('/readyz')).toBe(503);
  const repeat = setInterval(() => void first.stop('SIGINT'), 100);
  const aborted = await first.ended.finally(() => clearInterval(repeat));
  expect(aborted.code).toBe(1);
  expect(jsonLines(aborted.stdout)).toContainEqual(
    expect.objectContaining({ event: 'dead-letter', level: 'error', agent: 'worker' }),
  );

  const second = await up(project);
  await second.waitFor(/busy now/);
  const ended = second.stop();
  await second.waitFor(/"draining"/);
  project.write({ release: '' });
  const { code, stdout } = await ended;
  expect(code).toBe(0);
  expect(jsonLines(stdout).slice(-2)).toMatchObject([
    { event: 'completed', id },
    { event: 'stopped', unfinished: 0 },
  ]);
});

test('--watch reloads an imported file without losing a waiting message, and keeps the old version when the new one fails', async () => {
  const project = scratchProject({ files });
  const running = await up(project, '--watch');
  const { id } = await documentOf(project, job('wait', '--key k'));
  project.write({ 'lib/version.ts': 'export const version = ;' });
  await running.waitFor(/"reload-failed".*version.ts/);
  expect((await documentOf(project, job('quick', '--wait'))).result).toBe(1);
  project.write({ 'lib/version.ts': 'export const version = 2;' });
  await running.waitFor(/"reloaded"/);
  project.write({ 'fleet.ts': FLEET.replace("agent('worker'", "agent('renamed'") });
  await running.waitFor(/"reload-failed".*agent worker/);
  await documentOf(project, `skein signal ${id} go '"yes"'`);
  expect(await documentOf(project, job('wait', '--key k --wait'))).toMatchObject({
    id,
    result: ['yes', 2],
  });
  expect((await documentOf(project, `skein cancel ${id}`, 1)).what).toMatch(/no open message/);
  await documentOf(project, `skein cancel ${(await documentOf(project, job('wait'))).id}`);
  expect((await running.stop()).code).toBe(0);
});

test("a redirected log shows the console's URL without its access token, and callback URLs use the --public-url path", async () => {
  const project = scratchProject({ files, env: { SKEIN_OUTPUT: 'text' } });
  const running = project.start(
    'exec skein up --listen 0 --public-url https://tools.example.com/skein/',
  );
  await running.waitFor(/console {2}https:\/\/tools\.example\.com\/skein\/\n/);
  await project.run(job('webhook'));
  await running.waitFor(/post to https:\/\/tools\.example\.com\/skein\/api\/v1\/fleets\//);
  const { stdout, stderr } = await running.stop();
  expect(stdout + stderr).not.toContain('#k=');
});
