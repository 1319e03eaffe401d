/**
 * A run that was killed between taking its number and its first record has refs and nothing else.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { allocateRun } from '../../../src/features/runs/workspace/io/index.ts';
import { backUp, restore } from '../../../src/operations/backup/index.ts';
import { direct } from '../../../src/runtime/embedded/index.ts';
import { agent, defineContract, fleet as defineFleet, Type } from '../../../src/entry/fleet.ts';
import { runCli } from '../fleet/places.ts';
import { opened } from '../fleet/running-fleets.ts';
import { fleetOf, git, repository, request, runToEnd } from './repositories.ts';

const claim = (top: string, run: string, secondsAgo = 0): void => {
  git(top, 'update-ref', '--create-reflog', `refs/skein/base/${run}`, 'main');
  const log = join(top, '.git', 'logs', 'refs', 'skein', 'base', run);
  writeFileSync(
    log,
    readFileSync(log, 'utf8').replace(
      / \d+ \+0000/,
      ` ${Math.floor(Date.now() / 1000) - secondsAgo} +0000`,
    ),
  );
  git(top, 'update-ref', `refs/heads/skein/${run}`, 'main');
};
const refs = (top: string): string =>
  git(top, 'for-each-ref', '--format=%(refname)', 'refs/skein', 'refs/heads/skein');

it('a reserved run number without a record is listed and can be dropped completely', async () => {
  const top = repository('claims', {});
  const fleet = await fleetOf(top);
  claim(top, '1');
  expect(await fleet.read('1')).toMatchObject({
    ok: false,
    problem: { what: 'run 1 is still starting and has no record yet' },
  });
  claim(top, '1', 60);
  expect(await fleet.list()).toMatchObject([
    { run: '1', phase: 'unreadable', reason: expect.stringContaining('no record') as unknown },
  ]);
  expect(await fleet.read('1')).toMatchObject({
    ok: false,
    problem: { next: 'skein runs drop 1' },
  });
  expect(await fleet.drop('2', { force: true })).toMatchObject({
    ok: false,
    problem: { what: 'there is no run 2 in this repository' },
  });
  expect(await fleet.drop('1', { force: false })).toMatchObject({ ok: true });
  expect(refs(top)).toBe('');
  expect(await fleet.list()).toEqual([]);
});

it('never reuses the number of a removed run, also after a restore', async () => {
  const [top, other] = [repository('numbers', {}), repository('numbers-restored', {})];
  const allocate = (place = top) =>
    allocateRun({ exec: direct }, place, git(place, 'rev-parse', 'main'));
  const drop = async (run) =>
    expect(await (await fleetOf(top)).drop(run, { force: true })).toMatchObject({ ok: true });
  await drop(await allocate());
  expect(await (await fleetOf(top)).read('1')).toMatchObject({
    problem: { what: 'run 1 was removed', next: 'skein runs' },
  });
  const options = {
    file: join(top, '../backup'),
    passphrase: null,
    version: '0',
    onStep: () => {},
  };
  expect(await backUp(top, options)).toMatchObject({ ok: true, value: { left: [] } });

  const concurrent = await Promise.all([allocate(), allocate()]);
  expect(concurrent.toSorted()).toEqual(['2', '3']);
  await drop('3');
  await drop('2');
  expect(await restore(top, { ...options, replace: true })).toMatchObject({ ok: true });
  expect(await restore(other, { ...options, replace: false })).toMatchObject({ ok: true });
  expect(await allocate()).toBe('4');
  expect(await allocate(other)).toBe('2');
});

it('suggests non-interactive commands if a pull request cannot be opened', async () => {
  const top = repository('no-remote', {});
  const { fleet } = await runToEnd(top, request(top, { sandbox: false }));
  expect(await fleet.publish('1', { title: 'a', body: 'b' })).toMatchObject({
    value: {
      published: false,
      why: 'this repository has no remote',
      commands: ['git push <remote> skein/1', 'skein pr 1'],
    },
  });
});

it('a run that a later version wrote asks for an upgrade, not for its removal', async () => {
  const top = repository('newer', {});
  const { fleet } = await runToEnd(top, request(top, { sandbox: false }));
  const store = new DatabaseSync(join(top, '.skein/runs/1/store.db'));
  store.exec('PRAGMA user_version = 99');
  store.close();
  expect(await fleet.read('1')).toMatchObject({
    problem: { kind: 'missing', next: 'upgrade Skein; the run is intact' },
  });
});

it('a run of another working tree is not listed, read or pruned here', async () => {
  const top = repository('trees', {});
  claim(top, '1', 3600);
  mkdirSync(join(top, '.skein', 'runs', '1'), { recursive: true });
  git(top, 'worktree', 'add', '-q', '../other');
  const other = await fleetOf(join(top, '../other'));
  expect(await other.list()).toEqual([]);
  expect(await other.prune({ keep: 0, days: 0, dryRun: false })).toEqual([]);
  expect(await other.drop('1', { force: true })).toMatchObject({
    ok: false,
    problem: { what: 'there is no run 1 in this repository' },
  });
  expect(await (await fleetOf(top)).list()).toMatchObject([{ run: '1' }]);
});

it('prune removes stale reserved run numbers unless their branch has commits', async () => {
  const top = repository('prune-claims', {});
  const fleet = await fleetOf(top);
  for (const [run, secondsAgo] of [
    ['1', 3600],
    ['2', 3600],
    ['3', 3600],
    ['4', 0],
  ] as const) {
    claim(top, run, secondsAgo);
  }
  mkdirSync(join(top, '.skein', 'runs', '2'), { recursive: true });
  git(
    top,
    'update-ref',
    'refs/heads/skein/3',
    git(top, 'commit-tree', '-p', 'main', '-m', 'work', 'main^{tree}'),
  );
  expect(await fleet.prune({ keep: 20, days: 7, dryRun: true })).toEqual(['2', '1']);
  expect(await fleet.prune({ keep: 20, days: 7, dryRun: false })).toEqual(['2', '1']);
  expect(refs(top).split('\n')).toEqual([
    'refs/heads/skein/3',
    'refs/heads/skein/4',
    'refs/skein/base/3',
    'refs/skein/base/4',
  ]);
});

it.each(['status', 'metrics'])(
  'skein %s shows a fleet while its newest runs are starting or being removed',
  async (verb) => {
    const top = repository(`claims-${verb}`, {});
    const idle = agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {});
    await opened(defineFleet({ name: 'watch', agents: [idle] }), { home: join(top, '.skein') });
    mkdirSync(join(top, '.skein', 'runs', '1'), { recursive: true });
    claim(top, '2');
    expect(await runCli([verb], false, { cwd: top })).toMatchObject({
      code: 0,
      out: expect.stringContaining('watch'),
    });
    expect(await runCli([verb, '2'], false, { cwd: top })).toMatchObject({ code: 1 });
  },
);
