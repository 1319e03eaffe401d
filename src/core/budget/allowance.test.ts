import { describe, expect, it } from 'vitest';
import type { work } from '../contracts/index.ts';
import { allot, findExhaustedTime, findExhaustedLimit } from './allowance.ts';
import { formatExceededLimit } from './limit-text.ts';

const run = (used: work.RunRecord['used'], limits: Partial<work.Limits>): work.RunRecord =>
  ({ spec: { run: '12', limits }, used }) as unknown as work.RunRecord;

describe('before the next attempt', () => {
  it('the limit of an agent stops that agent, that of the run everybody', () => {
    const used = { claude: { cost: 3_000_000, tokens: 900 }, script: { cost: 0, tokens: 200 } };
    const own = run(used, { agents: [{ name: 'claude', cost: 2_000_000 }] });
    expect(findExhaustedLimit(own, 'claude')).toMatchObject({ scope: 'agent', who: 'claude', what: 'cost', used: 3_000_000 });
    expect(findExhaustedLimit(own, 'script')).toBeNull();
    expect(findExhaustedLimit(run(used, { all: { tokens: 1100 } }), 'script')).toMatchObject({
      scope: 'run',
      used: 1100,
      max: 1100,
    });
    expect(findExhaustedLimit(run(undefined, { all: { tokens: 1 } }), 'script')).toBeNull();
  });

  it('an agent has its own time from the beginning of the sitting', () => {
    const session = { ...run({}, { wallTime: 600_000, agents: [{ name: 'claude', wallTime: 90_000 }] }), deadline: 1_600_000 };
    expect([findExhaustedTime(session, 'claude', 1_089_999), findExhaustedTime(session, 'script', 1_600_000)]).toEqual([
      null,
      null,
    ]);
    expect(formatExceededLimit(findExhaustedTime(session, 'claude', 1_090_000)!, '12')).toBe(
      'agent claude used 1.5 minutes, and 1.5 minutes is the limit for all of its attempts; continue with skein resume 12 --limit claude.minutes=3 --yes',
    );
  });

  it('the sentence names the limit, for whom it is, and the command that goes on', () => {
    const over = { scope: 'attempt', who: 'parse', what: 'memory', used: 4.2e9, max: 4e9 } as const;
    expect(formatExceededLimit(over, '12')).toBe(
      'the agent on task parse used 4.2 GB of memory, and 4 GB is the limit for each attempt; continue with skein resume 12 --limit each.memory=8G --yes',
    );
    const money = { scope: 'run', who: '12', what: 'cost', used: 20_100_000, max: 20_000_000 } as const;
    expect(formatExceededLimit(money, '12')).toMatch(/used 20\.10 USD, .*; continue with skein resume 12 --max-cost 40 --yes$/);
  });

  it('tokens for one more attempt have to be left, as much as those before took, beside those at work', () => {
    const used = { codex: { cost: 0, tokens: 600 }, gemini: { cost: 0, tokens: 100 } };
    const of = (limits: Partial<work.Limits>): work.RunRecord => {
      const { spec, ...now } = run(used, { costMax: null, ...limits });
      return { ...now, spec: { ...spec, agents: [] } };
    };
    const task = (agent: string, durationMs: number | null): work.TaskRecord =>
      ({ state: 'working', attempts: [{ agent, cost: 0, durationMs, endedAt: durationMs }] }) as unknown as work.TaskRecord;
    const [codex, gemini] = [task('codex', 9), task('gemini', 9)];
    const ended = [codex, codex, gemini];
    const go = { kind: 'go', budget: null };
    const own = of({ agents: [{ name: 'codex', tokens: 1000 }] });
    expect(allot(own, ended, 'codex', 4)).toEqual(go);
    expect(allot(own, [...ended, task('codex', null)], 'codex', 4)).toEqual({ kind: 'wait' });
    expect(allot(own, [...ended, task('codex', null)], 'gemini', 4)).toEqual(go);
    const all = of({ all: { tokens: 900 } });
    expect(allot(all, ended, 'gemini', 4)).toEqual(go);
    expect(allot(all, [...ended, task('gemini', null), task('gemini', null)], 'gemini', 4)).toEqual({ kind: 'wait' });
    const over = allot(all, ended, 'codex', 4);
    expect(over.kind === 'over' && formatExceededLimit(over.over, '12')).toBe(
      'run 12 has 200 tokens left of 900, too little for one more attempt; continue with skein resume 12 --limit run.tokens=1800 --yes',
    );
  });

  it('money is reserved for what runs, so that no limit is passed: a price, or a share of the rest', () => {
    const limits = { costMax: 10e6, agents: [{ name: 'claude', cost: 6e6 }] };
    const agents = [
      { name: 'claude', attemptPrice: null, usage: 'claude-stream-json' },
      { name: 'script', attemptPrice: 4e6, usage: 'none' },
      { name: 'aider', attemptPrice: null, usage: 'aider-text' },
    ];
    const spent = { ...run({ claude: { cost: 2e6, tokens: 0 } }, limits), spent: 2e6 };
    const now = { ...spent, spec: { ...spent.spec, agents } } as unknown as work.RunRecord;
    const task = (state: string, agent: string, more: object): work.TaskRecord =>
      ({ state, attempts: [{ agent, cost: null, ...more }] }) as unknown as work.TaskRecord;
    const ended = (cost: number) => task('landed', 'claude', { cost });
    const works = (agent: string, budget: number) => task('working', agent, { budget });

    expect(allot(now, [], 'claude', 4)).toEqual({ kind: 'go', budget: 1e6 });
    expect(allot(now, [ended(0.8e6)], 'claude', 4)).toEqual({ kind: 'go', budget: 1.6e6 }); // fewer at once, each with enough
    expect(allot(now, [works('claude', 3e6), ended(2e6), ended(0.9e6)], 'claude', 4)).toEqual({ kind: 'go', budget: 1e6 }); // the rest
    expect(allot(now, [works('claude', 4e6)], 'claude', 4)).toEqual({ kind: 'wait' });
    expect(allot(now, [works('claude', 3.5e6), ended(0.6e6)], 'claude', 4)).toEqual({ kind: 'wait' }); // 0.5 would end nothing
    expect(allot(now, [works('claude', 4e6)], 'script', 4)).toEqual({ kind: 'go', budget: 4e6 });
    expect(allot(now, [works('claude', 4.5e6)], 'script', 4)).toEqual({ kind: 'wait' });
    const aider = (name: string, cost: number) => task('landed', name, { cost });
    const rest = { ...now, spent: 8e6 };
    expect(allot(rest, [aider('aider', 1.9e6), aider('aider', 0.2e6)], 'aider', 4)).toEqual({ kind: 'go', budget: 2e6 });
    expect(allot(rest, [aider('aider', 2.1e6), aider('aider', 0.2e6)], 'aider', 4)).toMatchObject({ kind: 'over' }); // it could pass the cap
    expect(allot(rest, [aider('claude', 2.1e6), aider('claude', 0.2e6)], 'claude', 4)).toEqual({ kind: 'go', budget: 2e6 }); // it stops there
    const over = allot({ ...now, spent: 7e6 }, [], 'script', 4);
    expect(over).toMatchObject({ kind: 'over', over: { scope: 'run', used: 7e6, max: 10e6 } });
    expect(over.kind === 'over' && formatExceededLimit(over.over, '12')).toMatch(
      /^run 12 has 3\.00 USD left of 10\.00 USD, too little for one/,
    );
    const free = { ...now, spec: { ...now.spec, limits: { each: { cost: 3e6 } } } } as unknown as work.RunRecord;
    expect(allot({ ...free, spec: { ...free.spec, limits: { ...free.spec.limits, costMax: null } } }, [], 'claude', 9)).toEqual({
      kind: 'go',
      budget: 3e6,
    });
  });
});
