/**
 * A simulated host process that can crash: the real `Host` on simulated ports. Each call or
 * callback between the host and a port passes a crash point, called a *step*.
 *
 * A *life* is one lifetime of the process. A crash ends it, disables its ports and loses whatever
 * was not durable. Its activities are killed, or run on as orphans. After a delay, a new life opens
 * the same store. Callers resend each message until it is acknowledged. A *violation* is a broken
 * invariant, which is reported to the `Simulation`.
 *
 * The main steps, by name:
 *
 *   message, turn, wake, outcome   an input arrives
 *   handled                        its commit is built, but not yet issued
 *   issued                         the commit is in flight
 *   durable                        the commit is on disk, but the host does not know yet
 *   start, <activity> <point>      effects are performed
 *   open, opened                   recovery
 */
import type { Millis, Random } from '../../core/kernel/index.ts';
import {
  type Activities,
  type Bus,
  type Clock,
  type Commit,
  type Gate,
  type Halt,
  type Permit,
  type RecordWrite,
  type Actor,
  type Store,
  StoreError,
  type Survives,
} from '../../core/ports/index.ts';
import { type Envelope, isRetryable, type Refusal } from '../../core/protocol/index.ts';
import { type Acknowledge, Host, type HostOptions } from '../../core/host/index.ts';
import { SimActivities, type SimActivity } from './activities.ts';
import { SimBus } from './bus.ts';
import { Oscillator, SimClock } from './clock.ts';
import { hashText, type Simulation } from './simulation.ts';
import { type CrashKind, type SimDisk, SimStore } from './store.ts';

export interface SimHostOptions {
  readonly simulation: Simulation;
  readonly realm: string;
  /** The host's id: 12 hexadecimal digits. */
  readonly host: string;
  readonly actors: readonly (() => Actor)[];
  /** The simulated activities by name. */
  readonly table: ReadonlyMap<string, SimActivity>;
  readonly permit?: Permit;
  readonly gate?: Gate;
  /** The host's halt port. Its leases are measured in virtual time. */
  readonly halt?: Halt;
  /** The worst kind of crash that the store's acknowledged commits survive. */
  readonly survives?: Survives;
  /** The disk behind the host's store. Default: a new, empty one. */
  readonly disk?: SimDisk;
  /**
   * How many idempotency keys the host remembers. The default is kept low, at 24,576, because the
   * table of keys is allocated again at every restart.
   */
  readonly idempotencyKeysMax?: number;
  /** The machine's clock. Default: one without drift, offset by `clockOffset`. */
  readonly oscillator?: Oscillator;
  readonly clockOffset?: Millis;
  /**
   * The host's port on a simulated network. If it is set, senders must resend their own messages.
   * Otherwise this class resends those passed to `send`.
   */
  readonly bus?: Bus;
  /**
   * Leaves the host's writes out of the simulation's event hash, which shows whether two runs were
   * identical. This is about 10% faster.
   */
  readonly unhashed?: true;
  /** Whether the host restarts after a crash. Default: true. */
  readonly restarts?: boolean;
  onCommitted?(writes: readonly RecordWrite[], loaded: boolean): void;
  /**
   * Called when a caller learns that its message is durable, from an acknowledgement or a duplicate
   * rejection.
   */
  onAcknowledged?(envelope: Envelope): void;
  /** Called when a caller's message is permanently rejected. */
  onRefused?(envelope: Envelope, refusal: Refusal): void;
  onCrash?(): void;
  /** Wraps the host's ports, so that a test can observe them or inject a bug. */
  tamper?(ports: SimPorts): SimPorts;
}

/** The ports through which a host reaches the outside world. */
export interface SimPorts {
  readonly store: Store;
  readonly clock: Clock;
  readonly bus: Bus;
  readonly activities: Activities;
  readonly halt?: Halt;
}

interface Life {
  readonly number: number;
  readonly host: Host;
  open: boolean;
}

const KEYS_MAX = 24_576;
const RESEND_MS: Millis = 5000; // a caller resends an unacknowledged message after this delay

export class SimHost {
  readonly store: SimStore;
  readonly activities: SimActivities;
  readonly bus: Bus;
  readonly #oscillator: Oscillator;
  readonly #options: SimHostOptions;
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #address: string;
  /** Identifies this host in the simulation's events. */
  readonly #number: number;
  /** Messages from callers that have not been acknowledged, in order. */
  readonly #unacknowledged = new Map<string, Envelope>();
  #life: Life | null = null;
  #lives = 0;
  /** The error from the last read of the halt record, if any. */
  #haltReadError: Error | null = null;
  /** Caches the digest of the last payload sent, because one heartbeat goes to many hosts. */
  #lastSent: { readonly data: unknown; readonly at: Millis; readonly digest: number } = {
    data: null,
    at: -1,
    digest: 0,
  };

  constructor(options: SimHostOptions) {
    const { simulation, realm, host, table } = options;
    this.#options = options;
    this.#simulation = simulation;
    this.#address = `host:${realm}/${host}`;
    this.#number = simulation.join();
    const { timeline } = simulation;
    const random = simulation.random.stream(`host ${host}`);
    this.#random = random.stream('life');
    this.#oscillator = options.oscillator ?? new Oscillator(timeline, options.clockOffset);
    this.store = new SimStore({
      timeline,
      realm,
      host,
      random: random.stream('store'),
      ...(options.survives === undefined ? {} : { survives: options.survives }),
      ...(options.disk === undefined ? {} : { disk: options.disk }),
      commitDelayMax: () => simulation.faults.commitDelayMax,
      commitFailed: () => simulation.faults.commitFailed,
      torn: () => simulation.faults.torn,
      flip: () => simulation.faults.flip,
    });
    this.activities = new SimActivities({
      timeline,
      table,
      random: random.stream('activities'),
      now: () => this.#oscillator.now(),
      resultDelayMax: () => simulation.faults.resultDelayMax,
      activityFailed: () => simulation.faults.activityFailed,
      orphanStep: () => simulation.faults.orphanStep,
      reaches: (request, step) =>
        this.#survivesStep(this.#life, `${request.name} ${request.key} ${step}`),
    });
    this.bus =
      options.bus ??
      new SimBus({
        timeline,
        random: random.stream('bus'),
        messageDelayMax: () => simulation.faults.messageDelayMax,
        duplicate: () => simulation.faults.duplicate,
      });
  }

  get alive(): boolean {
    return this.#life !== null;
  }

  /** True if no message is unacknowledged and no commit or activity is pending. */
  get idle(): boolean {
    return (
      this.#unacknowledged.size === 0 && this.store.pending === 0 && this.activities.waiting === 0
    );
  }

  /** Starts a new life, which opens the store and recovers from its records. */
  start(): void {
    if (this.#life !== null) return;
    if (!this.#simulation.faults.orphansOutliveRestart) this.activities.reap();
    this.#lives += 1;
    const number = this.#lives;
    const currentLife = (): Life | null => (this.#life?.number === number ? this.#life : null);
    const options = this.#options;
    const runTurn = (turn: () => void): void => this.#enter(currentLife(), 'turn', turn);
    const host = new Host({
      realm: options.realm,
      host: options.host,
      actors: options.actors,
      ...this.#ports(currentLife),
      telemetry: { measure: () => {} },
      permit: options.permit ?? (() => null),
      ...(options.gate === undefined ? {} : { gate: options.gate }),
      idempotencyKeysMax: options.idempotencyKeysMax ?? KEYS_MAX,
      seed: this.#simulation.seed,
      schedule: (turn) => {
        const late = this.#random.below(this.#simulation.faults.turnDelayMax + 1);
        this.#simulation.timeline.post(this.#simulation.now + late, runTurn, turn);
      },
      onCommitted: (writes, loaded) => {
        if (currentLife() !== null) options.onCommitted?.(writes, loaded);
      },
      onFailed: (error) => this.#simulation.violation('host-failed', error.message),
    } satisfies HostOptions);
    this.#life = { number, host, open: false };
    this.bus.attach(this.#address, (envelope) => this.#receive(currentLife(), envelope));
    this.#enter(currentLife(), 'open', () => {
      host.open((error) => {
        const life = currentLife();
        if (life === null) return;
        if (error !== null) return this.#onOpenFailed(error);
        life.open = true;
        for (const envelope of this.#unacknowledged.values()) this.bus.send(envelope);
      });
    });
  }

  /**
   * Handles a failed open. A corrupt disk is restored, as an operator would do. Any unexpected
   * error is a violation.
   */
  #onOpenFailed(error: Error): void {
    // The halt orders could not be read, so restart and try again.
    if (error === this.#haltReadError) return this.crash();
    if (!(error instanceof StoreError && error.code === 'corrupt')) {
      return this.#simulation.violation('host-failed', `open: ${error.message}`);
    }
    this.crash();
    this.store.restore();
  }

  /** Crashes the process immediately. */
  crash(kind: CrashKind = 'process-kill'): void {
    if (this.#life === null) return;
    this.#simulation.record('crash', '', -1, -1, this.#number);
    this.#life = null;
    this.bus.detach(this.#address);
    this.store.crash(kind);
    this.activities.crash();
    this.#options.onCrash?.();
    if (this.#options.restarts === false) return;
    const delay = 1 + this.#random.below(this.#simulation.faults.restartDelayMax);
    this.#simulation.timeline.after(delay, () => this.start());
  }

  /**
   * Sends a message as a caller would: repeatedly, with one idempotency key, until the host reports
   * it as durable.
   */
  send(envelope: Envelope): void {
    this.#unacknowledged.set(envelope.id, envelope);
    this.#sendUntilAcknowledged(envelope);
  }

  #sendUntilAcknowledged(envelope: Envelope): void {
    if (!this.#unacknowledged.has(envelope.id)) return;
    if (this.#life?.open === true) this.bus.send(envelope);
    this.#simulation.timeline.after(RESEND_MS, () => this.#sendUntilAcknowledged(envelope));
  }

  #receive(life: Life | null, envelope: Envelope): boolean {
    if (life === null) return false;
    // If the host crashes here, the message counts as taken and is lost with the process.
    if (!this.#survivesStep(life, 'message', envelope.type)) return true;
    try {
      this.#deliver(life.host, envelope);
    } catch (error) {
      this.#onException(error);
    }
    return true;
  }

  #deliver(host: Host, envelope: Envelope): void {
    // On a simulated network, a sending host gets its acknowledgement as a message, as on a real
    // bus, so it needs no callback. Other senders do.
    const toHost = this.#networked && envelope.source.startsWith('host:');
    const delivered = host.deliver(envelope, toHost ? null : this.#acknowledgeCallback(envelope));
    if (delivered.ok) return;
    const { refusal } = delivered;
    if (refusal.reason === 'unavailable' || refusal.reason === 'overloaded') return; // resent later
    if (refusal.reason === 'duplicate') return this.#onAcknowledged(envelope);
    if (this.#unacknowledged.delete(envelope.id) || this.#networked) {
      this.#options.onRefused?.(envelope, refusal);
    }
  }

  #acknowledgeCallback(envelope: Envelope): Acknowledge {
    return (refusal) => {
      if (refusal === null) {
        this.#onAcknowledged(envelope);
      } else if (this.#networked && !isRetryable(refusal.reason)) {
        this.#options.onRefused?.(envelope, refusal);
      }
    };
  }

  #onAcknowledged(envelope: Envelope): void {
    const waited = this.#unacknowledged.size > 0 && this.#unacknowledged.delete(envelope.id);
    if (waited || this.#networked) this.#options.onAcknowledged?.(envelope);
  }

  #payloadDigest(data: unknown): number {
    const at = this.#simulation.now;
    if (data !== this.#lastSent.data || at !== this.#lastSent.at) {
      this.#lastSent = { data, at, digest: hashText(JSON.stringify(data)) };
    }
    return this.#lastSent.digest;
  }

  get #networked(): boolean {
    return this.#options.bus !== undefined;
  }

  /**
   * Passes a crash point, at which the simulation may crash the host. Returns true if `life` is the
   * current one and survives. `subject`, `sequence` and `digest` only describe the step in the
   * simulation's event trace and hash.
   */
  #survivesStep(life: Life | null, step: string, subject = '', sequence = -1, digest = 0): boolean {
    if (life === null || life !== this.#life) return false;
    if (!this.#simulation.dies(step, subject, sequence, this.#number, digest)) return true;
    this.crash();
    return false;
  }

  /**
   * Delivers an external event to the host. An exception is recorded as a violation, and crashes
   * the host.
   */
  #enter(life: Life | null, step: string, run: () => void): void {
    if (this.#survivesStep(life, step)) this.#guard(run);
  }

  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#onException(error);
    }
  }

  /**
   * Puts a crash point before each callback of the halt port, and converts lease times from virtual
   * time to this life's clock.
   */
  #wrapHalt(halt: Halt, enter: (step: string, run: () => void) => void): Halt {
    const startedAt = this.#simulation.now;
    return {
      read: (done) =>
        halt.read((error, records) =>
          enter('halts', () => {
            this.#haltReadError = error;
            done(error, records);
          }),
        ),
      append: (record, done) =>
        halt.append(record, (error) => enter('appended', () => done(error))),
      onRecord: (listener) => halt.onRecord((record) => enter('halt', () => listener(record))),
      lease: () => {
        const lease = halt.lease();
        return lease === null ? null : { ...lease, until: lease.until - startedAt };
      },
    };
  }

  #onException(error: unknown): void {
    this.#simulation.violation(
      'exception',
      error instanceof Error ? `${error.message}\n${error.stack}` : String(error),
    );
    this.crash();
  }

  /** Creates the ports of one life. After its crash, calls do nothing and no callback fires. */
  #ports(currentLife: () => Life | null): SimPorts {
    const { timeline, random } = this.#simulation;
    const survives = (
      step: string,
      subject?: string,
      sequence?: number,
      digest?: number,
    ): boolean => this.#survivesStep(currentLife(), step, subject, sequence, digest);
    const enter = (step: string, run: () => void): void => this.#enter(currentLife(), step, run);
    const { store, activities, bus } = this;
    const clock = new SimClock({
      timeline,
      random: random.stream(`clock ${this.#lives}`),
      oscillator: this.#oscillator,
      wakeDelayMax: () => this.#simulation.faults.wakeDelayMax,
    });
    const { halt, unhashed } = this.#options;
    const ports: SimPorts = {
      ...(halt === undefined ? {} : { halt: this.#wrapHalt(halt, enter) }),
      store: {
        survives: store.survives,
        open: (done, cold) =>
          store.open((error, opened) => enter('opened', () => done(error, opened)), cold),
        readRecords: (queries, done) => {
          if (currentLife() !== null) {
            store.readRecords(queries, (error, answers) =>
              enter('read', () => done(error, answers)),
            );
          }
        },
        commit: (commit, done) => {
          if (
            !survives('handled', '', commit.sequence, unhashed === true ? 0 : commitDigest(commit))
          ) {
            return;
          }
          store.commit(commit, (error, sequence) => {
            if (survives(error === null ? 'durable' : 'failed', '', sequence)) {
              this.#guard(() => done(error, sequence));
            }
          });
          survives('issued', '', commit.sequence);
        },
        close: (done) => {
          if (survives('close')) store.close(() => enter('closed', done));
        },
      },
      clock: {
        now: () => clock.now(),
        monotonic: () => clock.monotonic(),
        wakeAt: (at) => clock.wakeAt(currentLife() === null ? null : at),
        onWake: (wake) => clock.onWake(() => enter('wake', wake)),
      },
      bus: {
        send: (envelope) => {
          if (survives('send', envelope.type, -1, this.#payloadDigest(envelope.data))) {
            bus.send(envelope);
          }
        },
        pressured: (audience) => bus.pressured(audience),
        attach: (address, receive) => bus.attach(address, receive),
        detach: (address) => bus.detach(address),
        resume: (address) => bus.resume(address),
      },
      activities: {
        start: (request, done) => {
          const label = `${request.name} ${request.key} ${request.fence}.${request.attempt}`;
          if (!survives(`start ${label}`)) return;
          activities.start(request, (outcome) =>
            enter(`outcome ${label} ${outcome.status}`, () => done(outcome)),
          );
        },
        cancel: (actor, key, fence) => {
          if (survives(`cancel ${key} ${fence}`)) activities.cancel(actor, key, fence);
        },
      },
    };
    return this.#options.tamper?.(ports) ?? ports;
  }
}

/** Returns a digest of everything that a commit writes. */
function commitDigest({ writes, entries }: Commit): number {
  let digest = writes.length;
  for (const { key, value } of writes) digest = hashText(value ?? '', hashText(key, digest));
  for (const { body } of entries) digest = hashText(body, digest);
  return digest;
}
