/**
 * Halts that a rule triggers without an operator. `HaltWatchdog` has the rules. This module gives
 * it the events that a host observes, such as a violated limit, and the orders that operators
 * write.
 *
 * If a rule fires, the halt is signed with the state directory's key and appended to the halt
 * record (`register`), the log of signed halt orders. It is then enforced like a manual halt.
 */
import { HALT_MODES } from '../../core/protocol/halts/halt-levels.ts';
import { HaltWatchdog } from '../../core/governance/index.ts';
import type { Observed } from '../../core/ports/index.ts';
import type { HaltRegister, Operator } from '../../runtime/embedded/index.ts';
import { HaltRecordError } from '../../runtime/embedded/halt/register.ts';

/**
 * A cluster node copies the cluster's halts into its state directory. Those orders have this author
 * name.
 */
export const CLUSTER_NODE = 'the cluster node';

export interface AutomaticHaltsOptions {
  readonly register: HaltRegister;
  readonly operator: () => Operator;
  /** The scope to halt if the violated rule names none, such as `run/12`. */
  readonly scope: string;
  readonly now?: () => number;
}

export class AutomaticHalts {
  readonly #options: AutomaticHaltsOptions;
  readonly #watchdog = new HaltWatchdog();
  /**
   * The epoch of the last order that `checkNewOrders` has checked. The halt record stores it as
   * `judged`, so that orders written while no host ran are checked later.
   */
  #lastCheckedEpoch: number;

  constructor(options: AutomaticHaltsOptions) {
    this.#options = options;
    this.#lastCheckedEpoch = options.register.judged;
  }

  /**
   * The callback through which the host reports events. Errors of the halt record are not thrown,
   * because they stop the host anyway.
   */
  readonly observe = (observation: Observed): void => this.#applyRules(observation, this.#now());

  #now(): number {
    return (this.#options.now ?? Date.now)();
  }

  #applyRules(observation: Observed, at: number): void {
    const { register, operator, scope: ownScope } = this.#options;
    const halt = this.#watchdog.observe(observation, at);
    if (halt === null) return;
    const { level, rule, reason } = halt;
    // A suspicious command may mean a stolen key, which affects everything.
    const scope = halt.scope ?? (observation.kind === 'command' ? 'global' : ownScope);
    try {
      const log = register.read();
      // Do nothing if a halt that is at least as severe already covers the scope.
      if (
        log
          .inForce(['global', scope])
          .some((present) => HALT_MODES[present.level].severity >= HALT_MODES[level].severity)
      ) {
        return;
      }
      const by = `rule ${rule} on ${ownScope}`;
      // `names` and `share` are used only by the orders that resume a halt.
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
      // If the record rejects the scope, halt this host's own scope so that the halt is not lost.
      if (!register.append(draft, sign).ok && scope !== ownScope) {
        register.append({ ...draft, scope: ownScope }, sign);
      }
    } catch (error) {
      // Ignore an unusable halt record. A host must keep reading the record to be allowed to work,
      // so all work stops anyway.
      if (!(error instanceof HaltRecordError)) throw error;
    }
  }

  /**
   * Checks the orders that operators have written since the last call for a suspicious key, origin
   * or rate.
   */
  checkNewOrders(): void {
    try {
      const log = this.#options.register.read();
      if (log.epoch === this.#lastCheckedEpoch) return;
      for (const order of log.orders.filter(({ epoch }) => epoch > this.#lastCheckedEpoch)) {
        this.#lastCheckedEpoch = order.epoch;
        // `home` is the machine on which the key was first used, and `order.from` is the one on
        // which this order was signed.
        const { publicKey, home } = log.signerOf(order.epoch);
        const by = `operator ${publicKey.slice(0, 8)}`;
        const isAutomatic = order.by.startsWith('rule ') || order.by === CLUSTER_NODE;
        // Only a person's orders are checked. A `stage` order advances a gradual resume, and a
        // `relayed` order was copied from another machine.
        const isMachineWritten =
          order.kind === 'stage' || isAutomatic || order.relayed !== undefined;
        if (!isMachineWritten) {
          this.#applyRules(
            { kind: 'command', by, name: `halt.${order.kind}`, from: order.from ?? null, home },
            order.at,
          );
        }
      }
      this.#options.register.judgedTo(this.#lastCheckedEpoch);
    } catch (error) {
      if (!(error instanceof HaltRecordError)) throw error;
    }
  }
}
