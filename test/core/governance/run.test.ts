/**
 * `skein run` in a repository where a policy is in force: what it forbids is not started, not once.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadPolicy, policyFiles, shadowPolicy } from '../../../src/platform/policy/policy.ts';
import { blocksOf } from '../../manual/examples.ts';
import { openActiveGate } from '../../../src/platform/policy/gate.ts';
import { ruleGate } from '../../../src/core/host/index.ts';
import { repository, request, runToEnd, shell } from '../../features/runs/repositories.ts';
import { activate, NO_AGENTS, reviewer, writePolicy } from './reviewers.ts';

it("a dry run of a repository's first policy reports which actions of earlier runs it would decide differently", async () => {
  const top = repository('before', { 'a.txt': '' });
  const own = ruleGate([
    { kind: 'effect', name: 'work.*', principal: '*', verdict: 'allow', reason: 'own-work' },
  ]);
  const gate = openActiveGate(policyFiles(top), own, () => []);
  if (!gate.ok) throw new Error(gate.problem.what);
  const action = {
    kind: 'effect',
    principal: 'host:a/b/work',
    resource: 'task',
    retried: false,
    approvals: [],
    at: Date.now(),
  } as const;
  for (const name of ['work.agent', 'work.check']) {
    gate.value.decide({ ...action, id: name, name, input: {} });
  }
  writePolicy(
    top,
    ['alice', 'boris'].map((name) => reviewer(dirname(top), name)),
    NO_AGENTS,
  );
  const loaded = await loadPolicy(join(top, 'policy'), Date.now());
  if (!loaded.ok) throw new Error(loaded.problem.details.join());
  expect(shadowPolicy(loaded.value, policyFiles(top))).toMatchObject({
    replayed: 2,
    changed: 1,
    differences: [{ name: 'work.agent', before: 'allow own-work', policies: ['no-agents'] }],
  });
});

describe('a run under a policy', () => {
  it('starts no agent for a forbidden task, and rejects a forbidden change from any other task', async ({
    annotate,
  }) => {
    await annotate('runs agents and checks in real processes');
    const top = repository('governed', {
      'package.json': JSON.stringify({ name: 'governed', scripts: { test: 'node -e ""' } }),
    });
    const reviewers = ['alice', 'boris'].map((name) => reviewer(dirname(top), name));
    const files = blocksOf('docs/reference/policy.md#the-active-policy').flatMap(({ file, text }) =>
      file === undefined ? [] : [[file.slice('policy/'.length), text]],
    );
    writePolicy(top, reviewers, Object.fromEntries(files));
    const activated = await activate(top, reviewers);
    if (!activated.ok || !activated.value.active) throw new Error('the policy is not in force');
    const { policy } = activated.value;
    const started = join(dirname(top), 'started-');
    writeFileSync(
      join(top, 'tasks.md'),
      '- [ ] move it (id: move, claims: infra/**)\n- [ ] write it (id: page)\n- [ ] stray (id: stray)\n',
    );
    const program = `id=$(node -p 'require(process.env.SKEIN_TASK_FILE).id'); touch ${started}$id; echo > $id
      test $id = page || { mkdir -p infra/live; echo > infra/live/main.tf; }`;
    const agents = [shell('sh', program)];
    const wish = request(top, { tasksFile: 'tasks.md', agents, attemptsMax: 1, sandbox: false });
    const { fleet, view } = await runToEnd(top, wish);
    const [task, other, stray] = ['move', 'page', 'stray'].map((id) =>
      view.tasks.find(({ spec }) => spec.id === id),
    );
    expect(other).toMatchObject({ state: 'landed' });
    expect(task).toMatchObject({
      state: 'open',
      attempts: [],
      detail: expect.stringMatching(
        /forbidden by no-tasks-in-infra: work\.agent on .*, decision effect\//,
      ),
    });
    expect(task!.detail).toContain(`@${policy}`);
    const decided = expect.stringMatching(
      /by infra-is-for-people: work\.vet on .*, decision effect\//,
    );
    const violations = [{ rule: 'forbidden', detail: decided }];
    expect(stray).toMatchObject({
      state: 'open',
      attempts: [{ outcome: 'refused', violations, durationMs: expect.any(Number) }],
    });
    expect(['move', 'page'].map((id) => existsSync(started + id))).toEqual([false, true]);
    const { ledger } = await fleet.evidence('1', []);
    expect(ledger!.rows.map(({ body }) => body?.['policy'])).toContainEqual(
      expect.objectContaining({ set: policy }),
    );
    expect(await fleet.verify('policy')).toMatchObject({
      ok: true,
      value: { sound: true, entries: 1 },
    });
    const all = await fleet.verifyAll(null);
    expect(all.ok && all.value.ledgers.map(({ name, sound }) => [name, sound])).toEqual([
      ['run/1', true],
      ['policy', true],
    ]);
    const decisions = policyFiles(top).decisions(100) as {
      action: { name: string };
      verdict: string;
      reason: string;
    }[];
    const denied = decisions
      .filter(({ verdict }) => verdict === 'deny')
      .map(({ action }) => action.name);
    expect(new Set(denied)).toEqual(new Set(['work.agent', 'work.vet']));
    expect(
      decisions.some(({ verdict, reason }) => verdict === 'allow' && reason === 'own-work'),
    ).toBe(true);
  });
});
