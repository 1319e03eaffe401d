/**
 * Measures the time to halt and the time to recover for a post-mortem. Several hosts record the
 * same halt order, so each halt is followed through all their ledgers.
 *
 * The result for one halt is a `HaltAccount`. A `Citation` refers to one ledger entry, and
 * `plusOne` adds an entry to a count.
 */
import type { HaltRecord } from '../../../core/ports/index.ts';
import type { LedgerEvent } from './events.ts';
import { plusOne } from './tally.ts';
import type { Citation, Counted, EventKind, HaltAccount } from './types.ts';

const PROBLEMS: ReadonlySet<EventKind> = new Set(['failure', 'denial', 'dead-letter']);

interface Tracked {
  account: HaltAccount;
  /** The hosts that applied the halt, by ledger name, and the current state of each. */
  readonly hosts: Map<string, 'halted' | 'lifted' | 'restarted'>;
}

export class HaltTracker {
  /**
   * The halts by epoch. Each node gives a cluster's halt a different local epoch, so such a halt is
   * keyed by the cluster's epoch, negated to keep it apart from local ones.
   */
  readonly #halts = new Map<number, Tracked>();
  /** The failures, denials and dead letters since the previous halt. */
  #problems: Counted | null = null;

  /** The halts that were ordered at or after `since`, or were not over by then. */
  accounts(since: number): readonly HaltAccount[] {
    const all = Array.from(this.#halts.values(), ({ account }) => account);
    return all.filter(({ lifted, recovered }) => ((lifted ?? recovered)?.at ?? Infinity) >= since);
  }

  /**
   * Adds an event, in order of time. Work that a halted host completes counts as `during` the halt.
   * The first work that it completes after the halt has ended is the recovery.
   */
  add({ kind, halt }: LedgerEvent, citation: Citation, isInPeriod: boolean): void {
    if (halt !== undefined) {
      return kind === 'halt' ? this.#onApplied(halt, citation) : this.#onLifted(halt, citation);
    }
    if (PROBLEMS.has(kind) && isInPeriod) this.#problems = plusOne(this.#problems, citation);
    if (kind !== 'completed' && kind !== 'restart') return;
    for (const tracked of this.#halts.values()) {
      const { account, hosts } = tracked;
      const state = hosts.get(citation.ledger);
      if (state === undefined || account.recovered !== null) continue;
      // A host that is down when a halt is lifted never records the lifting. If the halt had
      // stopped all of the host's work, any work after a restart shows that the halt has ended.
      if (kind === 'restart') {
        hosts.set(
          citation.ledger,
          state === 'halted' && stopsWholeHost(account, citation.ledger) ? 'restarted' : state,
        );
      } else if (state === 'halted') {
        tracked.account = { ...account, during: plusOne(account.during, citation) };
      } else {
        tracked.account = {
          ...account,
          recovered: citation,
          timeToRecoverMs: Math.max(0, citation.at - account.orderedAt),
        };
      }
    }
  }

  /**
   * Records that a host applied a halt. Each further host overwrites `applied`, so the time to halt
   * is that of the slowest host.
   */
  #onApplied(
    { epoch, clusterEpoch, scope, state: level, by, reason, at: orderedAt }: HaltRecord,
    applied: Citation,
  ): void {
    const key = clusterEpoch === undefined ? epoch : -clusterEpoch;
    const known = this.#halts.get(key);
    if (known?.hosts.has(applied.ledger) === true) return;
    const initialFields = {
      before: this.#problems,
      during: null,
      lifted: null,
      recovered: null,
      timeToRecoverMs: null,
    };
    const account = {
      ...(known?.account ?? {
        id: `halt/${Math.abs(key)}`,
        scope,
        level,
        by,
        reason,
        orderedAt,
        ...initialFields,
      }),
      applied,
      timeToHaltMs: Math.max(0, applied.at - orderedAt),
    };
    this.#halts.set(key, { account, hosts: new Map(known?.hosts).set(applied.ledger, 'halted') });
    if (known === undefined) this.#problems = null;
  }

  /** Records that a host saw the lifting of the halt whose epoch is `ends`. */
  #onLifted({ ends, clusterEpoch, by, at }: HaltRecord, citation: Citation): void {
    const tracked =
      ends === undefined
        ? undefined
        : (this.#halts.get(-(clusterEpoch ?? 0)) ?? this.#halts.get(ends));
    if (tracked === undefined) return;
    const { account, hosts } = tracked;
    hosts.set(citation.ledger, 'lifted');
    tracked.account = {
      ...account,
      lifted: account.lifted ?? { ...citation, by, afterMs: Math.max(0, at - account.orderedAt) },
    };
  }
}

function stopsWholeHost({ scope, level }: HaltAccount, ledger: string): boolean {
  return level === 'HALTED' && (scope === 'global' || scope === ledger);
}
