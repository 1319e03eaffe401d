/**
 * One lifetime of a simulated fleet's process: the real host and flow engine on a simulated store
 * and clock. `Scheduler` runs the events of the `timeline` in virtual time. Every callback is
 * wrapped with `#whileAlive`, so that none runs after a simulated crash.
 */
import { type Acknowledge, type Delivered, Host, ruleGate } from '../../../core/host/index.ts';
import { type Id, type Json, type Random, SkeinError } from '../../../core/kernel/index.ts';
import type { HostCommands } from '../../../platform/host-commands.ts';
import type { HostRule } from '../../../platform/open-host.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import {
  type Contract,
  makeEnvelope,
  type Refusal,
  type EnvelopeFields,
} from '../../../core/protocol/index.ts';
import type { Blobs } from '../../../runtime/embedded/index.ts';
import {
  type Oscillator,
  SimBus,
  SimClock,
  type SimStore,
} from '../../../runtime/simulation/index.ts';
import type { ApprovalSetup } from '../engine/approvals/approval-setup.ts';
import type { FlowDescription, FlowEngine } from '../engine/definition/description.ts';
import type { FlowPort } from '../engine/port.ts';
import { HandlerActivities } from './activities.ts';
import type { Scheduler } from './scheduler.ts';

/** The simulated machine: the state that survives a crash of the process. */
export interface Machine {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly seed: number;
  readonly address: string;
  readonly home: string;
  readonly store: SimStore;
  /** The machine's simulated hardware clock. */
  readonly oscillator: Oscillator;
  readonly blobs: Blobs;
  readonly description: FlowDescription;
  readonly approvals: ApprovalSetup;
  readonly rules: readonly HostRule[];
  readonly delayMsMax: number;
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void;
  onFailed(error: Error): void;
}

/** The delay before an input that the host could not accept is delivered again. */
const OFFER_AGAIN_MS = 100;
// A small cache of idempotency keys, because every restart allocates it again.
const KEYS_MAX = 4_096;

/** The error with which calls reject when the simulated process is killed. */
export const CRASHED: Error = new SkeinError('crashed', 'the simulated process was killed');

export class SimulatedProcess {
  readonly engine: FlowEngine;
  readonly commands: HostCommands;
  readonly queries: Pick<FlowPort, 'ask' | 'read'> = {
    ask: (actor, question) =>
      this.#request((resolve, reject) => this.#host.query(actor, question, resolve, reject)),
    read: (actor, query) =>
      this.#request((resolve, reject) => this.#host.read(actor, query, resolve, reject)),
  };
  readonly #machine: Machine;
  readonly #host: Host;
  readonly #activities: HandlerActivities;
  #requests = 0;
  #submissions = 0;
  #isAlive = true;

  constructor(machine: Machine) {
    const { scheduler, random, address, store, oscillator, approvals, delayMsMax } = machine;
    const { timeline } = scheduler;
    const [realm = '', id = ''] = address.slice('host:'.length).split('/');
    const whileAlive = this.#whileAlive.bind(this);
    this.#machine = machine;
    this.engine = machine.description.connect(
      {
        say: (contract, data, envelopeFields) => this.#sendMessage(contract, data, envelopeFields),
        report: (requests) => {
          const submission = { number: (this.#submissions += 1), actor: 'flow', requests };
          return this.#deliverWithRetry('a request of a handler', (acknowledge) =>
            this.#host.submit(submission, acknowledge),
          );
        },
        ...this.queries,
        defer: (callback) =>
          void this.#request<void>((resolve) => timeline.after(0, resolve)).then(
            whileAlive(callback),
          ),
        now: () => oscillator.now(),
        after(ms, callback) {
          const timer = timeline.after(Math.ceil(ms), whileAlive(callback));
          return () => timer.cancel();
        },
        newId: () => this.#newId(),
        blobs: machine.blobs,
      },
      approvals.holds,
    );
    this.commands = approvals.commands((contract, data, envelopeFields) =>
      this.#sendMessage(contract, data, envelopeFields),
    );
    const clock = new SimClock({ timeline, random, oscillator, wakeDelayMax: () => delayMsMax });
    const activities = new HandlerActivities(scheduler, this.engine.activities, () => clock.now());
    // The policy gate permits the flow's own handlers (`flow.*`) and whatever the fleet's `rules`
    // add.
    const granted: readonly HostRule[] = [{ kind: 'effect', name: 'flow.*' }, ...machine.rules];
    const gate = ruleGate(
      granted.map((rule) => ({
        principal: `${address}/*`,
        verdict: 'allow',
        reason: 'own-work',
        ...rule,
      })),
    );
    this.#activities = activities;
    this.#host = new Host({
      realm,
      host: id,
      actors: machine.description.actors,
      store: {
        survives: store.survives,
        open: (done, cold) => store.open(whileAlive(done), cold),
        commit: (commit, done) => store.commit(commit, whileAlive(done)),
        readRecords: (queries, done) => store.readRecords(queries, whileAlive(done)),
        close: (done) => store.close(whileAlive(done)),
      },
      clock: {
        now: () => clock.now(),
        monotonic: () => clock.monotonic(),
        wakeAt: (at) => clock.wakeAt(at),
        onWake: (wake) => clock.onWake(whileAlive(wake)),
      },
      bus: new SimBus({ timeline, random }),
      activities: {
        start: (request, done) => activities.start(request, whileAlive(done)),
        cancel: (actor, key, fence) => activities.cancel(actor, key, fence),
      },
      telemetry: { measure: () => {} },
      gate: approvals.wrapGate(gate, machine.home),
      permit: () => null,
      idempotencyKeysMax: KEYS_MAX,
      seed: String(machine.seed),
      schedule: (turn) => void timeline.after(0, whileAlive(turn)),
      onCommitted: (writes, loaded) => {
        machine.onCommitted(writes, loaded);
        this.engine.onCommitted(writes, loaded);
      },
      onStoreFailed: (error, input) => error.isRefusal && this.engine.onRefused(error, input),
      onFailed: (error) => machine.onFailed(error),
    });
  }

  open(): Promise<void> {
    return this.#request((resolve, reject) =>
      this.#host.open((error) => (error === null ? resolve() : reject(error))),
    );
  }

  /**
   * Kills the process like `kill -9`: what is not durable is lost, and none of its callbacks run
   * any more.
   */
  kill(): void {
    this.#isAlive = false;
    this.#machine.scheduler.requests -= this.#requests;
    this.#machine.store.crash('process-kill');
    this.#activities.crash();
    this.engine.end(CRASHED);
  }

  #sendMessage<T>(
    contract: Contract<T>,
    data: T,
    envelopeFields: Partial<EnvelopeFields<T>> = {},
  ): Promise<Json> {
    const { address, oscillator } = this.#machine;
    const defaultFields = {
      id: this.#newId(),
      source: address,
      time: oscillator.now(),
      subject: '',
      audience: address,
    };
    const envelope = makeEnvelope(contract, data, { ...defaultFields, ...envelopeFields });
    return this.#deliverWithRetry(contract.type, (acknowledge) =>
      this.#host.deliver(envelope, acknowledge),
    );
  }

  /**
   * Delivers an input to the host, and retries while the host is unavailable or overloaded. A
   * duplicate counts as a success.
   */
  #deliverWithRetry(what: string, deliver: (acknowledge: Acknowledge) => Delivered): Promise<Json> {
    const { scheduler } = this.#machine;
    return this.#request((resolve, reject) => {
      const answer = (refusal: Refusal | null, result: Json = null): void => {
        if (refusal === null || refusal.reason === 'duplicate') {
          resolve(result);
        } else if (refusal.reason === 'unavailable' || refusal.reason === 'overloaded') {
          scheduler.timeline.after(OFFER_AGAIN_MS, offer);
        } else {
          reject(
            new SkeinError(
              refusal.reason,
              `${what} was rejected (${refusal.reason}): ${refusal.detail}`,
            ),
          );
        }
      };
      const offer = this.#whileAlive((): void => {
        const delivered = deliver(answer);
        if (!delivered.ok) answer(delivered.refusal, delivered.result);
      });
      offer();
    });
  }

  /**
   * Runs a request to the host, and counts it as pending until it settles, so that the scheduler
   * keeps running events. If the process has been killed, the promise never settles.
   */
  #request<T>(
    start: (resolve: (value: T) => void, reject: (error: unknown) => void) => void,
  ): Promise<T> {
    if (!this.#isAlive) return new Promise(() => {});
    const count = this.#whileAlive((by: number): void => {
      this.#requests += by;
      this.#machine.scheduler.requests += by;
      this.#machine.scheduler.wake();
    });
    count(1);
    return new Promise<T>(start).finally(() => count(-1));
  }

  #whileAlive<A extends unknown[]>(callback: (...args: A) => void): (...args: A) => void {
    return (...args) => {
      if (this.#isAlive) callback(...args);
    };
  }

  #newId(): Id {
    return Array.from({ length: 4 }, () =>
      this.#machine.random.uint32().toString(16).padStart(8, '0'),
    ).join('') as Id;
  }
}
