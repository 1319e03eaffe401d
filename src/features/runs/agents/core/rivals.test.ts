import { describe, expect, it } from 'vitest';
import { work } from '../../contracts/index.ts';
import {
  bestCandidate,
  followUp,
  chooseNextAttempt,
  rivalsToRetry,
  compactAttempts,
  trimVetResult,
} from './rivals.ts';

const agent = (name: string, only: string | null = null): work.AgentSpec => ({
  name,
  kind: 'shell',
  argv: [name],
  resume: [],
  usage: 'none',
  passEnv: [],
  timeout: 1000,
  attemptPrice: 0,
  network: false,
  only,
});

const vet = (closed: readonly string[]): work.VetResult => ({
  closed,
  more: 0,
  violations: [],
  failure: '',
  testFiles: 0,
  durationMs: 1,
});

const attempt = (
  attemptNumber: number,
  name: string,
  outcome: work.AttemptRecord['outcome'],
  closed: readonly string[] = [],
): work.AttemptRecord => ({
  fence: attemptNumber,
  agent: name,
  base: 'base',
  tier: 1,
  startedAt: 0,
  endedAt: 1,
  outcome,
  vet: vet(closed),
  violations: [],
  failure: 'said',
  cost: null,
  durationMs: 1,
  change: `change ${attemptNumber}`,
  patch: null,
  files: [],
  filesTotal: 0,
});

const task = (
  spec: Partial<work.TaskSpec>,
  attempts: readonly work.AttemptRecord[] = [],
): work.TaskRecord => ({
  spec: {
    id: 'parse',
    title: 'types of parse',
    text: '',
    needs: [],
    claims: ['lib/parse.js'],
    checks: [],
    agent: null,
    estimate: 0,
    given: true,
    ...work.WITHOUT_GOAL,
    rivals: ['infer', 'recorder', 'nobody'],
    ...spec,
  },
  order: 0,
  state: 'ready',
  landing: null,
  detail: '',
  fence: attempts.length,
  step: 0,
  failures: 0,
  conflicts: 0,
  interruptions: 0,
  errors: 0,
  session: null,
  workspace: null,
  round: attempts.length === 0 ? null : { base: 'base', left: [], since: 0 },
  attempts,
  commit: null,
  verdicts: [],
});

const AGENTS = [agent('any'), agent('infer', 'types'), agent('recorder', 'types')];

describe('choosing the agents for a task', () => {
  it("a goal's own agent gets only tasks that name it as a rival", () => {
    expect(chooseNextAttempt(AGENTS, task({}))?.agent).toBe('infer');
    expect(chooseNextAttempt(AGENTS, task({ rivals: [] }))?.agent).toBe('any');
    expect(chooseNextAttempt(AGENTS, task({ rivals: ['nobody'] }))?.agent).toBe('any');
    expect(chooseNextAttempt(AGENTS, task({ rivals: [], agent: 'infer' }))).toBeNull();
    expect(chooseNextAttempt(AGENTS.slice(1), task({ rivals: [] }))).toBeNull();
  });

  it('retries a rejected rival from its diff and a conflicting rival from scratch, but not a rival that changed nothing', () => {
    const tried = task({ rivals: ['any', 'infer', 'recorder'] }, [
      attempt(1, 'any', 'nothing'),
      attempt(2, 'infer', 'refused'),
      attempt(3, 'recorder', 'conflict'),
    ]);
    const left = rivalsToRetry(AGENTS, tried, 3);
    expect(left).toEqual(['infer', 'recorder']);
    expect(rivalsToRetry(AGENTS, tried, 1)).toEqual(['recorder']);
    const next = chooseNextAttempt(AGENTS, { ...tried, round: { base: null, left, since: 0 } });
    expect(next?.agent).toBe('infer');
    expect(next?.tier).toBe(2);
    expect(next?.again?.change).toBe('change 2');
  });
});

describe('candidates', () => {
  it('prefers the candidate that fixes the most findings, and the earlier one on a tie', () => {
    const tried = task({}, [
      attempt(1, 'any', 'refused', ['a', 'b', 'c']),
      attempt(2, 'infer', 'candidate', ['a']),
      attempt(3, 'recorder', 'candidate', ['b']),
    ]);
    expect(bestCandidate(tried)?.fence).toBe(2);
  });

  it('findings that only losing rivals fixed become a follow-up task for those rivals', () => {
    const winner = attempt(1, 'infer', 'landed', ['a', 'b']);
    const tried = task({}, [
      winner,
      attempt(2, 'recorder', 'candidate', ['b', 'c']),
      attempt(3, 'any', 'candidate', ['a']),
    ]);
    const next = followUp(tried, winner, () => false);
    expect(next?.id).toBe('parse.2');
    expect(next?.needs).toEqual(['parse']);
    expect(next?.rivals).toEqual(['recorder']);
    expect(next?.given).toBe(false);
    expect(next?.claims).toEqual(['lib/parse.js']);
    expect(followUp({ ...tried, spec: next! }, winner, (id) => id === 'parse.3')?.id).toBe(
      'parse.4',
    );
    expect(
      followUp(task({}, [winner, attempt(2, 'recorder', 'candidate', ['b'])]), winner, () => false),
    ).toBeNull();
  });
});

it('a task record stays within its size limit with 16 rivals, thousands of findings and long errors', () => {
  const rivals = Array.from({ length: 16 }, (_, i) => `r${i}`);
  const spec = task({ rivals }).spec;
  const closed = Array.from({ length: 500 }, (_, i) => `lib/${'x'.repeat(180)}${i}`);
  const attempts = rivals.map((name, i) => ({
    ...attempt(i + 1, name, 'candidate'),
    vet: trimVetResult(spec, vet(closed)),
  }));
  const record = task({ rivals }, attempts);
  expect(record.attempts[0]!.vet!.closed.length + record.attempts[0]!.vet!.more).toBe(500);
  expect(JSON.stringify({ ...record, attempts: compactAttempts(record) }).length).toBeLessThan(
    128 * 1024,
  );
});
