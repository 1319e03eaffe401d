/**
 * What the agents of one run may use and have used, while they are at it: tokens by what they report line by line, memory, processes
 * and files by the warden's accounts. Money is known when an attempt ends, so that the room counts it. Holds sums of this sitting
 * on top of those before; starts and ends nothing.
 */
import type { work } from '../../../../core/contracts/index.ts';
import type { Account } from '../../../../runtime/embedded/exec.ts';
import type { Usage } from './usage.ts';

/** One attempt under the meter. */
export interface Metered {
  readonly accounts: readonly Account[];
  /** What is left of the agent's own time in this sitting; null = it has as long as the run. */
  readonly time: { readonly leftMs: number; readonly over: work.Over } | null;
  /** With every report: the limit that is passed now, or null. */
  at(usage: Pick<Usage, 'cost' | 'tokens'>): work.Over | null;
  end(): void;
}

export class Meter {
  readonly #run: string;
  readonly #limits: work.Limits;
  readonly #tokens: Map<string, number>;
  readonly #began = performance.now();
  #sum: number;
  #running = 0;
  #places = Infinity;

  constructor(run: string, limits: work.Limits, before: Readonly<Record<string, work.Used>>) {
    this.#run = run;
    this.#limits = limits;
    this.#tokens = new Map(Object.entries(before).map(([agent, { tokens }]) => [agent, tokens]));
    this.#sum = [...this.#tokens.values()].reduce((all, tokens) => all + tokens, 0);
  }

  /** Agents at once that the run's account has room for. */
  get places(): number {
    return this.#places;
  }

  /** One had to give way to the others: from now on there is one less at a time. */
  gaveWay(): void {
    this.#places = Math.max(1, Math.min(this.#places, this.#running) - 1);
  }

  /** Of everything that the run starts. */
  get account(): Account {
    return { scope: 'run', who: this.#run, allowance: this.#limits.all ?? {} };
  }

  /** `budget`: micro-units reserved for it; null = no cap. */
  begin(task: string, agent: string, budget: number | null = null): Metered {
    const each = this.#limits.each ?? {};
    const isShare = budget !== null && budget < (each.cost ?? Infinity);
    const { wallTime: max, ...all }: Partial<work.AgentAllowance> = this.#limits.agents?.find(({ name }) => name === agent) ?? {};
    const left = (max ?? 0) - (performance.now() - this.#began);
    let last = 0;
    this.#running += 1;
    return {
      accounts: [
        { scope: 'attempt', who: task, allowance: each },
        { scope: 'agent', who: agent, allowance: all },
      ],
      time:
        max === undefined
          ? null
          : { leftMs: Math.max(1, left), over: { scope: 'agent', who: agent, what: 'wallTime', used: max, max } },
      at: ({ cost, tokens }) => {
        const more = Math.max(0, (tokens ?? 0) - last);
        last += more;
        this.#sum += more;
        const used = (this.#tokens.get(agent) ?? 0) + more;
        this.#tokens.set(agent, used);
        return (
          withShare(over('attempt', task, 'cost', cost ?? 0, budget ?? each.cost), isShare) ??
          over('attempt', task, 'tokens', last, each.tokens) ??
          over('agent', agent, 'tokens', used, all.tokens) ??
          over('run', this.#run, 'tokens', this.#sum, this.#limits.all?.tokens)
        );
      },
      end: () => {
        this.#running -= 1;
      },
    };
  }
}

function withShare(found: work.Over | null, share: boolean): work.Over | null {
  return found === null || !share ? found : { ...found, share };
}

function over(
  scope: work.Over['scope'],
  who: string,
  what: keyof work.Allowance,
  used: number,
  max: number | undefined,
): work.Over | null {
  return max !== undefined && used > max ? { scope, who, what, used, max } : null;
}
