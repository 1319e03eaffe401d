/**
 * A coding agent, which `skein watch` also uses, does not deliver work that a person has dismissed
 * or sent back in its run.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { openRuns } from '../../../src/entry/runs.ts';
import { opened } from '../../features/fleet/running-fleets.ts';
import { git } from '../../features/runs/repositories.ts';
import { scene, team } from './scene.ts';

const TASK = {
  task: 't1',
  title: 'Add a word',
  text: 'USE alpha',
  branch: 'work',
  isSupervised: true,
};

async function started() {
  const world = scene();
  const { coder, definition } = team(world.top, {
    base: 'main',
    request: { sandbox: false, evidence: 'off' },
  });
  const app = await opened(definition);
  const runs = (await openRuns(world.top)).value;
  return { ...world, runs, call: (more = {}) => app.call(coder.contract, { ...TASK, ...more }) };
}

it('reports a dismissed task as not done, until a person replies to it', async () => {
  const { call, runs, push, origin, starts } = await started();
  const { run, commit } = await call();
  expect((await runs.dismissTask(run, 't1')).ok).toBe(true);
  push('main', 'other', 'a person');
  for (const more of [{}, { update: true }, { reply: { text: 'USE automatic', by: 'CI' } }]) {
    expect(await call(more)).toMatchObject({
      state: 'not-done',
      commit,
      message: expect.stringContaining('dismissed'),
    });
  }
  expect(git(origin, 'rev-parse', 'work')).toBe(commit);
  expect(starts().length).toBe(1);

  expect((await call({ reply: { text: 'USE beta', by: 'reviewer' } })).state).toBe('landed');
  expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha\nbeta');
}, 120_000);

it('does not push a change that was sent back before its first push', async () => {
  const { call, runs, origin, at, top } = await started();
  // The remote refuses the first push. The correction then needs review.
  writeFileSync(`${origin}/hooks/pre-receive`, '#!/bin/sh\nexit 1\n', { mode: 0o755 });
  await call().catch(() => null);
  expect(git(top, 'show', 'skein/1:notes')).toBe('one\nalpha');
  writeFileSync(at('agent.sh'), 'echo > yarn.lock');
  await (
    await runs.reply('1', 't1', 'Redo it')
  ).value.resumed.ended;
  rmSync(`${origin}/hooks/pre-receive`);

  expect(await call()).toMatchObject({ state: 'held', commit: null });
  expect(git(origin, 'branch', '--list', 'work')).toBe('');
}, 120_000);
