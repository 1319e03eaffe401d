/**
 * Bugs put on purpose into hosts, actors, disks or the world of the small fleet, each with the
 * checker that has to notice.
 */
import type {
  Context,
  Decision,
  Effects,
  Gate,
  Halt,
  LedgerEntry,
  ActivityOutcome,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../../src/core/ports/index.ts';
import type { Millis } from '../../../../src/core/kernel/index.ts';
import {
  SimDisk,
  referenceFleet,
  type SimPorts,
  type Simulation,
} from '../../../../src/runtime/simulation/index.ts';

export interface PlantedBug {
  readonly bug: string;
  /** A seed that showed it when this was written: looked at first. */
  readonly near: number;
  /** Only seeds that run the real codec, crypto and log look at it. */
  readonly codec?: true;
  /** Made anew for each run: some keep what they saw. */
  plant(): referenceFleet.FleetBugInjection;
  readonly caughtBy: referenceFleet.Checker;
}

type Handle = (input: ActorInput, context: Context, out: Effects) => void;

export function changed(
  actor: Actor,
  parts: { load?: Actor['load']; handle?(next: Handle): Handle },
): Actor {
  const next: Handle = (input, context, out) => actor.handle(input, context, out);
  return {
    name: actor.name,
    recordVersion: actor.recordVersion,
    contracts: actor.contracts,
    query: (question) => actor.query(question),
    load: parts.load ?? ((records, now, out) => actor.load(records, now, out)),
    handle: parts.handle?.(next) ?? next,
  };
}

/** Says durable as soon as it was asked. */
function acknowledgesEarly(ports: SimPorts, simulation: Simulation): SimPorts {
  return {
    ...ports,
    store: {
      ...ports.store,
      commit: (commit, done) => {
        ports.store.commit(commit, () => {});
        simulation.timeline.after(0, () => done(null, commit.sequence));
      },
    },
  };
}

function forgetsDedupe(ports: SimPorts): SimPorts {
  return {
    ...ports,
    store: {
      ...ports.store,
      readRecords: (queries, done) =>
        ports.store.readRecords(queries, (error, answers) =>
          done(
            error,
            answers.map(() => []),
          ),
        ),
    },
  };
}

/**
 * What was started last under a key is given whatever result comes first, and nothing is ever
 * ended.
 */
function takesLateResults(ports: SimPorts): SimPorts {
  const newest = new Map<string, (outcome: ActivityOutcome) => void>();
  return {
    ...ports,
    activities: {
      cancel: () => {},
      start: (request, done) => {
        newest.set(request.key, done);
        ports.activities.start({ ...request, deadline: null }, (outcome) =>
          newest.get(request.key)!(outcome),
        );
      },
    },
  };
}

/** Arms again what its earlier incarnations had armed and not seen fire. */
function oldTimers(): referenceFleet.FleetBugInjection {
  const armed = new Map<string, Map<string, Millis>>();
  return {
    around: (actor, host) => {
      const name = `${host}/${actor.name}`;
      const before = new Map(armed.get(name));
      const present = new Map<string, Millis>();
      armed.set(name, present);
      const noting = (out: Effects): Effects => ({
        ...out,
        timer: (key, at) => {
          if (at === null) present.delete(key);
          else present.set(key, at);
          out.timer(key, at);
        },
      });
      return changed(actor, {
        load: (records, now, out) => {
          actor.load(records, now, noting(out));
          for (const [key, at] of before) if (!present.has(key)) out.timer(key, Math.max(at, now));
        },
        handle: (next) => (input, context, out) => {
          if (input.kind === 'timer') present.delete(input.key);
          next(input, context, noting(out));
        },
      });
    },
  };
}

/** A board whose newest write is the one that the clock of its host says is the latest. */
class WallClockBoard implements Actor {
  readonly name = 'board';
  readonly recordVersion = 1;
  readonly contracts;
  readonly #board: referenceFleet.Board;

  constructor(board: referenceFleet.Board) {
    this.#board = board;
    this.contracts = board.contracts;
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    this.#board.load(records, now, out);
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    if (input.kind !== 'message' || input.envelope.type !== referenceFleet.SetCell.type) {
      return this.#board.handle(input, context, out);
    }
    const { key, value, caller } = input.envelope.data as referenceFleet.CellWrite;
    const cell: referenceFleet.Cell = {
      key,
      value,
      round: context.now,
      by: Number.parseInt(context.host, 16),
    };
    // Told as another board would tell it, it wins or loses by its time alone.
    const told = { ...input.envelope, type: referenceFleet.Cells.type, data: { cells: [cell] } };
    this.#board.handle({ kind: 'message', envelope: told }, context, out);
    out.send({
      contract: referenceFleet.CellSet,
      data: cell,
      audience: caller,
      subject: key,
      ttl: 5000,
    });
  }

  query(): readonly referenceFleet.Cell[] {
    return this.#board.query();
  }
}

/** Every entry is the next one. */
function takesAnyEntry(actor: referenceFleet.Counters): Actor {
  return changed(actor, {
    handle: (next) => (input, context, out) => {
      if (input.kind !== 'message' || input.envelope.type !== referenceFleet.Step.type) {
        return next(input, context, out);
      }
      const { from } = input.envelope.data as referenceFleet.Progress;
      const data: referenceFleet.Progress = {
        from,
        number: (actor.query().taken.get(from) ?? 0) + 1,
      };
      next({ kind: 'message', envelope: { ...input.envelope, data } }, context, out);
    },
  });
}

function allowed(gate: Gate): Decision {
  return { verdict: 'allow', id: 'waved', policy: gate.policy, reason: 'waved' };
}

/**
 * A dead letter that is handed in again is asked about neither where it is sent nor where it
 * arrives.
 */
function wavesRetriesThrough(): (gate: Gate) => Gate {
  const waved = new Set<string>();
  return (gate) => ({
    policy: gate.policy,
    decide: (action) => {
      if (action.kind === 'effect' || (!action.retried && !waved.has(action.id))) {
        return gate.decide(action);
      }
      waved.add(action.id);
      return allowed(gate);
    },
  });
}

const FOR_EVER: Halt['lease'] = () => ({ until: Number.MAX_SAFE_INTEGER, epoch: 0 });

function haltsBy(ports: SimPorts, change: (halt: Halt) => Halt): SimPorts {
  return ports.halt === undefined ? ports : { ...ports, halt: change(ports.halt) };
}

/** A disk that serves what a crash left of a commit. */
class TornDisk extends SimDisk {
  override check(): boolean {
    if (this.torn !== null) this.apply(this.torn.commit, this.torn.incarnation);
    this.torn = null;
    return super.check();
  }
}

/** A disk that serves a record whatever became of its bits. */
class FlippedDisk extends SimDisk {
  override check(): boolean {
    super.check();
    return true;
  }
}

type Damage = (entries: readonly LedgerEntry[], middle: number) => readonly LedgerEntry[];

/** A log that is shorter than it was signed, or holds something else in its middle. */
function damaged(damage: Damage): () => referenceFleet.FleetBugInjection {
  return () => ({ ledger: (entries) => damage(entries, Math.floor(entries.length / 2)) });
}

function changedEntry(entry: LedgerEntry): LedgerEntry {
  const body = entry.body!.slice();
  body[0]! ^= 1;
  return { ...entry, body };
}

export const PLANTED: readonly PlantedBug[] = [
  {
    bug: 'the disk acknowledges before fsync',
    near: 10,
    plant: () => ({ survives: 'process-kill' }),
    caughtBy: 'acknowledged',
  },
  {
    bug: 'a register loses an acknowledged write',
    near: 37,
    plant: () => ({ survives: 'process-kill' }),
    caughtBy: 'linearizable',
  },
  {
    bug: 'idempotency keys are forgotten on restart',
    near: 18,
    plant: () => ({ tamper: forgetsDedupe }),
    caughtBy: 'twice',
  },
  {
    bug: 'a timer of an old incarnation reaches the new one',
    near: 42,
    plant: oldTimers,
    caughtBy: 'timer',
  },
  {
    bug: 'the fencing token is not compared',
    near: 93,
    plant: () => ({ admits: () => () => true }),
    caughtBy: 'stale-fence',
  },
  {
    bug: 'a retried dead letter bypasses the policy gate',
    near: 12,
    plant: () => ({ gate: wavesRetriesThrough() }),
    caughtBy: 'gate',
  },
  {
    bug: 'an effect skips the policy gate',
    near: 4,
    plant: () => ({
      gate: (gate) => ({
        policy: gate.policy,
        decide: (action) => (action.kind === 'effect' ? allowed(gate) : gate.decide(action)),
      }),
    }),
    caughtBy: 'gate',
  },
  {
    bug: 'a host ignores a halt',
    near: 1,
    plant: () => ({
      tamper: (ports) =>
        haltsBy(ports, (halt) => ({
          ...halt,
          onRecord: () => {},
          read: (done) => done(null, []),
          lease: FOR_EVER,
        })),
    }),
    caughtBy: 'halt',
  },
  {
    bug: 'an isolated host continues after its lease expires',
    near: 1,
    plant: () => ({ tamper: (ports) => haltsBy(ports, (halt) => ({ ...halt, lease: FOR_EVER })) }),
    caughtBy: 'halt',
  },
  {
    bug: 'the last write wins by wall clock',
    near: 54,
    plant: () => ({
      actor: (actor) => (actor instanceof referenceFleet.Board ? new WallClockBoard(actor) : actor),
    }),
    caughtBy: 'converged',
  },
  {
    bug: 'an effect starts before its write is durable',
    near: 0,
    plant: () => ({ tamper: acknowledgesEarly }),
    caughtBy: 'durable-first',
  },
  {
    bug: 'a late result of an activity is accepted',
    near: 35,
    plant: () => ({ tamper: takesLateResults }),
    caughtBy: 'late-result',
  },
  {
    bug: 'half of a commit is served after a loss of power',
    near: 53,
    plant: () => ({ disk: () => new TornDisk() }),
    caughtBy: 'disk',
  },
  {
    bug: 'a flipped bit is served',
    near: 10,
    plant: () => ({ disk: () => new FlippedDisk() }),
    caughtBy: 'disk',
  },
  {
    bug: 'an entry of a log is changed',
    near: 0,
    codec: true,
    plant: damaged((entries, middle) => entries.with(middle, changedEntry(entries[middle]!))),
    caughtBy: 'ledger',
  },
  {
    bug: 'an entry of a log is dropped',
    near: 0,
    codec: true,
    plant: damaged((entries, middle) => entries.toSpliced(middle, 1)),
    caughtBy: 'ledger',
  },
  {
    bug: 'two entries of a log change places',
    near: 0,
    codec: true,
    plant: damaged((entries, middle) =>
      entries.with(middle, entries[middle - 1]!).with(middle - 1, entries[middle]!),
    ),
    caughtBy: 'ledger',
  },
  {
    bug: 'the end of a log is cut off',
    near: 0,
    codec: true,
    plant: damaged((entries) => entries.slice(0, -1)),
    caughtBy: 'ledger',
  },
  {
    bug: 'a stream is processed in arrival order',
    near: 0,
    plant: () => ({
      actor: (actor) => (actor instanceof referenceFleet.Counters ? takesAnyEntry(actor) : actor),
    }),
    caughtBy: 'order',
  },
  {
    bug: 'an expired lease is not reclaimed',
    near: 0,
    plant: () => ({
      actor: (actor) =>
        changed(actor, {
          handle: (next) => (input, context, out) => {
            next(input, context, {
              ...out,
              timer: (key, at) => out.timer(key, actor.name === 'desk' ? null : at),
            });
          },
        }),
    }),
    caughtBy: 'liveness',
  },
];
