import { describe, expect, it } from 'vitest';
import type { work } from '../contracts/index.ts';
import { allot, findExhaustedTime, findExhaustedLimit } from './allowance.ts';
import { runningDraws, spendingCap } from './draws.ts';
import { formatExceededLimit } from './limit-text.ts';

const run = (used: work.RunRecord['used'], limits: Partial<work.Limits>): work.RunRecord =>
  ({ spec: { run: '12', limits }, used }) as unknown as work.RunRecord;

describe("checking a run's limits before the next attempt", () => {
  it("an agent's limit stops that agent, and the run's limit stops all agents", () => {
    const used = { claude: { cost: 3_000_000, tokens: 900 }, script: { cost: 0, tokens: 200 } };
    const own = run(used, { agents: [{ name: 'claude', cost: 2_000_000 }] });
    expect(findExhaustedLimit(own, 'claude')).toMatchObject({
      scope: 'agent',
      who: 'claude',
      what: 'cost',
      used: 3_000_000,
    });
    expect(findExhaustedLimit(own, 'script')).toBeNull();
    expect(findExhaustedLimit(run(used, { all: { tokens: 1100 } }), 'script')).toMatchObject({
      scope: 'run',
      used: 1100,
      max: 1100,
    });
    expect(findExhaustedLimit(run(undefined, { all: { tokens: 1 } }), 'script')).toBeNull();
  });

  it("measures an agent's time limit from the start of the session", () => {
    const session = {
      ...run({}, { wallTime: 600_000, agents: [{ name: 'claude', wallTime: 90_000 }] }),
      deadline: 1_600_000,
    };
    expect(findExhaustedTime(session, 'claude', 1_089_999)).toBeNull();
    expect(findExhaustedTime(session, 'script', 1_600_000)).toBeNull();
    expect(formatExceededLimit(findExhaustedTime(session, 'claude', 1_090_000)!, '12')).toBe(
      'agent claude used 1.5 minutes, and 1.5 minutes is the limit for all of its attempts; continue with skein resume 12 --limit claude.minutes=3 --yes',
    );
  });

  it('the message names the limit, its scope and the command to continue', () => {
    const over = { scope: 'attempt', who: 'parse', what: 'memory', used: 4.2e9, max: 4e9 } as const;
    expect(formatExceededLimit(over, '12')).toBe(
      'the agent on task parse used 4.2 GB of memory, and 4 GB is the limit for each attempt; continue with skein resume 12 --limit each.memory=8G --yes',
    );
    const money = {
      scope: 'run',
      who: '12',
      what: 'cost',
      used: 20_100_000,
      max: 20_000_000,
    } as const;
    expect(formatExceededLimit(money, '12')).toMatch(
      /used 20\.10 USD, .*; continue with skein resume 12 --max-cost 40 --yes$/,
    );
  });

  it('requires enough tokens for one more attempt in addition to the running ones', () => {
    const used = { codex: { cost: 0, tokens: 600 }, gemini: { cost: 0, tokens: 100 } };
    const of = (limits: Partial<work.Limits>): work.RunRecord => {
      const { spec, ...now } = run(used, { costMax: null, ...limits });
      return { ...now, spec: { ...spec, agents: [] } };
    };
    const task = (agent: string, durationMs: number | null): work.TaskRecord =>
      ({
        state: 'working',
        attempts: [{ agent, cost: 0, durationMs, endedAt: durationMs }],
      }) as unknown as work.TaskRecord;
    const [codex, gemini] = [task('codex', 9), task('gemini', 9)];
    const ended = [codex, codex, gemini];
    const go = { kind: 'go', budget: null };
    const own = of({ agents: [{ name: 'codex', tokens: 1000 }] });
    expect(allot(own, ended, 'codex')).toEqual(go);
    expect(allot(own, [...ended, task('codex', null)], 'codex')).toEqual({ kind: 'wait' });
    expect(allot(own, [...ended, task('codex', null)], 'gemini')).toEqual(go);
    const all = of({ all: { tokens: 900 } });
    expect(allot(all, ended, 'gemini')).toEqual(go);
    expect(allot(all, [...ended, task('gemini', null), task('gemini', null)], 'gemini')).toEqual({
      kind: 'wait',
    });
    const over = allot(all, ended, 'codex');
    expect(over.kind === 'over' && formatExceededLimit(over.over, '12')).toBe(
      'run 12 has 200 tokens left of 900, too little for one more attempt; continue with skein resume 12 --limit run.tokens=1800 --yes',
    );
  });
});

describe('the cost limit', () => {
  const agents = [
    { name: 'claude', attemptPrice: null, usage: 'claude-stream-json' },
    { name: 'aider', attemptPrice: null, usage: 'aider-text' },
    { name: 'codex', attemptPrice: 4e6, usage: 'codex-jsonl' },
    { name: 'paid', attemptPrice: 4e6, usage: 'none' },
    { name: 'script', attemptPrice: null, usage: 'none' },
  ];
  const task = (state, agent, attempt, metered = null) => ({
    state,
    metered,
    attempts: [{ agent, cost: null, ...attempt }],
  });
  const ended = (agent, cost) => task('landed', agent, { cost });
  const running = (agent, budget, cost = null) => task('working', agent, { budget }, { cost });

  describe.each([
    ['by default', { costMax: null, all: { cost: 10e6 } }],
    ['if it is set', { costMax: 10e6 }],
  ])('%s', (_, limits) => {
    const after = (spent) => ({ spec: { run: '12', limits, agents }, spent });

    it('lets agents of unknown cost start concurrently, each capped at the remaining budget', () => {
      const tasks = [running('claude', null, 3e6), running('script', null)];
      expect(allot(after(2e6), tasks, 'claude')).toEqual({ kind: 'go', budget: null });
      expect(allot(after(2e6), tasks, 'script')).toEqual({ kind: 'go', budget: null });
      expect(spendingCap(after(2e6), runningDraws(after(2e6), tasks), agents[0])).toBe(5e6);
    });

    it('delays a new attempt if running attempts are expected to need the remaining budget', () => {
      const tasks = [ended('claude', 2e6), ended('claude', 3e6), running('claude', 2.5e6, 1e6)];
      expect(allot(after(5e6), tasks, 'claude')).toEqual({ kind: 'go', budget: 2.5e6 });
      expect(allot(after(5e6), [...tasks, running('claude', 2.5e6)], 'claude')).toEqual({
        kind: 'wait',
      });
    });

    it.each(['paid', 'codex'])(
      'reserves the flat price of %s before its attempt starts',
      (agent) => {
        const preparing = task('preparing', agent, { budget: 4e6 });
        expect(allot(after(2e6), [preparing], agent)).toEqual({ kind: 'go', budget: 4e6 });
        expect(allot(after(3e6), [preparing], agent)).toEqual({ kind: 'wait' });
        expect(allot(after(7e6), [], agent)).toMatchObject({
          kind: 'over',
          over: { scope: 'run', used: 7e6, max: 10e6 },
        });
        expect(spendingCap(after(0), runningDraws(after(0), [preparing]), agents[0])).toBe(6e6);
      },
    );

    it('starts an agent only if its highest past cost still fits, or its lowest if the agent accepts a spending cap', () => {
      expect(allot(after(8e6), [ended('aider', 2.1e6), ended('aider', 0.2e6)], 'aider').kind).toBe(
        'over',
      );
      expect(
        allot(after(8e6), [ended('claude', 2.1e6), ended('claude', 0.2e6)], 'claude').kind,
      ).toBe('go');
    });

    it('lets an interrupted attempt continue even if the remaining budget is below the cost of a whole attempt', () => {
      expect(allot(after(8e6), [ended('claude', 5e6)], 'claude').kind).toBe('over');
      expect(allot(after(8e6), [ended('claude', 5e6)], 'claude', 'continuation').kind).toBe('go');
      expect(allot(after(10e6), [ended('claude', 5e6)], 'claude', 'continuation').kind).toBe(
        'over',
      );
    });
  });
});
