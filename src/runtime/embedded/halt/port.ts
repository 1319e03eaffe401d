/**
 * The halt port of one host over the record of its repository. Its own look at the record is question and answer at once, and so its
 * permission lease: looked right before each effect, and ten times a second so that what is in flight is ended too. Who cannot read
 * the record may go on for the life of the last lease and no longer. No second process issues leases here, so none can be late
 * ([decision 036]); where the record follows another machine's, a look is worth what was last heard from there ([decision 037]).
 */
import type { Clock, Halt, HaltRecord } from '../../../core/ports/index.ts';
import { haltId, type HaltLog, type HaltOrder, LeaseKeeper } from '../../../core/protocol/index.ts';
import { HALT_POLL_MS, pollHaltRecord } from './poll.ts';
import type { HaltRegister } from './register.ts';

const LOOK_COUNTS_MS = 1; // a turn of 64 messages looks once; a halt is that much later for it
const LOOK_MS = 100;

export interface HaltPortOptions {
  readonly register: HaltRegister;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Orders of a host are signed outside; appending through the port is for tests of the port. */
  readonly append?: (record: HaltRecord) => HaltOrder;
}

/** Looks until `register` is closed. */
export function haltPort({ register, clock, append }: HaltPortOptions): Halt {
  const listeners: ((record: HaltRecord) => void)[] = [];
  let told = 0;
  const keeper = new LeaseKeeper();
  let lookedAt = -Infinity;
  /** What the last look found; null if it failed, or if the record has changed since. */
  let current: HaltLog | null = null;

  /** Tells of what is new. */
  const look = (): void => {
    const now = clock.monotonic();
    if (now - lookedAt < LOOK_COUNTS_MS) return;
    current = null;
    const log = register.read();
    keeper.answered(keeper.question(now - register.heardAgo), log);
    for (const order of log.orders.slice(told)) {
      told += 1;
      for (const listen of listeners) listen(recordOf(order, log));
    }
    lookedAt = now;
    current = log;
  };
  const tryLook = (): void => {
    try {
      look();
    } catch {
      // the lease before goes on until it is over: longer is not permitted to who cannot see the record
    }
  };
  let polledAt = -Infinity;
  const stopPolling = pollHaltRecord(register.path, {
    register: () => register,
    polled(hasNews, at) {
      if (hasNews) current = null;
      if (at - polledAt < LOOK_MS - HALT_POLL_MS / 2) return;
      polledAt = at;
      if (!register.isOpen) stopPolling();
      else if (current === null) tryLook();
      else keeper.answered(keeper.question(clock.monotonic()), current);
    },
  });

  return {
    read(done) {
      let error: Error | null = null;
      let records: HaltRecord[] = [];
      try {
        const log = register.read();
        told = log.orders.length;
        records = log.orders.map((order) => recordOf(order, log));
      } catch (cause) {
        error = cause as Error;
      }
      setImmediate(() => done(error, records));
    },
    append(record, done) {
      let error: Error | null = null;
      try {
        if (append === undefined) throw new Error('this host cannot sign halt orders: use skein halt');
        append(record);
        lookedAt = -Infinity;
        look();
      } catch (cause) {
        error = cause as Error;
      }
      setImmediate(done, error);
    },
    onRecord: (listener) => void listeners.push(listener),
    lease() {
      tryLook();
      return keeper.lease;
    },
  };
}

/** A half confirmed resume and a stage end nothing; they are told for their epoch. */
function recordOf({ epoch, scope, kind, level, names, by, reason, at }: HaltOrder, log: HaltLog): HaltRecord {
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
