/**
 * Implements a host's `Halt` port on the halt record (`register`), the shared file of halt orders.
 * Despite its name, the type `HaltRecord` is not that file but a single order, in the form that the
 * port reports.
 *
 * A host starts effects only while it has a lease, a short-lived permission that each successful
 * read of the file renews. The file is read before each effect, and polled so that running work is
 * stopped too. If reads fail, the host continues only until its last lease expires.
 *
 * The host grants itself these leases, so none can be delayed on its way from another process
 * (design decision 036). If this machine follows the halts of another, a read is only as fresh as
 * the last lease from that machine (design decision 037).
 */
import type { Clock, Halt, HaltRecord } from '../../../core/ports/index.ts';
import { haltId, type HaltLog, type HaltOrder, LeaseKeeper } from '../../../core/protocol/index.ts';
import { HALT_POLL_MS, pollHaltRecord } from './poll.ts';
import type { HaltRegister } from './register.ts';

// A read is reused for this long, so that a batch of messages needs only one.
const READ_REUSE_MS = 1;
const READ_INTERVAL_MS = 100;

export interface HaltPortOptions {
  readonly register: HaltRegister;
  readonly clock: Pick<Clock, 'monotonic'>;
  /**
   * Signs and appends an order. Only tests of the port set it; in production, orders are signed
   * outside the host.
   */
  readonly append?: (record: HaltRecord) => HaltOrder;
}

/** Creates the port. It polls until `register` is closed. */
export function haltPort({ register, clock, append }: HaltPortOptions): Halt {
  const listeners: ((record: HaltRecord) => void)[] = [];
  let notifiedCount = 0;
  const keeper = new LeaseKeeper();
  let readAt = -Infinity;
  /** The result of the last read. Null if it failed, or if the record has changed since. */
  let current: HaltLog | null = null;

  /**
   * Reads the record, renews the lease and notifies the listeners of new orders.
   *
   * `LeaseKeeper` counts a lease from the start of a request, so the read is reported to it as a
   * request with an immediate reply. If this machine follows another, the request is backdated by
   * `heardAgo`, the age of the last lease from that machine.
   */
  const readRecord = (): void => {
    const now = clock.monotonic();
    if (now - readAt < READ_REUSE_MS) return;
    current = null;
    const log = register.read();
    keeper.onReply(keeper.startRequest(now - register.heardAgo), log);
    for (const order of log.orders.slice(notifiedCount)) {
      notifiedCount += 1;
      for (const listener of listeners) listener(toHaltRecord(order, log));
    }
    readAt = now;
    current = log;
  };
  const tryReadRecord = (): void => {
    try {
      readRecord();
    } catch {
      // The previous lease stays valid until it expires, and is not renewed.
    }
  };
  let polledAt = -Infinity;
  const stopPolling = pollHaltRecord(register.path, {
    register: () => register,
    /**
     * `hasNews` is false only if the record was readable and unchanged. The lease is then renewed
     * without reading the orders again.
     */
    polled(hasNews, at) {
      if (hasNews) current = null;
      if (at - polledAt < READ_INTERVAL_MS - HALT_POLL_MS / 2) return;
      polledAt = at;
      if (!register.isOpen) stopPolling();
      else if (current === null) tryReadRecord();
      else keeper.onReply(keeper.startRequest(clock.monotonic()), current);
    },
  });

  return {
    read(done) {
      let error: Error | null = null;
      let records: HaltRecord[] = [];
      try {
        const log = register.read();
        notifiedCount = log.orders.length;
        records = log.orders.map((order) => toHaltRecord(order, log));
      } catch (cause) {
        error = cause as Error;
      }
      setImmediate(() => done(error, records));
    },
    append(record, done) {
      let error: Error | null = null;
      try {
        if (append === undefined) {
          throw new Error('this host cannot sign halt orders: use skein halt');
        }
        append(record);
        readAt = -Infinity;
        readRecord();
      } catch (cause) {
        error = cause as Error;
      }
      setImmediate(done, error);
    },
    onRecord: (listener) => void listeners.push(listener),
    lease() {
      tryReadRecord();
      return keeper.lease;
    },
  };
}

/**
 * Converts an order to the port's form. `names` is the epoch of the halt that the order refers to.
 * - A halt has its level as the state.
 * - Any other order has the state `RUNNING`. That alone lifts nothing: only the order that
 *   completes a resume has `ends`.
 * - If the halt was copied from a cluster, `clusterEpoch` is its epoch there.
 */
function toHaltRecord(
  { epoch, scope, kind, level, names, by, reason, at }: HaltOrder,
  log: HaltLog,
): HaltRecord {
  const halt = kind === 'halt' ? epoch : names;
  const clusterEpoch = halt === null ? null : log.clusterEpochOf(halt);
  const common = { scope, epoch, by, at, ...(clusterEpoch === null ? {} : { clusterEpoch }) };
  if (kind === 'halt') return { ...common, state: level!, reason };
  const ends = names !== null && log.endedBy(names) === epoch ? { ends: names } : {};
  return {
    ...common,
    state: 'RUNNING',
    ...ends,
    reason: names === null ? reason : `${haltId(clusterEpoch ?? names)}: ${reason}`,
  };
}
