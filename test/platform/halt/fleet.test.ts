/** Halts as whoever holds a repository orders them. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, vi } from 'vitest';
import type { Runs, RunView } from '../../../src/entry/index.ts';
import { openHome } from '../../../src/platform/halt/halts.ts';
import { HaltRegister, repositoryPlaces } from '../../../src/runtime/embedded/index.ts';
import type { RunSummary } from '../../../src/surfaces/shared/schema.ts';
import { runInProcess } from '../../features/runs/process.ts';
import { fleetOf, git, repository, request, shell } from '../../features/runs/repositories.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

it('a run at the halt level REDUCING lands work in progress and starts nothing new', async ({
  annotate,
}) => {
  await annotate('a whole run');
  const top = repository('ease', {
    'check.sh': 'test -f check.sh\n',
    'skein.yaml': 'checks: ["sh check.sh"]\n',
  });
  const gate = join(dirname(top), 'gate');
  const agents = [
    shell('waits', `until test -e ${gate}; do sleep 0.05; done; touch "$SKEIN_TASK"`),
  ];
  const fleet = await fleetOf(top);
  // So many halts of others are nobody's command to this run.
  const operator = openHome(repositoryPlaces(top));
  const register = new HaltRegister({
    path: repositoryPlaces(top).haltRecord,
    authority: operator.alone,
  });
  const other = {
    kind: 'halt',
    level: 'HALTED',
    names: null,
    share: 0,
    by: operator.name,
    reason: '',
  } as const;
  // More at once would freeze everything.
  const hours = (n: number): number => Date.now() - n * 3_600_000;
  for (let n = 70; n > 0; n--) {
    register.append({ ...other, scope: `client/${n}`, at: hours(n) }, operator.sign);
  }
  register.close();
  const prepared = await fleet.prepare(
    request(top, { messages: ['one', 'two', 'three'], agents, sandbox: false }),
  );
  const started = prepared.ok ? await fleet.start(prepared.value) : prepared;
  if (!started.ok) throw new Error(started.problem.what);
  const states = (): string[] => started.value.view().tasks.map(({ state }) => state);
  await until(() => states().join() === 'working,working,ready', {
    what: 'two agents work',
    timeout: 20_000,
  });
  expect(
    await fleet.halt({ scope: 'run/1', level: 'REDUCING', reason: 'a test', key: null }),
  ).toMatchObject({ ok: true });
  writeFileSync(gate, '');
  expect((await started.value.ended).run).toMatchObject({ phase: 'stopped', landed: 2 });
  expect(states()).toEqual(['landed', 'landed', 'ready']);
  expect(git(top, 'rev-list', '--count', 'main..skein/1')).toBe('2');
});

it('a halt works regardless of the contents of skein.yaml', async () => {
  const top = repository('slip', { 'skein.yaml': 'limits: {{\n' });
  expect((await runInProcess(top, ['plan', '-m', 'one'])).code).toBe(4);
  const halted = await runInProcess(top, ['halt', 'all', '--json']);
  expect(halted).toMatchObject({ code: 0 });
  expect(JSON.parse((await runInProcess(top, ['halt', '--list', '--json'])).stdout)).toMatchObject({
    halts: [{ level: 'HALTED' }],
  });
});

it('a halt ends the checks of a landing, and neither the branch nor a pull request moves', async ({
  annotate,
  onTestFinished,
}) => {
  await annotate('a whole run, and its checks once more');
  const directory = dirname(repository('nothing', {}));
  const [gate, busy] = [join(directory, 'gate'), join(directory, 'busy')];
  const check = `if test -e ${gate}; then touch ${busy}; exec sleep 600; fi\n`;
  const top = repository('landing', { 'check.sh': check });
  const slow = {
    name: 'check',
    command: 'sh check.sh',
    directory: '',
    kind: null,
    timeoutMs: null,
    source: 'test',
  };
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(
    request(top, {
      messages: ['one'],
      agents: [shell('makes', 'touch one')],
      checks: [slow],
      sandbox: false,
    }),
  );
  const started = prepared.ok ? await fleet.start(prepared.value) : prepared;
  if (!started.ok) throw new Error(started.problem.what);
  expect((await started.value.ended).run).toMatchObject({ landed: 1 });
  writeFileSync(join(top, 'mine.txt'), 'since then\n');
  git(top, 'add', '-A');
  git(top, 'commit', '-q', '-m', 'mine');
  const before = git(top, 'rev-parse', 'main');
  writeFileSync(gate, '');
  const landing = fleet.land('1', []);
  await until(() => existsSync(busy), { what: 'a check works', timeout: 20_000 });
  expect(
    await fleet.halt({ scope: 'run/1', level: 'HALTED', reason: 'a test', key: null }),
  ).toMatchObject({
    value: {
      answers: [
        {
          who: 'warden land/1',
          stopped: expect.arrayContaining([expect.stringMatching(/^land /)]),
          left: [],
        },
      ],
    },
  });
  expect(await landing).toMatchObject({
    ok: false,
    problem: { kind: 'policy', what: 'run/1 is HALTED: nothing can start' },
  });
  expect(git(top, 'rev-parse', 'main')).toBe(before);

  const remote = join(directory, 'remote');
  git(directory, 'init', '-q', '--bare', remote);
  git(top, 'remote', 'add', 'origin', remote);
  writeFileSync(join(directory, 'gh'), '#!/bin/sh\n', { mode: 0o755 });
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await fleet.publish('1', { title: 'one', body: '' })).toMatchObject({
    ok: false,
    problem: { kind: 'policy' },
  });
  expect(git(remote, 'for-each-ref')).toBe('');
});

it('a halt works in a repository without commits', async () => {
  const top = temporaryDirectory('young');
  git(top, 'init', '-q');
  const register = new HaltRegister({ path: repositoryPlaces(top).haltRecord });
  const fleet = await fleetOf(top);
  expect(
    await fleet.halt({ scope: 'venue/x', level: 'HALTED', reason: 'a test', key: null }),
  ).toMatchObject({ ok: true });
  expect(await fleet.prepare(request(top, {}))).toMatchObject({
    problem: { kind: 'missing', what: `${top} has no commits` },
  });
  register.close();
});

it('a halt works without a readable or authorized key, but refuses an unknown run', async () => {
  const top = repository('keyless', { 'a.txt': '' });
  const fleet = await fleetOf(top);
  const halt = { scope: 'global', level: 'HALTED', reason: 'a test' } as const;
  for (const key of [top, join(top, 'nowhere'), join(top, 'a.txt')]) {
    expect(await fleet.halt({ ...halt, key })).toMatchObject({ ok: true, value: { answers: [] } });
  }
  expect(await fleet.halt({ ...halt, scope: 'run/7', key: null })).toMatchObject({
    problem: { next: 'skein halt' },
  });
  expect(await fleet.halts()).toMatchObject({
    value: [{ id: 'halt/1' }, { id: 'halt/2' }, { id: 'halt/3' }],
  });

  rmSync(join(top, '.skein', 'operator.seed'));
  const stranger = await fleet.halt({ ...halt, scope: 'venue/x', key: null });
  expect(stranger).toMatchObject({
    ok: true,
    value: { id: 'halt/4', scope: 'global', by: 'the halt record' },
  });
  expect(await fleet.halts()).toMatchObject({
    value: [{}, {}, {}, { id: 'halt/4', scope: 'global', level: 'HALTED' }],
  });
  expect(await fleet.halt({ ...halt, level: 'FROZEN', key: null })).toMatchObject({ ok: false });
});

it('an attempt still queued during the gradual resume after a halt costs nothing, and a second halt discards it', async ({
  annotate,
}) => {
  await annotate('a run that is halted twice');
  const top = repository('stages', {
    'check.sh': 'test -f check.sh\n',
    'skein.yaml': 'checks: ["sh check.sh"]\n',
  });
  const log = join(dirname(top), 'log');
  const agents = [
    {
      ...shell('paid', `echo >> ${log}; exec sleep 60`),
      attemptPrice: 2_000_000,
      timeoutMs: 60_000,
    },
  ];
  const fleet = await fleetOf(top);
  const began = (): number => (existsSync(log) ? readFileSync(log, 'utf8').length : 0);
  const halted = async (
    sitting: Awaited<ReturnType<Runs['start']>>,
    programs: number,
  ): Promise<RunView> => {
    if (!sitting.ok) throw new Error(sitting.problem.what);
    await until(() => began() === programs, { what: 'programs work', timeout: 20_000 });
    if (programs === 3) {
      await until(() => sitting.value.view().tasks.some(({ detail }) => detail !== ''), {
        what: 'the other one waits',
        timeout: 20_000,
      });
      const states = sitting.value.view().tasks.map(({ state, detail }) => [state, detail]);
      const preparing = 'waits for its turn: after halt/1, agents resume in stages (now 10 %)';
      expect(Object.fromEntries(states)).toEqual({ preparing, working: '' });
      const { stdout } = await runInProcess(top, ['status', '1', '--json']);
      const { summary } = JSON.parse(stdout) as { summary: RunSummary };
      const open = summary.tasks.flatMap(({ state, attempts }) =>
        attempts.slice(-1).map(({ cost }) => [state, cost]),
      );
      expect(Object.fromEntries(open)).toEqual({ preparing: 0, working: 'unknown' });
    }
    expect(
      await fleet.halt({ scope: 'run/1', level: 'HALTED', reason: 'a test', key: null }),
    ).toMatchObject({ ok: true });
    return sitting.value.ended;
  };
  const prepared = await fleet.prepare(
    request(top, { messages: ['one', 'two'], agents, sandbox: false }),
  );
  if (!prepared.ok) throw new Error(prepared.problem.what);
  expect((await halted(await fleet.start(prepared.value), 2)).run).toMatchObject({
    spent: 4_000_000,
    unknownCosts: 0,
  });
  expect(await fleet.resumeHalt('halt/1', 'looked', null)).toMatchObject({ ok: true });
  const { run, tasks } = await halted(
    await fleet.resume('1', {
      agentsMax: null,
      attemptsMax: null,
      wallTimeMs: null,
      costMax: null,
    }),
    3,
  );
  expect(run.spent).toBe(6_000_000);
  expect(run.unknownCosts).toBe(0);
  expect(tasks.flatMap(({ attempts }) => attempts).length).toBe(3);
  expect(await fleet.verify('1')).toMatchObject({ ok: true, value: { sound: true } });
});
