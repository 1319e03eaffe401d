/**
 * A coding agent's updates for a forge that merges by rebasing, with real git, real runs and a bare
 * remote.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { Remote } from '../../../src/operations/coding/remote.ts';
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
const REBASE = { update: true, rebase: true };
const withReply = (text) => ({ reply: { text, by: 'reviewer' } });

afterEach(() => void vi.restoreAllMocks());

async function started() {
  const world = scene();
  const { coder, definition } = team(world.top, {
    base: 'main',
    request: { sandbox: false, evidence: 'off' },
  });
  const app = await opened(definition);
  const call = (more = {}) => app.call(coder.contract, { ...TASK, ...more });
  await call();
  /** The number of parents of each commit that only the branch has, newest first. */
  const shape = () =>
    git(world.origin, 'log', '--format=%P', 'main..work')
      .split('\n')
      .map((line) => line.split(' ').length);
  return { ...world, call, shape, head: (ref = 'work') => git(world.origin, 'rev-parse', ref) };
}

/** `act` replaces the next push, and gets a function that carries it out. */
function onNextPush(act) {
  const spy = vi.spyOn(Remote.prototype, 'push').mockImplementation(function (...args) {
    spy.mockRestore();
    return act(() => this.push(...args));
  });
}

it("rebasing a task's branch keeps each commit and its approval, and squashes commits only after a conflict", async () => {
  const { call, push, shape, head, origin, starts, at } = await started();
  const { commit: approved } = await call(withReply('USE beta'));
  const log = () => git(origin, 'log', '--format=%an %at %B', 'main..work');
  const before = log();
  const base = push('main', 'other', 'a person');
  const verdict = await call(REBASE);
  expect(verdict).toMatchObject({
    state: 'landed',
    commit: head(),
    branchHead: head(),
    costUsd: 0.5,
  });
  expect(shape()).toEqual([1, 1]);
  expect(head('work~2')).toEqual(base);
  expect(log()).toEqual(before);
  expect(verdict.hasPushes).toBeUndefined();
  // Another node has never had the approved commit.
  git(origin, 'clone', '-q', '--no-local', '.', at('node'));
  const question = { branch: 'work', base: 'main', approved: [approved], bases: verdict.bases };
  const facts = await team(at('node')).coder.branchFacts(question, new AbortController().signal);
  expect(facts).toMatchObject({ isBehind: false, stillApproved: [approved] });

  push('main', 'notes', 'theirs');
  expect(await call(REBASE)).toMatchObject({
    state: 'landed',
    commit: head(),
    description: expect.stringContaining('Add a word'),
  });
  expect(shape()).toEqual([1]);
  expect(head('work~1')).toEqual(head('main'));
  expect(starts().length).toBe(3);
  await call({ ...withReply('USE gamma'), rebase: true });
  expect(git(origin, 'show', 'work:notes').split('\n').toSorted()).toEqual([
    'alpha',
    'beta',
    'gamma',
    'one',
    'theirs',
  ]);
});

it.for(['with', 'without'])(
  'switching from merge to rebase removes earlier merge commits and signs the new commits, %s a stored run',
  async (mode) => {
    const { call, push, shape, head, starts, top, at, origin } = await started();
    push('main', 'notes', 'theirs');
    await call({ update: true });
    if (mode === 'without') execFileSync('rm', ['-r', join(top, '.skein/runs')]);
    const tree = head('work^{tree}');
    const signer = `#!/bin/sh\ncat >/dev/null; printf '\\n[GNUPG:] SIG_CREATED \\n' >&2; echo signature\n`;
    writeFileSync(at('sign'), signer, { mode: 0o755 });
    git(top, 'config', 'gpg.program', at('sign'));
    git(top, 'config', 'commit.gpgSign', 'true');
    expect(shape()).toEqual([2, 1]);
    expect(await call(REBASE)).toMatchObject({ state: 'landed', commit: head() });
    expect(shape()).toEqual([1]);
    expect(head('work^{tree}')).toEqual(tree);
    expect(starts().length).toBe(2);
    expect(git(origin, 'cat-file', 'commit', 'work')).toContain('gpgsig signature');
  },
);

it.for(['before', 'after'])(
  'a coding agent recognizes its own rebase if it is interrupted %s the push',
  async (when) => {
    const { call, push, shape, head, starts } = await started();
    push('main', 'notes', 'theirs');
    onNextPush(async (send) => {
      if (when === 'after') await send();
      throw new Error('interrupted');
    });
    const verdict = await call(REBASE);
    expect(verdict).toMatchObject({ state: 'landed', commit: head(), costUsd: 0.5 });
    expect(shape()).toEqual([1]);
    expect(starts().length).toBe(2);
    expect(verdict.hasPushes).toBeUndefined();
  },
);

it("keeps a user's commit that arrives just before the rebased branch is pushed", async () => {
  const { call, push, head, origin } = await started();
  const base = push('main', 'other', 'a person');
  let theirs;
  onNextPush((send) => {
    theirs = push('work', 'mine', 'by hand');
    return send();
  });
  expect(await call(REBASE)).toMatchObject({ state: 'landed', commit: head(), hasPushes: true });
  expect(git(origin, 'rev-list', 'work').split('\n')).toEqual(
    expect.arrayContaining([theirs, base]),
  );
});

it('pushes a merge commit instead of a rebase if the remote forbids force pushes', async () => {
  const { call, push, head, shape, origin } = await started();
  git(origin, 'config', 'receive.denyNonFastForwards', 'true');
  push('main', 'other', 'a person');
  expect(await call(REBASE)).toMatchObject({ state: 'landed', commit: head() });
  expect(shape()).toEqual([2, 1]);
});
