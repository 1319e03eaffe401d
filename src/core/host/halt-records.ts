/**
 * One host's copy of the shared log of halts. It is a grow-only set, which merges to the same state
 * in any order. There are two kinds of record: a halt, and a resume. A resume has the state
 * `RUNNING`, and its `ends` is the epoch of the halt that it ends.
 *
 * To start effects, a host also needs a *permission lease*, which is valid for a short time and
 * names the newest epoch. Effects are refused until the log has been read, after the lease has
 * expired, and while the lease names an epoch that is missing here.
 */
import { assert, type MonotonicMillis } from '../kernel/index.ts';
import { HALT_MODES, haltId, type Refusal, type WorkPhase } from '../protocol/index.ts';
import type { HaltRecord, HaltState, PermissionLease } from '../ports/index.ts';

const HALTS_MAX = 100_000; // three for each of 30,000 agents

interface Scope {
  readonly halts: Map<number, HaltRecord>;
  /** The epochs of the halts that have ended, including halts that have not arrived yet. */
  readonly ended: Set<number>;
  /** The most severe halt in force. */
  worst: HaltRecord | null;
}

export class HaltRecords {
  readonly #byScope = new Map<string, Scope>();
  #hasReadLog = false;
  #epoch = 0;
  /** The highest epoch that has arrived, even if earlier epochs are missing. */
  #highest = 0;
  #count = 0;

  /** Every record up to this epoch is known. */
  get epoch(): number {
    return this.#epoch;
  }

  /** Call when the whole log has been read. From then on, a scope without a halt is RUNNING. */
  complete(): void {
    this.#hasReadLog = true;
    this.#epoch = this.#highest;
  }

  /** Returns whether the record was new. */
  merge(record: HaltRecord): boolean {
    // After a gap, `epoch` does not advance until the log is read again, because the missing record
    // may halt another scope.
    if (record.epoch === this.#epoch + 1) this.#epoch = record.epoch;
    this.#highest = Math.max(this.#highest, record.epoch);

    let scope = this.#byScope.get(record.scope);
    if (scope === undefined) {
      this.#byScope.set(
        record.scope,
        (scope = { halts: new Map(), ended: new Set(), worst: null }),
      );
    }
    if (record.state === 'RUNNING') {
      if (
        record.ends === undefined ||
        record.ends >= record.epoch ||
        scope.ended.has(record.ends)
      ) {
        return false;
      }
      scope.ended.add(record.ends);
    } else {
      const known = scope.halts.get(record.epoch);
      if (known !== undefined && !replaces(known, record)) return false;
      if (known === undefined) this.#count += 1;
      assert(this.#count <= HALTS_MAX, `the halt record has more than ${HALTS_MAX} halts`);
      scope.halts.set(record.epoch, record);
    }

    scope.worst = mostSevereHalt(scope);
    return true;
  }

  /** The most severe state of these scopes, and the record that causes it. */
  state(scopes: readonly string[]): {
    readonly state: HaltState;
    readonly record: HaltRecord | null;
  } {
    if (!this.#hasReadLog) return { state: 'HALTED', record: null };
    let worst: HaltRecord | null = null;
    for (const scope of scopes) {
      const record = this.#byScope.get(scope)?.worst ?? null;
      if (record !== null && (worst === null || severity(record) > severity(worst))) worst = record;
    }
    return { state: worst?.state ?? 'RUNNING', record: worst };
  }

  /**
   * Why an effect in these scopes may not start now, or null. A program may pass a refusal on to
   * its users, so the text has neither the halt's author nor its reason.
   */
  refusal(
    scopes: readonly string[],
    phase: WorkPhase,
    lease: PermissionLease | null,
    monotonic: MonotonicMillis,
  ): Refusal | null {
    const { state, record } = this.state(scopes);
    if (record === null && state !== 'RUNNING') {
      return halted('the host has not read the halt record yet: try again shortly');
    }
    if (record !== null && state !== 'RUNNING' && !HALT_MODES[state].allows.includes(phase)) {
      return halted(`${record.scope} is ${state} (${haltId(record.clusterEpoch ?? record.epoch)})`);
    }

    if (lease === null) {
      return halted(
        'this host has no permission lease: waiting for one from the machine with the halt record',
      );
    }
    if (lease.until <= monotonic) {
      return halted(
        `the permission lease of this host expired ${monotonic - lease.until} ms ago: waiting for a new one`,
      );
    }
    if (lease.epoch > this.#epoch) {
      return halted(
        `this host has read the halt record up to epoch ${this.#epoch}, but its lease is for epoch ${lease.epoch}: reloading the record`,
      );
    }
    return null;
  }
}

function severity({ state }: HaltRecord): number {
  return state === 'RUNNING' ? 0 : HALT_MODES[state].severity;
}

/**
 * The most severe halt in force, and the oldest among equals. A resume cannot end a halt of a
 * permanent level, which is one whose `liftedBy` is null.
 */
function mostSevereHalt({ halts, ended }: Scope): HaltRecord | null {
  let worst: HaltRecord | null = null;
  for (const halt of halts.values()) {
    const isLifted =
      ended.has(halt.epoch) &&
      (halt.state === 'RUNNING' || HALT_MODES[halt.state].liftedBy !== null);
    if (isLifted) continue;
    const severer = worst === null ? 1 : severity(halt) - severity(worst);
    if (worst === null || severer > 0 || (severer === 0 && halt.epoch < worst.epoch)) worst = halt;
  }
  return worst;
}

/**
 * Whether `record` replaces `known`, which has the same scope and epoch. The more severe record
 * wins, and then the one whose text sorts last, so that every host keeps the same record.
 */
function replaces(known: HaltRecord, record: HaltRecord): boolean {
  if (known.state !== record.state) return severity(record) > severity(known);
  const before = `${known.by}\0${known.reason}\0${known.at}`;
  const after = `${record.by}\0${record.reason}\0${record.at}`;
  return after > before;
}

function halted(detail: string): Refusal {
  return { reason: 'halted', detail };
}
