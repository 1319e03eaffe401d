import { describe, expect, it } from 'vitest';
import { work } from '../contracts/index.ts';
import { attemptCounts } from './core/attempt-counts.ts';
import { REHEARSAL_MODEL, type RehearsalModel } from './rehearsal-model.ts';
import { rehearse, type Rehearsal } from './rehearse.ts';
import type { Prepared } from '../types.ts';

function prepared(
  needs: readonly (readonly string[])[],
  over: Partial<work.Limits> = {},
): Prepared {
  const tasks = needs.map((each, i) => ({
    id: `t${i}`,
    title: `do ${i}`,
    text: '',
    needs: [...each],
    claims: [],
    checks: [],
    agent: i === 0 ? 'somebody' : null,
    estimate: 0,
    given: true,
    ...work.WITHOUT_GOAL,
  }));
  const check = {
    name: 'npm test',
    command: 'npm test',
    directory: '',
    kind: 'tests' as const,
    timeout: 600_000,
    source: '',
  };
  const spec: Prepared['spec'] = {
    repository: '/r',
    base: 'a'.repeat(40),
    baseTree: 'b'.repeat(40),
    tasks,
    agents: [],
    checks: [check],
    probes: [],
    services: [],
    setup: null,
    limits: {
      agentsMax: 4,
      checksMax: 1,
      attemptsMax: 3,
      wallTime: 600_000,
      costMax: null,
      ...over,
    },
    sandbox: 'full',
    passEnv: [],
    planHash: 'c'.repeat(64),
  };
  const swarm = { worth: true, why: '' };
  const plan = {
    tasks: [],
    criticalPath: [],
    makespanMs: 0,
    sequentialMs: 0,
    agentsAtOnce: 4,
    swarm,
  };
  return { spec, plan, commands: [], agentsFound: [], notes: [], unavailable: [] };
}

function runRehearsal(
  from: Prepared,
  measured: Record<string, number> = {},
  model: Partial<RehearsalModel> = {},
): Rehearsal {
  // Three virtual runs tell what thirty do.
  const result = rehearse(from, measured, { ...REHEARSAL_MODEL, ...model }, 3);
  if (!result.ok) throw new Error(result.why);
  return result.rehearsal;
}

const FREE = Array.from({ length: 8 }, () => []);
const CHAIN = Array.from({ length: 8 }, (_, i) => (i === 0 ? [] : [`t${i - 1}`]));
const CERTAIN = { spread: 1, refusedShare: 0, failedShare: 0, attemptMs: 60_000 };

describe('a simulated run', () => {
  it('is deterministic for an input and a seed', () => {
    const once = runRehearsal(prepared(FREE));
    expect(runRehearsal(prepared(FREE))).toEqual(once);
    expect(once).toMatchObject({ mode: 'rehearsal', tasks: 8, model: { seed: 'rehearsal' } });
    expect(runRehearsal(prepared(FREE), {}, { seed: 'other' }).makespanMs).not.toEqual(
      once.makespanMs,
    );
  });

  it('gives the exact result when nothing is random', () => {
    const { makespanMs, attempts, wouldLand, wouldLandInTime, gate } = runRehearsal(
      prepared(CHAIN),
      { 'npm test': 10_000 },
      CERTAIN,
    );
    expect(gate).toEqual({ ms: 10_000, measured: 1, checks: 1 });
    expect(attempts).toEqual({ p50: 8, p90: 8 });
    expect(wouldLand).toEqual({ p50: 8, p10: 8 });
    // Eight times a minute and a check of 9 to 11 s, after a baseline of one.
    expect(makespanMs.p50).toBeGreaterThan(8 * 69_000);
    expect(makespanMs.p90).toBeLessThan(8 * 72_000 + 25_000);
    expect(wouldLandInTime.p50).toBe(8);
    expect(
      runRehearsal(prepared(CHAIN, { wallTime: 300_000 }), { 'npm test': 10_000 }, CERTAIN)
        .wouldLandInTime.p50,
    ).toBe(4);
  });

  it('recommends a number of agents from the dependencies and the duration of the checks', () => {
    const quick = { 'npm test': 1000 };
    expect(runRehearsal(prepared(CHAIN), quick, CERTAIN).agentsThatPay).toBe(1);
    expect(runRehearsal(prepared(FREE), quick, CERTAIN).agentsThatPay).toBe(8);
    expect(runRehearsal(prepared(FREE), { 'npm test': 300_000 }, CERTAIN).agentsThatPay).toBe(1);
  });

  it('retries rejected attempts, and leaves a task that fails too often to the user', () => {
    const half = runRehearsal(prepared(FREE), {}, { refusedShare: 0.5, failedShare: 0.1 });
    expect(half.attempts.p50).toBeGreaterThan(10);
    expect(half.wouldLand.p10).toBeLessThan(8);
    expect(runRehearsal(prepared(FREE), {}, { refusedShare: 1, failedShare: 0 })).toMatchObject({
      attempts: { p50: 24 },
      wouldLand: { p50: 0 },
    });
  });

  it('estimates a cost only if a price is declared', () => {
    expect(runRehearsal(prepared(FREE)).cost).toBeNull();
    expect(
      runRehearsal(prepared(FREE), {}, { ...CERTAIN, attemptPrice: { low: 100, high: 300 } }).cost,
    ).toEqual({
      low: 800,
      high: 2400,
    });
  });

  it('accepts at most 100 tasks', () => {
    expect(rehearse(prepared(Array.from({ length: 100 }, () => [])), {})).toMatchObject({
      ok: true,
    });
    expect(rehearse(prepared(Array.from({ length: 101 }, () => [])), {})).toMatchObject({
      ok: false,
    });
  });
});

describe('a simulated run with evidence settings', () => {
  const reproduce = { agent: 'somebody', reserved: true };
  const withEvidence = (evidence: work.EvidenceSettings, attemptsMax = 3): Prepared => {
    const plain = prepared([[], []], { attemptsMax });
    return { ...plain, spec: { ...plain.spec, evidence } };
  };
  const SETTINGS: work.EvidenceSettings[] = [
    { reproduce },
    { candidates: 3 },
    { require: 'verified' },
    { reproduce, candidates: 3, require: 'confirmed' },
  ];

  it.each(SETTINGS)("uses the plan's minimum number of attempts if none fails: %j", (evidence) => {
    const from = withEvidence(evidence);
    const { attempts, wouldLand } = runRehearsal(from, {}, CERTAIN);
    expect(attempts.p90).toEqual(2 * attemptCounts(from.spec, from.spec.tasks[0]!).least);
    expect(wouldLand.p10).toBe(2);
  });

  it.each(SETTINGS)(
    "uses the plan's maximum number of attempts if all are rejected: %j",
    (evidence) => {
      for (const attemptsMax of [1, 3]) {
        const from = withEvidence(evidence, attemptsMax);
        const { attempts, wouldLand } = runRehearsal(from, {}, { ...CERTAIN, refusedShare: 1 });
        expect(attempts.p90).toEqual(2 * attemptCounts(from.spec, from.spec.tasks[0]!).most);
        expect(wouldLand.p50).toBe(0);
      }
    },
  );
});

it('adds the time of a review to each task', () => {
  const plain = prepared([[]]);
  const reviewed = { ...plain, spec: { ...plain.spec, reviewer: { name: 'critic' } } };
  const [before, after] = [plain, reviewed].map(
    (one) => runRehearsal(one, {}, CERTAIN).byAgents[0].makespanMs,
  );
  expect(after - before).toBeCloseTo(60_000, -4);
});
