/**
 * What the programs of a mesh may use together, each time and by capability, from its start to its end: the limits of a run, kept by
 * the same rules. Knows what was spent and what is reserved; starts and ends nothing.
 */
import { setTimeout as after } from 'node:timers/promises';
import type { work } from '../../core/contracts/index.ts';
import { Meter } from '../run/adapters/index.ts';
import { allot, type Attempted, type Spender, usedUp, wordsOfOver } from '../../core/budget/index.ts';
import { changedAllowances, NOTHING_SAID, usualAllowances } from '../../platform/default-limits.ts';
import type { Allowances } from '../../platform/types.ts';

/** What nobody says is as usual for a run. */
export interface ProgramLimits {
  /** Programs at once. */
  readonly agentsMax?: number | null;
  /** Money of all together, in micro-units of what they report. */
  readonly costMax?: number | null;
  /** By capability where a run has its agents. */
  readonly allowances?: Allowances;
}

/** Programs at once; other jobs wait for their turn. A model's client takes some 200 MB. */
const AT_ONCE = 8;
/** How soon whoever waits for money or a place sees that there is some. */
const LOOK_MS = 50;
const WORDS = { all: 'the mesh', again: 'skein mesh up' };

export class Spending {
  readonly meter: Meter;
  readonly #limits: work.Limits;
  readonly #agents: work.AgentSpec[];
  /** At work, or ended with something to count. */
  #attempts: Attempted[] = [];
  #used: Readonly<Record<string, work.Used>> = {};

  constructor(agents: readonly work.AgentSpec[], { agentsMax, costMax = null, allowances = NOTHING_SAID }: ProgramLimits) {
    const { all, ...others } = changedAllowances(usualAllowances(costMax), allowances, costMax);
    const places = agentsMax ?? AT_ONCE;
    // The usual cap is reserved from as one that was asked for: eight at once cannot pass it together.
    const money = { costMax: costMax ?? all?.cost ?? null, all: all ?? {} };
    this.#limits = { agentsMax: places, checksMax: 1, attemptsMax: 1, wallTime: 0, ...others, ...money };
    // Whoever never says what it costs holds no money back from those who do.
    this.#agents = agents.map((agent) => ({ ...agent, attemptPrice: agent.attemptPrice ?? (agent.usage === 'none' ? 0 : null) }));
    this.meter = new Meter('mesh', this.#limits, {});
  }

  /** Programs at once, fewer after one had to give way to the others. */
  get places(): number {
    return Math.min(this.#limits.agentsMax, this.meter.places);
  }

  /** Runs a program with the money that it may take, when others do not hold what is left. Answers in words which limit does not let it
   *  start; rejects when `signal` ends the waiting. */
  async run(
    agent: string,
    signal: AbortSignal,
    program: (budget: number | null) => Promise<work.AgentResult>,
  ): Promise<work.AgentResult | string> {
    let allotted = this.#allot(agent);
    for (; allotted.kind === 'wait'; allotted = this.#allot(agent)) {
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      await after(LOOK_MS, undefined, { signal });
    }
    if (allotted.kind === 'over') return this.wordsOf(allotted.over);
    const attempt = { agent, budget: allotted.budget, cost: null, endedAt: null, durationMs: null };
    const running: Attempted = { state: 'working', attempts: [attempt] };
    this.#attempts.push(running);
    let result: work.AgentResult | null = null;
    try {
      return (result = await program(allotted.budget));
    } finally {
      this.#attempts = this.#attempts.filter((each) => each !== running);
      if (result !== null) this.#count(agent, result);
    }
  }

  /** Of one that was ended by a limit. */
  wordsOf(over: work.Over): string {
    return wordsOfOver(over, 'mesh', WORDS);
  }

  #allot(agent: string): ReturnType<typeof allot> {
    const spent = Object.values(this.#used).reduce((all, { cost }) => all + cost, 0);
    const spec = { run: 'mesh', limits: this.#limits, agents: this.#agents };
    const spender: Spender = { spec, used: this.#used, spent };
    const over = usedUp(spender, agent);
    if (over !== null) return { kind: 'over', over };
    const running = this.#attempts.filter(({ state }) => state === 'working');
    const own = running.filter(({ attempts }) => attempts[0]!.agent === agent).length;
    if (own >= (this.#limits.agents?.find(({ name }) => name === agent)?.atOnce ?? Infinity)) return { kind: 'wait' };
    return allot(spender, this.#attempts, agent, Math.max(1, this.#limits.agentsMax - running.length));
  }

  #count(agent: string, { durationMs, ...said }: work.AgentResult): void {
    const [cost, tokens] = [said.cost ?? 0, said.tokens ?? 0];
    if (cost + tokens === 0) return;
    this.#attempts.push({ state: 'landed', attempts: [{ agent, budget: null, cost, endedAt: performance.now(), durationMs }] });
    const before = this.#used[agent] ?? { cost: 0, tokens: 0 };
    this.#used = { ...this.#used, [agent]: { cost: before.cost + cost, tokens: before.tokens + tokens } };
  }
}
