/**
 * Every halt level on every feature: whether running work is aborted, that nothing new starts, and
 * what lifts it.
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, Delegate, Type } from '../../../src/entry/index.ts';
import { shard } from '../../../src/entry/shards.ts';
import { main } from '../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../src/surfaces/cli/process.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const LEVELS = {
  freeze: { order: ['freeze'], aborts: false, lift: ['thaw', '--yes', '--reason', 'done'] },
  reduce: { order: ['reduce'], aborts: false, lift: ['resume', 'halt/1', '--yes'] },
  halt: { order: ['halt'], aborts: true, lift: ['resume', 'halt/1', '--yes'] },
  kill: { order: ['halt', '--kill'], aborts: true, lift: null },
};
const QUIET_MS = 400; // in which work that is not held back would start
const WAIT = { timeout: 60_000, interval: 20 };
const Job = defineContract('job', Type.String(), { result: Type.Null() });
const Switch = defineContract('switch', Type.String());

/** The work of every feature. `first` runs until the file `gate` exists or it is aborted. */
const WORK = `import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
export default async function work({ text, signal }) {
  const log = (what) => appendFileSync(new URL('./log', import.meta.url), text + ' ' + what + '\\n');
  log('started');
  while (text === 'first' && !existsSync(new URL('./gate', import.meta.url))) await setTimeout(10, null, { signal });
  log('finished');
  return null;
}`;

const workerFor = (work) =>
  agent('worker', { offers: [Job] }, (text, { signal }) => work({ text, signal }));
const closing = (opened) => (onTestFinished(() => opened.close(), 120_000), opened);

async function skein(cwd, ...args) {
  const stream = { write() {}, isTTY: false, columns: 80, rows: 24, colors: 1 };
  return main(args, { ...processSurface(), cwd, stdout: stream, stderr: stream });
}

/**
 * `begin` asks for a piece of work, again if need be. `hasNoLongWork`: nothing of it can be running
 * when the halt arrives.
 */
const FEATURES = {
  async fleet({ home, work }) {
    const app = closing(await fleet({ name: 'desk', agents: [workerFor(work)] }).open({ home }));
    return { begin: (text) => app.call(Job, text, text) };
  },
  async shards({ home, work }) {
    const worker = shard('worker', { offers: [Job] }, (text, { signal }) => work({ text, signal }));
    const app = closing(await fleet({ name: 'desk', agents: [worker] }).open({ home }));
    return { begin: (text) => app.call(Job, text, text) };
  },
  async 'members of a fleet'({ home, work }) {
    const member = agent(
      'member',
      { actions: [Switch] },
      { commit: (text) => void work({ text }) },
    );
    const app = closing(await fleet({ name: 'desk', agents: [member] }).open({ home }));
    return {
      begin: (text) => app.mesh.act(Switch, text, { marginMs: 100, windowMs: 5000 }),
      hasNoLongWork: true,
    };
  },
  async 'tasks delegated to members'({ home, work }) {
    const member = agent('member', { offers: [Delegate] }, ({ text }, { signal }) =>
      work({ text, signal }),
    );
    const app = closing(await fleet({ name: 'desk', agents: [member] }).open({ home }));
    return { begin: (text) => app.mesh.delegate(text) };
  },
  async run({ directory }) {
    const git = (...args) =>
      execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.invalid', ...args], {
        cwd: directory,
      });
    const program = `import work from '${directory}/work.mjs'; await work({ text: process.env.SKEIN_TASK });`;
    writeFileSync(
      join(directory, 'agent.mjs'),
      `${program} (await import('node:fs')).writeFileSync('done', 'x');`,
    );
    writeFileSync(join(directory, '.gitignore'), '*\n');
    for (const id of ['first', 'second']) {
      writeFileSync(join(directory, `${id}.md`), `- [ ] ${id}\n`);
    }
    git('init', '-q');
    git('commit', '-q', '--allow-empty', '-m', 'Start');
    const flags = [
      '--agent',
      `${process.execPath} ${directory}/agent.mjs`,
      '--check',
      'true',
      '--no-sandbox',
      '--max-attempts',
      '1',
    ];
    return { begin: (text) => skein(directory, 'run', `${text}.md`, ...flags) };
  },
};

async function check(open, { order, aborts, lift }) {
  const directory = temporaryDirectory('levels', '/var/tmp');
  const pending = [];
  writeFileSync(join(directory, 'work.mjs'), WORK);
  appendFileSync(join(directory, 'log'), '');
  const { default: work } = await import(join(directory, 'work.mjs'));
  const has = (line) => readFileSync(join(directory, 'log'), 'utf8').includes(line);
  const {
    begin,
    hasNoLongWork,
    flags = [],
  } = await open({ directory, home: join(directory, '.skein'), work });
  const ask = (text) => void pending.push(begin(text).catch(() => {}));

  if (hasNoLongWork !== true) {
    ask('first');
    await vi.waitUntil(() => has('first started'), WAIT);
  }
  expect(await skein(directory, ...order, ...flags)).toBe(0);
  writeFileSync(join(directory, 'gate'), '');
  ask('second');
  if (!aborts && hasNoLongWork !== true) await vi.waitUntil(() => has('first finished'), WAIT);
  await delay(QUIET_MS);
  expect(has('first finished')).toEqual(!aborts && hasNoLongWork !== true);
  expect(has('second started')).toBe(false);

  if (lift === null) {
    expect(await skein(directory, 'resume', 'halt/1', '--yes', ...flags)).not.toBe(0);
    await delay(QUIET_MS);
    return expect(has('second started')).toBe(false);
  }
  if (existsSync(join(directory, '.git'))) await Promise.all(pending);
  expect(await skein(directory, ...lift, ...flags)).toBe(0);
  await vi.waitUntil(
    async () => has('second finished') || (await begin('second').catch(() => {}), false),
    WAIT,
  );
}

describe.each(Object.keys(FEATURES))('%s', (feature) => {
  it.each(Object.keys(LEVELS))('obeys the halt level %s', (level) =>
    check(FEATURES[feature], LEVELS[level]),
  );
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, halts', () => {
  const servers = useCluster();

  it.each(Object.keys(LEVELS))('apply to both nodes of a cluster at the level %s', (level) =>
    check(async ({ work }) => {
      const cluster = await servers.create({ leaseMs: 20_000, partitions: 2 });
      const definition = fleet({ name: 'desk', agents: [workerFor(work)] });
      const nodes = [
        await cluster.open(definition, { node: 'a' }),
        await cluster.open(definition, { node: 'b' }),
      ];
      return {
        begin: (text) => nodes[text === 'first' ? 0 : 1].call(Job, text, text),
        flags: ['--store', cluster.store],
      };
    }, LEVELS[level]),
  );
});
