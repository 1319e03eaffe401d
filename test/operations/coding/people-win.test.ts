/**
 * What a coding agent does when people change its branch or its base, with real git, real runs and
 * a bare remote.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { opened } from '../../features/fleet/running-fleets.ts';
import { git } from '../../features/runs/repositories.ts';
import { scene, team } from './scene.ts';

const TASK = { task: 't1', title: 'Add a word', text: 'USE alpha', branch: 'work' };
const withReply = (text) => ({ reply: { text, by: 'reviewer' } });

async function started(yaml = '', options = {}) {
  const world = scene(yaml);
  const { coder, definition } = team(world.top, {
    base: 'main',
    ...options,
    request: { sandbox: false, evidence: 'off' },
  });
  const app = await opened(definition);
  const { origin, clone } = world;
  return {
    ...world,
    call: (more = {}) => app.call(coder.contract, { ...TASK, isSupervised: true, ...more }),
    facts: (approved, bases = [], base = 'main') =>
      coder.branchFacts({ branch: 'work', base, approved, bases }, new AbortController().signal),
    head: (branch = 'work') => git(origin, 'rev-parse', branch),
    history: () => git(origin, 'rev-list', '--all').split('\n'),
    /** A person runs git commands on a branch, and pushes the result with force. */
    rewrite: (branch, ...commands) => {
      const copy = clone();
      git(copy, 'checkout', '-q', branch);
      for (const command of commands) git(copy, ...command.split(' '));
      git(copy, 'push', '-qf');
      return git(copy, 'rev-parse', 'HEAD');
    },
  };
}

it("a coding agent continues from a user's force push, and never pushes a removed commit again", async () => {
  const { call, push, rewrite, head, history, starts, origin, at } = await started();
  await call();
  const leak = push('work', 'customers.csv', 'a secret');
  // A push that needs no merge leaves the branch as the person made it.
  expect(await call()).toMatchObject({
    commit: leak,
    branchHead: leak,
    hasPushes: true,
    isUnchecked: true,
  });

  const amended = rewrite(
    'work',
    'rm -q customers.csv',
    'commit -q --amend --allow-empty -m clean',
  );
  const adopted = await call();
  expect(adopted).toMatchObject({
    state: 'landed',
    commit: amended,
    isUnchecked: true,
    completion: 'rewritten by a person',
  });
  expect(adopted.description.includes('Add a word')).toBe(true);
  expect(starts().length).toBe(1);
  expect(head()).toEqual(amended);
  expect(await call({ update: true })).toMatchObject({
    state: 'landed',
    commit: amended,
    isUnchecked: false,
    costUsd: 0.25,
  });

  const second = await call(withReply('USE beta'));
  expect(readFileSync(at('prompt'), 'utf8')).toContain(
    'It removed "customers.csv". Do not bring back',
  );
  // A plain push would succeed after the branch was only moved back.
  rewrite('work', `reset -q --hard ${amended}`);
  expect(await call()).toMatchObject({ commit: amended });
  push('main', 'other', 'a person');
  expect(await call({ update: true })).toMatchObject({
    state: 'landed',
    commit: head(),
    costUsd: 0.5,
  });
  expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha');
  expect(git(origin, 'show', 'work:other')).toBe('a person');
  expect(history().filter((commit) => [leak, second.commit].includes(commit))).toEqual([]);
});

it('redoes a follow-up if the branch is rewritten meanwhile, and does not recreate a deleted branch', async () => {
  const { call, rewrite, head, history, starts, origin, at } = await started();
  const first = await call();
  const whileWorking = async (text, act) => {
    const count = starts().length;
    writeFileSync(at('gate'), '');
    const verdict = call(withReply(text));
    await expect.poll(() => starts().length).toBe(count + 1);
    act();
    rmSync(at('gate'));
    return verdict;
  };
  const redone = await whileWorking('USE beta', () =>
    rewrite('work', 'commit -q --amend -m reworded'),
  );
  expect(redone).toMatchObject({ state: 'landed', commit: head(), costUsd: 0.75 });
  expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha\nbeta');
  expect(history().includes(first.commit)).toBe(false);

  const deleted = await whileWorking('USE gamma', () => git(origin, 'branch', '-D', 'work'));
  expect(deleted).toMatchObject({
    state: 'not-done',
    commit: null,
    branchHead: null,
    message: expect.stringContaining('deleted'),
  });
  expect(git(origin, 'branch', '--list', 'work')).toBe('');
  git(origin, 'branch', 'work', redone.commit);
  expect(await call()).toMatchObject({ state: 'landed', commit: redone.commit });
  expect(starts().length).toBe(4);
});

it('a coding agent does not push commits that were removed from the base branch', async () => {
  const { call, push, rewrite, history, starts, facts, at, head } = await started();
  const leak = push('main', 'customers.csv', 'a secret');
  writeFileSync(at('gate'), '');
  const verdict = call();
  await expect.poll(() => starts().length).toBe(1);
  rewrite('main', 'reset -q --hard HEAD~');
  rmSync(at('gate'));
  const { state, bases } = await verdict;
  expect(state).toBe('landed');
  expect(history().includes(leak)).toBe(false);
  expect((await facts([], bases)).carriedFrom).toEqual([]);

  push('main', 'later.csv', 'a secret');
  const updated = await call({ update: true });
  rewrite('main', 'reset -q --hard HEAD~');
  expect(await facts([], updated.bases)).toMatchObject({ head: head(), carriedFrom: ['main'] });
});

it('a coding agent notices commits that came from the base branch and were removed from it between two requests', async () => {
  const { call, push, rewrite, facts, origin, starts } = await started();
  const { commit } = await call();
  const carried = async () => (await facts([], (await call()).bases)).carriedFrom;
  const reset = `reset -q --hard ${commit}`;
  for (const update of [
    ['rebase -q origin/main'],
    ['merge -q --no-edit origin/main'],
    [
      'rebase -q origin/main',
      'reset -q --soft origin/main',
      'commit -q -m squashed --date=2020-01-01T00:00:00',
    ],
  ]) {
    push('main', 'customers.csv', 'a secret');
    rewrite('work', ...update);
    rewrite('main', 'reset -q --hard HEAD~');
    expect(await carried(), update.join()).toEqual(['main']);
    rewrite('work', reset);
    expect(await carried()).toEqual([]);
  }

  // People's own commits on top of the work are not suspect, also after a rebase onto a base that
  // keeps its commits.
  push('main', 'other', 'a person');
  push('work', 'first', 'a person');
  rewrite('work', 'commit -q --allow-empty -m second', 'rebase -q origin/main');
  expect(await carried()).toEqual([]);
  expect(git(origin, 'rev-list', '--count', 'main..work')).toBe('3');
  expect(starts().length).toBe(1);
});

it("runs the checks on a commit that a user pushed, even if the agent's last reply changed no code", async () => {
  const { call, push, starts, origin, at, head } = await started();
  await call();
  writeFileSync(
    at('agent.sh'),
    `case "$SKEIN_PROMPT" in *'now merged'*) echo 'good again' > value ;; *) echo 'It is needed.' ;; esac`,
  );
  expect(await call(withReply('Why'))).toMatchObject({
    state: 'needs-input',
    message: 'It is needed.',
  });
  const copy = push('work', 'value', 'more');
  push('main', 'other', 'a person');
  expect(await call()).toMatchObject({ state: 'landed', commit: copy });
  expect(await call({ update: true })).toMatchObject({
    state: 'landed',
    commit: head(),
    isUnchecked: false,
    costUsd: 0.5,
  });
  expect(git(origin, 'show', 'work:other')).toBe('a person');
  expect(git(origin, 'show', 'work:value')).toBe('good\nmore');
  expect(starts().length).toBe(1);

  const broken = at('broken');
  git(origin, 'clone', '-q', '-b', 'work', origin, broken);
  writeFileSync(join(broken, 'value'), 'bad\n');
  git(broken, 'commit', '-qam', 'Break the check');
  git(broken, 'push', '-q');
  expect(await call()).toMatchObject({ state: 'landed', isUnchecked: true, costUsd: 0.5 });
  // The failing check starts the agent. Its repair undoes the person's edit, so it is sent back
  // once and then held.
  expect(await call({ update: true })).toMatchObject({
    state: 'held',
    commit: head(),
    isUnchecked: true,
    costUsd: 1,
  });
  expect(git(origin, 'show', 'work:value')).toBe('bad');
});

it('passes a reply about a held merge to the agent, keeping its earlier fix', async () => {
  const { call, push, origin, at } = await started();
  await call();
  push('work', 'extra', 'a person');
  const broken = at('broken');
  git(origin, 'clone', '-q', '-b', 'work', origin, broken);
  writeFileSync(join(broken, 'value'), 'bad\n');
  git(broken, 'commit', '-qam', 'Break the check');
  git(broken, 'push', '-q');
  push('main', 'other', 'a person');
  const record = `[ -e ${at('seen')} ] || printf '%s\\n%s' "$(cat value)" "$SKEIN_PROMPT" > ${at('seen')}`;
  writeFileSync(at('agent.sh'), `${record}; echo 'good again' > value; rm -f extra`);
  expect(await call({ update: true })).toMatchObject({ state: 'held' });
  expect(readFileSync(at('seen'), 'utf8')).toMatch(/^bad\n/);

  rmSync(at('seen'));
  await call(withReply('Keep the extra file'));
  expect(readFileSync(at('seen'), 'utf8')).toMatch(
    /^good again\n.*is now merged into your files.*Keep the extra file/s,
  );
});

it("a reviewer's approval stays valid only if the task's branch was merely updated from the base branch", async () => {
  const { call, push, rewrite, facts, origin } = await started();
  git(origin, 'branch', 'release', 'main');
  push('main', 'first', 'a person');
  const { commit: approved, bases } = await call();
  const isApproved = async () =>
    (await facts([approved, '', '--all', 'f'.repeat(40)])).stillApproved;
  expect(await facts([], bases, 'release')).toMatchObject({
    isBehind: false,
    carriedFrom: ['main'],
  });
  expect(await facts([], bases, 'gone')).toMatchObject({ baseHead: null });

  push('main', 'second', 'a person');
  expect(await facts([], bases)).toMatchObject({ isBehind: true, carriedFrom: [] });
  await call({ update: true });
  expect(await isApproved()).toEqual([approved]);
  expect((await facts([])).isBehind).toBe(false);
  rewrite('work', `reset -q --hard ${approved}`, 'rebase -q origin/main');
  expect(await isApproved()).toEqual([approved]);
  push('work', 'customers.csv', 'a secret');
  expect(await isApproved()).toEqual([]);
  rewrite('work', 'revert --no-edit HEAD');
  expect(await isApproved()).toEqual([]);
  rewrite('work', `reset -q --hard ${approved}`, 'merge -q -s ours --no-edit origin/main');
  expect(await isApproved()).toEqual([]);

  rewrite('work', `reset -q --hard ${approved}`, 'rebase -q --onto origin/release HEAD~');
  expect(await facts([], bases, 'release')).toMatchObject({ carriedFrom: [] });
  push('release', 'fix', 'a person');
  // An update that was requested before the rewrite was known would bring the commits of main back.
  await call({ update: true });
  await call({ update: true, base: 'release' });
  expect(git(origin, 'ls-tree', '--name-only', 'work').split('\n')).toEqual([
    'fix',
    'notes',
    'skein.yaml',
    'value',
  ]);
});

it("shows and discards a change held for review, and raises a task's cost limit only up to maxRequestedCostUsd", async () => {
  const { call, at, head, top } = await started('', { maxCostUsd: 0.5, maxRequestedCostUsd: 1 });
  const { commit } = await call({ attachments: [{ name: 'ci.log', text: 'red' }] });
  expect(readFileSync(at('prompt'), 'utf8')).toContain('ci.log');
  expect(git(top, 'ls-files', '-o', '.skein')).not.toContain('attachments');
  writeFileSync(
    at('agent.sh'),
    `mkdir -p .github/workflows; printf 'on: push\\342\\200\\213\\n' > .github/workflows/ci.yml`,
  );
  const held = await call(withReply('Add CI'));
  expect(held).toMatchObject({
    state: 'held',
    heldDiff: { text: expect.stringContaining('+on: push\\u{200b}'), omittedFiles: 0 },
  });
  for (const _repeat of [1, 2]) {
    expect(await call({ discard: { by: 'reviewer' } })).toMatchObject({
      state: 'landed',
      commit,
      heldChange: null,
    });
  }

  writeFileSync(at('agent.sh'), 'echo beta >> notes');
  expect(await call(withReply('More'))).toMatchObject({
    state: 'not-done',
    isOverBudget: true,
    costUsd: 0.5,
  });
  await expect(call({ ...withReply('More'), maxCostUsd: 2 })).rejects.toThrow(
    /maxRequestedCostUsd allows 1/,
  );
  const raised = await call({ ...withReply('Try again'), maxCostUsd: 1 });
  expect(raised.state).toBe('landed');
  expect(raised.commit).toEqual(head());
  expect(raised.costUsd).toBe(0.75);
  expect(raised.hasPushes).toBeUndefined();
});
