/**
 * Halts by rule: what a host saw and what the halt record shows goes to the rules of governance; what they call for becomes an
 * order like any other, signed by the key of this repository, and is enforced like any other. Decides nothing itself.
 */
import { HALT_MODES } from '../../core/protocol/halt-levels.ts';
import { HaltWatchdog } from '../../core/governance/index.ts';
import type { Observed } from '../../core/ports/index.ts';
import { HaltRecordError, type HaltRegister, type Operator } from '../../runtime/embedded/index.ts';

/** The author of the orders with which a node keeps its state directory in step with its cluster. */
export const CLUSTER_NODE = 'the cluster node';

export interface AutomaticHaltsOptions {
  readonly register: HaltRegister;
  readonly operator: () => Operator;
  /** What is halted when a breach names nothing: `run/12`. */
  readonly scope: string;
  readonly now?: () => number;
}

export class AutomaticHalts {
  readonly #options: AutomaticHaltsOptions;
  readonly #watchdog = new HaltWatchdog();
  /** Orders up to this one were looked at, by whoever ran here before; what was written while nobody ran was not. */
  #seen: number;

  constructor(options: AutomaticHaltsOptions) {
    this.#options = options;
    this.#seen = options.register.judged;
  }

  /** For `HostOptions.observe`. Answers the id of the halt that it led to, if any. Never throws: what cannot be written halts by itself. */
  readonly observe = (seen: Observed): void => this.#judge(seen, this.#now());

  #now(): number {
    return (this.#options.now ?? Date.now)();
  }

  #judge(seen: Observed, at: number): void {
    const { register, operator, scope: own } = this.#options;
    const halt = this.#watchdog.see(seen, at);
    if (halt === null) return;
    const { level, rule, reason } = halt;
    const scope = halt.scope ?? (seen.kind === 'command' ? 'global' : own); // a stolen credential is everybody's matter
    try {
      const log = register.read();
      if (log.inForce(['global', scope]).some((present) => HALT_MODES[present.level].severity >= HALT_MODES[level].severity))
        return;
      const by = `rule ${rule} on ${own}`;
      const draft = {
        scope,
        kind: 'halt',
        level,
        names: null,
        share: 0,
        by,
        reason: reason.slice(0, 1000),
        at: this.#now(),
      } as const;
      const sign = operator().sign;
      // A scope that nobody can name must not keep a halt from being written: then everything here stops.
      if (!register.append(draft, sign).ok && scope !== own) register.append({ ...draft, scope: own }, sign);
    } catch (error) {
      if (!(error instanceof HaltRecordError)) throw error; // the lease runs out, and everything stops
    }
  }

  /** Looks at the orders that people wrote since the last time: their keys, where from, how many. */
  look(): void {
    try {
      const log = this.#options.register.read();
      if (log.epoch === this.#seen) return;
      for (const order of log.orders.filter(({ epoch }) => epoch > this.#seen)) {
        this.#seen = order.epoch;
        const { publicKey, home } = log.signerOf(order.epoch);
        const by = `operator ${publicKey.slice(0, 8)}`;
        const isAutomatic = order.by.startsWith('rule ') || order.by === CLUSTER_NODE;
        const machine = order.kind === 'stage' || isAutomatic || order.relayed !== undefined;
        if (!machine) this.#judge({ kind: 'command', by, name: `halt.${order.kind}`, from: order.from ?? null, home }, order.at);
      }
      this.#options.register.judgedTo(this.#seen);
    } catch (error) {
      if (!(error instanceof HaltRecordError)) throw error;
    }
  }
}
