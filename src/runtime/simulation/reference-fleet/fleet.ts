/**
 * The reference fleet: a small distributed workload that tests the real host under simulated
 * faults. This file starts its hosts and clients in virtual time, injects the incidents drawn from
 * the seed (partitions, stalled links, crashes, halts and clock changes), and checks the final
 * state. Faults occur only in the first phase, the *storm*. A *checker* watches one invariant and
 * reports its violations.
 *
 * Each host runs four actors: a dispatcher (`desk`), a worker pool (`crew`), a replicated map
 * (`board`) and `counters`. A finished task causes a payment message, which must be counted once.
 *
 *   clients ─▶ dispatchers ─lease─▶ worker pools ─activity─▶ an external resource guarded by fencing tokens
 *   boards ◀─gossip─▶ boards          counters ─ordered stream─▶ counters of the next host
 */
import type { Millis, Random } from '../../../core/kernel/index.ts';
import type {
  Gate,
  LedgerEntry,
  ActivityOutcome,
  RecordWrite,
  Actor,
} from '../../../core/ports/index.ts';
import { validatorLibrary, type Crypto } from '../../../core/protocol/index.ts';
import { Fence } from '../../../core/structures/index.ts';
import type { SimActivityContext, ActivityStep, SimActivity } from '../activities.ts';
import { Oscillator } from '../clock.ts';
import { codecWire } from '../codec-wire.ts';
import { simCrypto } from '../crypto.ts';
import { SimHost, type SimPorts } from '../host.ts';
import { SimNetwork } from '../network.ts';
import { SimDisk } from '../store.ts';
import { type Scenario, simulate, type Simulation, type SimulationResult } from '../simulation.ts';
import { FleetAuthority } from './authority.ts';
import { Board } from './board.ts';
import { FLEET_CONTRACTS } from './contracts.ts';
import { Callers } from './callers.ts';
import { Counters, type CountersView } from './counters.ts';
import { APPLY, type ApplyPayload, type ApplyResult, WorkerPool } from './worker-pool.ts';
import { Dispatcher, type FleetShape, type TaskRecord } from './dispatcher.ts';
import type { FleetOptions, Incident } from './options.ts';
import { Payments } from './payments.ts';
import { DiskWatch } from './disk-watch.ts';
import { LedgerWatch } from './ledger-watch.ts';
import {
  type HostWatch,
  type ReportViolation,
  type EffectObserver,
  watchPorts,
  watchActor,
} from './checkers.ts';

/**
 * Hooks through which a test injects a bug, to prove that a checker finds it. They are never set
 * otherwise.
 */
export interface FleetBugInjection {
  /**
   * Wraps an actor before the checker wraps it. The checker then sees the injected behaviour as a
   * bug in the actor.
   */
  actor?(actor: Actor, host: number): Actor;
  /**
   * Wraps an actor after the checker has wrapped it. The checker then sees the injected behaviour
   * as a bug in the host.
   */
  around?(actor: Actor, host: number): Actor;
  tamper?(ports: SimPorts, simulation: Simulation): SimPorts;
  gate?(gate: Gate): Gate;
  admits?(admits: FenceCheck): FenceCheck;
  /**
   * Makes the disks survive only a killed process, although the fleet expects them to survive a
   * power failure too.
   */
  readonly survives?: 'process-kill';
  /** Creates a faulty disk for each host. */
  disk?(): SimDisk;
  /** Tampers with a ledger after it was signed and before it is checked. */
  ledger?(entries: readonly LedgerEntry[]): readonly LedgerEntry[];
}

/**
 * The external resource's fencing check. It rejects a token older than the newest that it has seen
 * for the task.
 */
export type FenceCheck = (task: string, fence: number) => boolean;

/**
 * The time that work gets to finish after the faults stop. It is long enough for leases to expire,
 * for retries, and for a lost stream entry to be resent.
 */
const QUIET: Millis = 120_000;
/** How long the simulation continues after all work has finished, to catch late effects. */
const AFTERGLOW: Millis = 3000;
const SETTLE_CHECK_MS: Millis = 500;
const OPERATOR_RETRY_INTERVAL: Millis = 3000;
const RETRIES_MAX = 3;
const REALM = 'fleet';
// The floor is low, because a host allocates the table again at every restart.
const IDEMPOTENCY_KEYS_MIN = 1024;

export function runFleet(
  options: FleetOptions,
  injection: FleetBugInjection = {},
  more: { trace?: boolean; crypto?: Crypto } = {},
): SimulationResult {
  // Loads the schema library now. If it is missing, later errors would look like injected faults.
  validatorLibrary();
  const { seed, storm, faults } = options;
  return simulate(
    {
      seed,
      storm,
      faults,
      quiet: QUIET,
      afterglow: AFTERGLOW,
      eventsMax: 4_000_000,
      trace: more.trace === true,
    },
    (simulation) => new FleetWorld(simulation, options, injection, more.crypto),
  );
}

interface Actors {
  readonly desk: Dispatcher;
  readonly crew: WorkerPool;
  readonly board: Board;
  readonly counters: Counters;
}

export class FleetWorld implements Scenario {
  readonly simulation: Simulation;
  readonly hosts: readonly SimHost[];
  readonly callers: Callers;
  readonly #options: FleetOptions;
  readonly #addresses: readonly string[];
  readonly #network: SimNetwork;
  readonly #oscillators: readonly Oscillator[];
  readonly #actors: Actors[] = [];
  readonly #watches: readonly HostWatch[];
  readonly #injection: FleetBugInjection;
  readonly #admits: FenceCheck;
  /** The fencing token under which each task last changed the resource. */
  readonly #lastFenceByTask = new Map<string, number>();
  readonly #tasks = new Map<string, TaskRecord>();
  readonly #retries = new Map<string, number>();
  readonly #unfinishedTasks = new Set<string>();
  readonly #authority: FleetAuthority;
  readonly #payments: Payments;
  readonly #report: ReportViolation = (checker, detail) =>
    this.simulation.violation(checker, detail);
  #settled = false;

  constructor(
    simulation: Simulation,
    options: FleetOptions,
    injection: FleetBugInjection = {},
    crypto: Crypto = simCrypto,
  ) {
    this.simulation = simulation;
    this.#options = options;
    this.#injection = injection;
    const { timeline } = simulation;
    const names = Array.from({ length: options.hosts }, (_, n) => n.toString(16).padStart(12, '0'));
    this.#addresses = names.map((name) => `host:${REALM}/${name}`);
    this.#network = new SimNetwork({
      timeline,
      random: simulation.random.stream('network'),
      faults: () => simulation.faults,
      ...(options.codec ? { wire: codecWire(crypto, FLEET_CONTRACTS) } : {}),
      onLost: (why, from, to) => simulation.record('lost', why, from, to),
    });
    this.#watches = names.map((name) => ({
      disk: new DiskWatch(),
      halts: new Map(),
      ledger: options.codec ? new LedgerWatch(crypto, REALM, name) : null,
    }));
    const fences = new Map<string, Fence>();
    const admits: FenceCheck = (task, fence) => {
      const known = fences.get(task) ?? new Fence();
      fences.set(task, known);
      return known.admit(fence);
    };
    this.#admits = injection.admits?.(admits) ?? admits;
    this.#oscillators = options.clocks.map(
      ({ offset, ppm }) => new Oscillator(timeline, offset, ppm),
    );
    this.callers = new Callers(simulation, options, this.#network, this.#addresses, this.#report);
    const table = new Map<string, SimActivity>([
      [APPLY, { orphan: true, run: (payload, context) => this.#performTask(payload, context) }],
    ]);
    this.#authority = new FleetAuthority(simulation, options, names, this.#report);
    const { gate, halts } = this.#authority;
    this.#payments = new Payments(names.length);
    this.hosts = names.map(
      (host, me) =>
        new SimHost({
          simulation,
          realm: REALM,
          host,
          actors: this.#actorFactories(me, injection),
          table,
          gate: injection.gate?.(gate) ?? gate,
          halt: halts[me]!,
          survives: injection.survives ?? 'os-crash',
          disk: injection.disk?.() ?? new SimDisk(injection.survives !== undefined),
          idempotencyKeysMax: Math.max(IDEMPOTENCY_KEYS_MIN, 8 * (options.tasks + options.adds)),
          oscillator: this.#oscillators[me]!,
          bus: this.#network.port(this.#addresses[me]!),
          onCommitted: (writes, loaded) => {
            this.#payments.onCommitted(
              me,
              loaded ? this.hosts[me]!.store.records() : writes,
              loaded,
            );
            this.#onCommitted(writes);
          },
          onRefused: (envelope) => this.callers.onRefused(envelope),
          onAcknowledged: (envelope) => this.callers.onAcknowledged(envelope),
          tamper: (ports) => {
            const watched = watchPorts(
              ports,
              this.hosts[me]!.store,
              this.#watches[me]!,
              this.#effectChecker(me),
              this.#report,
            );
            return injection.tamper?.(watched, simulation) ?? watched;
          },
        }),
    );
    for (const host of this.hosts) host.start();
    for (const [index, incident] of options.incidents.entries())
    // A negative time marks an incident that is left out of this run.
    {
      if (incident.at >= 0) timeline.at(incident.at, () => this.#injectIncident(incident, index));
    }
    timeline.after(OPERATOR_RETRY_INTERVAL, () => this.#retryDeadLetters());
    timeline.after(SETTLE_CHECK_MS, () => this.#checkSettled());
  }

  /**
   * Called when the faults stop. Repairs the network, restarts crashed hosts, and signs checkpoints
   * that `end` verifies.
   */
  calm(): void {
    this.#network.heal();
    for (const halt of this.#authority.halts) halt.heal();
    for (const host of this.hosts) host.start();
    this.#signLedgers();
  }

  settled(): boolean {
    return this.#settled;
  }

  /**
   * Checks the final state: acknowledged tasks are stored and finished, increments and payments
   * were applied once, streams are complete, the boards agree, and the ledgers verify.
   */
  end(): void {
    const { submitted, acknowledged, added } = this.callers;
    for (const task of submitted) {
      const known = this.#tasks.get(task);
      if (acknowledged.has(task) && this.#storedTask(task) === null) {
        this.#report('acknowledged', `${task} is not stored on any host`);
      } else if (acknowledged.has(task) && !this.#isFinished(known)) {
        this.#report('liveness', `${task} is ${known?.state ?? 'unknown'}`);
      }
    }
    const views = this.#actors.map(({ counters }) => counters.query());
    for (const [key, times] of added) {
      const tally = views[0]!.tallies.get(key) ?? 0;
      if (tally !== times) this.#report('twice', `${key} was counted ${tally} times, not ${times}`);
    }
    // `paid` counts a host's payments by task, and `taken` the stream entries that it has
    // processed, by sending host.
    for (const [n, { taken, paid }] of views.entries()) {
      for (const [task, times] of paid) {
        if (times !== 1) this.#report('twice', `${task} was paid ${times} times`);
      }
      const from = (n + views.length - 1) % views.length;
      if (taken.get(from) !== this.#options.entries) {
        this.#report('liveness', `host ${n} has ${taken.get(from) ?? 0} entries of ${from}`);
      }
    }
    const boards = this.#boardContents();
    if (new Set(boards).size > 1) {
      this.#report('converged', `the boards differ: ${boards.join(' | ')}`);
    }
    this.#checkLedgers();
    this.callers.end(new Map(this.#actors[0]!.board.query().map(({ key, value }) => [key, value])));
  }

  #signLedgers(): void {
    for (const [n, { ledger }] of this.#watches.entries()) {
      ledger?.sign(this.hosts[n]!.store.entries());
    }
  }

  #checkLedgers(): void {
    this.#signLedgers();
    for (const [n, { ledger }] of this.#watches.entries()) {
      if (ledger === null) continue;
      const entries = this.hosts[n]!.store.entries();
      const problem = ledger.verify(this.#injection.ledger?.(entries) ?? entries);
      if (problem !== null) this.#report('ledger', `host ${n}: ${problem}`);
    }
  }

  /** Returns the total heartbeats of all agents since their hosts last started. */
  beats(): number {
    return this.#actors.reduce((sum, { crew }) => sum + crew.query(), 0);
  }

  counters(): readonly CountersView[] {
    return this.#actors.map(({ counters }) => counters.query());
  }

  #actorFactories(me: number, injection: FleetBugInjection): readonly (() => Actor)[] {
    const { hosts, agents, lease, beatEvery, entries } = this.#options;
    const shape: FleetShape = { hosts: this.#addresses, me, lease, beatEvery };
    const agentCount = Math.floor(agents / hosts) + (me < agents % hosts ? 1 : 0);
    const make = (): Actors => ({
      desk: new Dispatcher(shape),
      crew: new WorkerPool(shape, agentCount),
      board: new Board(shape),
      counters: new Counters(shape, entries),
    });
    this.#actors[me] = make();
    const watched = (actor: Actor): Actor => {
      const inner = watchActor(
        injection.actor?.(actor, me) ?? actor,
        () => this.#oscillators[me]!.now(),
        this.#effectChecker(me),
        this.#report,
      );
      return injection.around?.(inner, me) ?? inner;
    };
    // A host recreates all its actors on each load, in this order, so the first factory creates all
    // four.
    return [
      () => {
        this.#actors[me] = make();
        return watched(this.#actors[me].desk);
      },
      () => watched(this.#actors[me]!.crew),
      () => watched(this.#actors[me]!.board),
      () => watched(this.#actors[me]!.counters),
    ];
  }

  /**
   * The activity that performs a task. It changes the external resource between two points at which
   * its host may crash.
   */
  *#performTask(
    { task, cell, fence }: ApplyPayload,
    { random }: SimActivityContext,
  ): Generator<ActivityStep, ActivityOutcome<ApplyResult>, void> {
    yield { at: 'begun', wait: 20 + random.below(this.#options.workMax) };
    const done = this.#changeResource(task, cell, fence);
    yield { at: 'applied', wait: 1 + random.below(50) };
    if (!done) {
      return {
        status: 'failed',
        retryable: false,
        detail: `${task} has a newer fence than ${fence}`,
      };
    }
    return { status: 'done', value: { fence } };
  }

  /**
   * Changes the external resource if it admits the fencing token, and reports a stale token that
   * was admitted.
   */
  #changeResource(task: string, cell: number, fence: number): boolean {
    this.simulation.record('change', task, cell, fence);
    if (!this.#admits(task, fence)) return false;
    const before = this.#lastFenceByTask.get(task) ?? 0;
    if (fence < before) {
      this.#report('stale-fence', `cell ${cell}: ${task} under fence ${fence} after ${before}`);
    }
    this.#lastFenceByTask.set(task, fence);
    return true;
  }

  #effectChecker(host: number): EffectObserver {
    return (what, input) =>
      this.#authority.checkEffect(host, what, input, this.#watches[host]!.halts);
  }

  #onCommitted(writes: readonly RecordWrite[]): void {
    for (const { actor, table, value } of writes) {
      if (actor !== 'desk' || table !== 'task' || value === null) continue;
      const task = JSON.parse(value) as TaskRecord;
      this.#tasks.set(task.task, task);
      if (this.#isFinished(task)) this.#unfinishedTasks.delete(task.task);
      else this.#unfinishedTasks.add(task.task);
    }
  }

  #isFinished(task: TaskRecord | undefined): boolean {
    if (task?.state === 'done') return true;
    // A task that is still denied after all retries counts as finished.
    return (
      task?.state === 'dead' &&
      (this.#retries.get(task.task) ?? 0) >= RETRIES_MAX &&
      task.reason === 'denied'
    );
  }

  #storedTask(task: string): string | null {
    for (const host of this.hosts) {
      const found = host.store.record('desk', 'task', task);
      if (found !== null) return found;
    }
    return null;
  }

  /**
   * Acts as the operator, who retries dead letters: denied ones a few times, and all others until
   * they succeed.
   */
  #retryDeadLetters(): void {
    for (const { task, state, reason } of this.#tasks.values()) {
      if (state !== 'dead') continue;
      const retries = this.#retries.get(task) ?? 0;
      if (reason === 'denied' && retries >= RETRIES_MAX) continue;
      this.#retries.set(task, retries + 1);
      this.callers.retry(task);
    }
    this.#payments.retry((host, key) => this.callers.retryLetter(host, key));
    this.simulation.timeline.after(OPERATOR_RETRY_INTERVAL, () => this.#retryDeadLetters());
  }

  /**
   * Polls until all work has finished: every client request, task, payment and stream is done, and
   * the boards agree.
   */
  #checkSettled(): void {
    const { entries } = this.#options;
    const count = this.#actors.length;
    this.#settled =
      this.callers.done &&
      this.hosts.every(({ alive }) => alive) &&
      [...this.#unfinishedTasks].every((task) => this.#isFinished(this.#tasks.get(task))) &&
      this.#tasks.size === this.callers.submitted.size &&
      [...this.#tasks.values()].every(
        ({ task, state }) => state !== 'done' || this.#payments.isSettled(task),
      ) &&
      this.#actors.every(
        ({ counters }, n) => counters.query().taken.get((n + count - 1) % count) === entries,
      ) &&
      new Set(this.#boardContents()).size === 1;
    if (!this.#settled) this.simulation.timeline.after(SETTLE_CHECK_MS, () => this.#checkSettled());
  }

  #boardContents(): readonly string[] {
    return this.#actors.map(({ board }) =>
      board
        .query()
        .map(({ key, round, by, value }) => `${key} ${round}.${by}=${value}`)
        .join(' '),
    );
  }

  #injectIncident(incident: Incident, index: number): void {
    const { faults } = this.simulation;
    this.simulation.record('incident', incident.kind, index);
    // An incident that is due after the storm has ended is skipped.
    if (faults !== this.simulation.stormFaults) return;
    switch (incident.kind) {
      case 'partition':
        return this.#partition(incident.hosts, incident.oneWay, incident.lasts);
      case 'clog':
        return this.#clogLinks(
          incident.links,
          incident.lasts,
          this.simulation.random.stream(`incident ${index}`),
        );
      case 'crash':
        return this.hosts[incident.host]!.crash(incident.power ? 'os-crash' : 'process-kill');
      case 'halt':
        return this.#authority.halt(incident.host, incident.lasts);
      case 'clock':
        this.#oscillators[incident.host]!.step(incident.by);
    }
  }

  /**
   * Partitions the hosts in `side` from the others for `lasts` ms. If `oneWay` is set, only their
   * outgoing messages are lost.
   */
  #partition(side: readonly number[], oneWay: boolean, lasts: Millis): void {
    const inside = new Set(side);
    const links: (readonly [string, string])[] = [];
    for (const from of inside) {
      for (let to = 0; to < this.#addresses.length; to++) {
        if (inside.has(to)) continue;
        links.push([this.#addresses[from]!, this.#addresses[to]!]);
        if (!oneWay) links.push([this.#addresses[to]!, this.#addresses[from]!]);
      }
    }
    for (const [from, to] of links) this.#network.cut(from, to);
    for (const host of inside) this.#authority.halts[host]!.partition();
    const healings = this.#network.healings;
    this.simulation.timeline.after(lasts, () => {
      for (const host of inside) this.#authority.halts[host]!.heal();
      // If the whole network was healed in the meantime, these cuts are already gone.
      if (this.#network.healings === healings) {
        for (const [from, to] of links) this.#network.mend(from, to);
      }
    });
  }

  /** Stalls the links one after another and releases them in a different order. */
  #clogLinks(links: readonly (readonly [number, number])[], lasts: Millis, random: Random): void {
    for (const [from, to] of links) {
      const begins = random.below(lasts);
      const ends = lasts + random.below(lasts);
      this.simulation.timeline.after(begins, () => {
        if (this.simulation.faults === this.simulation.stormFaults) {
          this.#network.clog(
            this.#addresses[from]!,
            this.#addresses[to]!,
            this.simulation.now + ends - begins,
          );
        }
      });
    }
  }
}
