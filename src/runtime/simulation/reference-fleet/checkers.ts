/**
 * Invariant checkers for the reference fleet, a sample application on which the simulation tests
 * the runtime. They treat the host as a black box, and report violations as they happen.
 * `watchActor` observes what passes between an actor and its host, and `watchPorts` what passes
 * between the host and its ports.
 *
 * The checkers rely on three parts of that application:
 * - A worker pool (the actor `crew`) runs each task as an `APPLY` activity, under a lease with a
 *   fencing token (`fence`).
 * - A finished task causes a payment (a `Pay` message). Tasks and payments can be marked `risky`,
 *   and the policy may deny those.
 * - Each host sends the next host a stream of numbered entries (`Step` messages). The receiver
 *   counts the entries that it has processed in its table `taken`, by sender.
 */
import { type Millis, HighChurnMap } from '../../../core/kernel/index.ts';
import type { Effects, Halt, HaltRecord, Actor, ActorInput } from '../../../core/ports/index.ts';
import type { SimPorts } from '../host.ts';
import type { SimStore } from '../store.ts';
import { APPLY, type ApplyPayload, type ApplyResult, type LeaseRecord } from './worker-pool.ts';
import { Pay, type Payment, type Progress, Step } from './contracts.ts';
import type { DiskWatch } from './disk-watch.ts';
import type { LedgerWatch } from './ledger-watch.ts';

/** The violation that each checker detects. */
export const CHECKERS = {
  acknowledged: 'an acknowledged write was lost',
  twice: 'a message with one idempotency key was applied more than once, or never',
  'stale-fence': 'an effect was applied with a stale fencing token',
  'durable-first': 'a message or effect left a host before the state it depends on was durable',
  gate: 'an effect or message that the policy denies was allowed',
  halt: 'a risky effect started after its host received a halt, or after all earlier leases had expired',
  order: 'a stream entry was processed out of order',
  converged: 'replicas differ at the end, or hold a write that its writer had replaced',
  linearizable: 'the history of a register is not linearizable',
  timer: 'a timer fired that this process had not set for that time',
  'late-result': 'an actor received the result of a different attempt',
  disk: 'a store returned uncommitted data or a partial commit',
  ledger: 'a ledger differs from its signed checkpoint, or omits an effect that started',
  liveness: 'work was still unfinished long after the faults ended',
} as const;
export type Checker = keyof typeof CHECKERS;

export type ReportViolation = (checker: Checker, detail: string) => void;

/** Called when an effect that is subject to the policy gate and halts takes place. */
export type EffectObserver = (what: string, input: { readonly risky: boolean }) => void;

/**
 * Wraps one incarnation of an actor in three checks:
 * - A timer fires only if it is set and due. `now` is the host's clock.
 * - An activity's result has the fencing token of the attempt for which it is delivered.
 * - Stream entries are processed in order.
 *
 * It also calls `onEffect` for each payment that the actor receives.
 */
export function watchActor(
  actor: Actor,
  now: () => Millis,
  onEffect: EffectObserver,
  report: ReportViolation,
): Actor {
  const timers = new HighChurnMap<string, Millis>();
  const taken = new Map<string, number>();
  let currentStreamEntry: Progress | null = null;
  // A host passes an actor the same `Effects` object each time, so the wrapper is cached.
  let lastEffects: Effects | null = null;
  let lastWrapper: Effects | null = null;
  const cachedWrapper = (out: Effects): Effects => {
    if (out !== lastEffects || lastWrapper === null) {
      lastWrapper = wrapEffects(out);
      lastEffects = out;
    }
    return lastWrapper;
  };
  const wrapEffects = (out: Effects): Effects => ({
    ...out,
    timer: (key, at) => {
      if (at === null) timers.delete(key);
      else timers.set(key, at);
      out.timer(key, at);
    },
    put: (table, key, value) => {
      if (table === 'taken') {
        const next = (taken.get(key) ?? 0) + 1;
        taken.set(key, next);
        if (value !== next || currentStreamEntry?.number !== next) {
          report(
            'order',
            `entry ${currentStreamEntry?.number} of host ${key} was processed as entry ${next}`,
          );
        }
      }
      out.put(table, key, value);
    },
  });
  return {
    name: actor.name,
    recordVersion: actor.recordVersion,
    contracts: actor.contracts,
    query: (question) => actor.query(question),
    load: (records, at, out) => {
      const all = [...records];
      for (const { table, key, value } of all) {
        if (table === 'taken') taken.set(key, value as number);
      }
      actor.load(all, at, cachedWrapper(out));
    },
    handle: (input: ActorInput, context, out) => {
      if (input.kind === 'timer') {
        const at = timers.get(input.key);
        if (at === undefined || at > now()) {
          report('timer', `${actor.name} ${input.key} at ${now()}, armed for ${at ?? 'never'}`);
        }
        timers.delete(input.key);
      } else if (input.kind === 'activity' && input.outcome.status === 'done') {
        const { fence } = input.outcome.value as ApplyResult;
        if (fence !== input.fence) {
          report('late-result', `${input.key}: fence ${fence} answered as ${input.fence}`);
        }
      }
      if (input.kind === 'message' && input.envelope.type === Pay.type) {
        const payment = input.envelope.data as Payment;
        onEffect(`the payment of ${payment.task} was accepted`, payment);
      }
      currentStreamEntry =
        input.kind === 'message' && input.envelope.type === Step.type
          ? (input.envelope.data as Progress)
          : null;
      actor.handle(input, context, cachedWrapper(out));
    },
  };
}

/** The checkers' state for one host, which survives its restarts. */
export interface HostWatch {
  /**
   * Checks the records of a reopened store against the commits that were issued and acknowledged.
   */
  readonly disk: DiskWatch;
  /** Null unless this run verifies ledgers. */
  readonly ledger: LedgerWatch | null;
  /** The latest halt order that the host has received, by scope. */
  readonly halts: Map<string, HaltRecord>;
}

/**
 * Wraps a host's ports in checks of durability, and records the halts and activity starts that pass
 * through them.
 */
export function watchPorts(
  ports: SimPorts,
  store: SimStore,
  { disk, ledger, halts }: HostWatch,
  onEffect: EffectObserver,
  report: ReportViolation,
): SimPorts {
  return {
    ...ports,
    store: {
      ...ports.store,
      open: (done) =>
        ports.store.open((error, opened) => {
          const problem = opened === null ? null : disk.opened(opened.records);
          if (problem !== null) report('disk', problem);
          done(error, opened);
        }),
      commit: (commit, done) => {
        disk.issued(commit);
        ports.store.commit(commit, (error, sequence) => {
          if (error === null) disk.acknowledged(sequence);
          done(error, sequence);
        });
      },
    },
    ...(ports.halt === undefined ? {} : { halt: watchHalt(ports.halt, halts) }),
    bus: {
      ...ports.bus,
      send: (envelope) => {
        // `dependsOn` is the commit that must be durable before the message leaves. Only messages
        // created in this incarnation are checked: older ones were read from disk, so they are
        // durable. Digits 12 to 19 of a message's id are its incarnation.
        const early = envelope.dependsOn > store.durable;
        if (early && Number.parseInt(envelope.id.slice(12, 20), 16) === store.incarnation) {
          report(
            'durable-first',
            `${envelope.type} needs commit ${envelope.dependsOn}, ${store.durable} is on disk`,
          );
        }
        ports.bus.send(envelope);
      },
    },
    activities: {
      ...ports.activities,
      start: (request, done) => {
        if (request.name === APPLY) {
          const { task, fence } = request.payload as ApplyPayload;
          ledger?.began(task, fence);
          // The task's lease must be on disk before its activity starts.
          const lease = store.record('crew', 'lease', task);
          const storedFence = lease === null ? 0 : (JSON.parse(lease) as LeaseRecord).fence;
          if (storedFence < fence) {
            report(
              'durable-first',
              `${task} began under fence ${fence}, on disk is ${storedFence}`,
            );
          }
          onEffect(`${task} began`, request.payload as ApplyPayload);
        }
        ports.activities.start(request, done);
      },
    },
  };
}

function watchHalt(halt: Halt, received: Map<string, HaltRecord>): Halt {
  const remember = (record: HaltRecord): void => {
    if ((received.get(record.scope)?.epoch ?? 0) < record.epoch) received.set(record.scope, record);
  };
  return {
    ...halt,
    read: (done) =>
      halt.read((error, records) => {
        for (const record of records) remember(record);
        done(error, records);
      }),
    onRecord: (listener) =>
      halt.onRecord((record) => {
        remember(record);
        listener(record);
      }),
  };
}
