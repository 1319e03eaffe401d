/**
 * One simulated run of a fleet: its machine (the state that survives a crash), the processes that
 * succeed each other after crashes, and the faults that the seed determines. `scheduler` runs the
 * events of its `timeline` in virtual time.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { type Random, seededRandom, SkeinError } from '../../../core/kernel/index.ts';
import { hostAddress } from '../../../platform/host-address.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { blobPath, type Blobs, openOperator } from '../../../runtime/embedded/index.ts';
import { EPOCH, Oscillator, SimStore } from '../../../runtime/simulation/index.ts';
import { setUpApprovals } from '../engine/approvals/approval-setup.ts';
import { readApprovers, signDecision } from '../engine/approvals/approval-signature.ts';
import { type ApprovalRequest, pendingApprovals } from '../engine/approvals/approval-store.ts';
import {
  APPROVAL_TABLE,
  type ApprovalDecision,
  type ApprovalRecord,
} from '../engine/core/approvals.ts';
import { NonRetryableError } from '../engine/index.ts';
import { FLOW_REALM } from '../engine/inspection/inspect.ts';
import { describeFlow } from '../engine/definition/description.ts';
import type { HostInternals } from '../engine/open.ts';
import { ClockReport, type Timetable } from '../schedules/schedules.ts';
import { localProbe } from '../shards/probe.ts';
import type { FleetDefinition } from '../types.ts';
import { SimulatedMemories } from './memories.ts';
import { CRASHED, type Machine, SimulatedProcess } from './process.ts';
import { ReplayComparison } from './replay-comparison.ts';
import { Scheduler } from './scheduler.ts';
import type { SimulateOptions } from './types.ts';
import type { HandlerMesh } from '../mesh/handler-methods.ts';

const CRASHES_MAX = 3;
/**
 * Each seed picks one of these crash chances per event, and one of the maximum delays below.
 * Varying them finds some bugs much sooner than a fixed rate does.
 */
const CRASH_CHANCES = [0.005, 0.02, 0.05];
const DELAYS_MS = [0, 5, 200];
const DUPLICATE_CHANCE = 0.2;
const STORAGE_ERROR_CHANCE = 0.03;

export class World {
  readonly scheduler: Scheduler = new Scheduler();
  crashes = 0;
  duplicates = 0;
  readonly replays: ReplayComparison;
  readonly #machine: Machine;
  readonly #definition: FleetDefinition;
  readonly #faults: Random;
  readonly #duplicateChance: number;
  readonly #approvals = new Map<string, ApprovalRecord>();
  readonly #failure = Promise.withResolvers<never>();
  /** Null between a crash and the restart. */
  #process: SimulatedProcess | null = null;
  #opened: PromiseWithResolvers<SimulatedProcess> = Promise.withResolvers();

  /**
   * Builds the fleet on stand-ins for its memory, remote calls, feature flags and mesh, sets up the
   * machine, and starts the first process.
   */
  constructor(
    definition: FleetDefinition,
    seed: number,
    { faults = {}, startAt, onCall, onMesh, flags = {} }: SimulateOptions,
  ) {
    const { timeline } = this.scheduler;
    const random = seededRandom(`fleet/${seed}`);
    const {
      crashes = CRASHES_MAX,
      duplicates = true,
      delays = true,
      storageErrors = 0,
    } = faults === false ? NO_FAULTS : faults;
    const storageFaults = random.stream('storage');
    let storageErrorsLeft = storageErrors;
    const call = async (type: string, data: unknown): Promise<{ result: unknown; by: string }> => {
      if (onCall === undefined) {
        throw new NonRetryableError(
          `no agent of the fleet offers ${type}: answer it with the option onCall`,
        );
      }
      return { result: (await onCall(type, data)) ?? null, by: 'onCall' };
    };
    const settings = new Map(
      Object.entries(flags).map(([flag, value]) => [
        flag,
        { value, percent: 100, by: '', reason: '', at: 0 },
      ]),
    );
    const services = {
      memory: new SimulatedMemories(() => this.now),
      remote: { call },
      flags: { read: () => Promise.resolve(settings) },
      approvalSeed: () => Promise.resolve(new Uint8Array(32)),
    };
    const shards = localProbe((use) => this.attempt(({ engine }) => use(engine.client)));
    const mesh: HandlerMesh | undefined = onMesh && {
      run: async ({ kind, type, data }) => (await onMesh(kind, type, data)) ?? null,
      abort: async () => {},
    };
    const { options, internals } = definition.compose({ ...services, mesh, shards });
    const address = hostAddress(FLOW_REALM, options.name);
    this.replays = new ReplayComparison(options.strictReplay);
    const description = describeFlow(
      { ...options, ...internals, replayObserver: this.replays },
      address,
    );
    const { agents, inputs, outputs } = description.plan;
    const { restriction } = internals as HostInternals;
    const { name, onApproval, rules = [] } = options;
    const approvals = setUpApprovals({
      name,
      address,
      agents,
      inputs,
      outputs,
      restriction,
      onApproval,
    });
    this.#definition = definition;
    this.#faults = random.stream('faults');
    this.#duplicateChance = duplicates ? DUPLICATE_CHANCE : 0;
    const delayMsMax = delays ? this.#pick(DELAYS_MS) : 0;
    const crashChance = this.#pick(CRASH_CHANCES);
    // Policies read the operator's key and large payloads from files, so those use a real temporary
    // directory.
    const home = mkdtempSync(join(tmpdir(), 'skein-simulation-'));
    const host = basename(address);
    this.#machine = {
      scheduler: this.scheduler,
      random: random.stream('machine'),
      seed,
      address,
      home,
      store: new SimStore({
        timeline,
        realm: FLOW_REALM,
        host,
        random: random.stream('store'),
        commitDelayMax: () => 1 + delayMsMax,
        // The probability that the next commit fails. It is drawn here as 0 or 1, so that the
        // failures can be limited in number.
        commitFailed: () =>
          Number(
            storageErrorsLeft > 0 &&
              storageFaults.chance(STORAGE_ERROR_CHANCE) &&
              storageErrorsLeft-- > 0,
          ),
      }),
      oscillator: new Oscillator(timeline, (startAt?.getTime() ?? EPOCH) - EPOCH),
      blobs: synchronousBlobs(join(home, 'hosts', host, 'blobs')),
      description,
      approvals,
      rules,
      delayMsMax,
      onCommitted: (writes, loaded) => this.#onCommitted(writes, loaded),
      onFailed: (error) => this.#failure.reject(error),
    };
    this.scheduler.onEvent = () => {
      if (this.crashes < crashes && this.#faults.chance(crashChance)) this.crash();
    };
    this.#start();
  }

  get now(): number {
    return this.#machine.oscillator.now();
  }

  /** Rejects if the host fails permanently. */
  get failure(): Promise<never> {
    return this.#failure.promise;
  }

  /** Calls the running process, and its successor if it is killed first. */
  async attempt<T>(call: (process: SimulatedProcess) => Promise<T>): Promise<T> {
    for (;;) {
      const process = await this.#opened.promise;
      try {
        return await process.engine.client.guard(() => call(process));
      } catch (error) {
        if (error !== CRASHED) throw error;
      }
    }
  }

  /**
   * Like `attempt`, but sometimes calls twice, as a sender would that missed the acknowledgement.
   */
  async deliver<T>(call: (process: SimulatedProcess) => Promise<T>): Promise<T> {
    const first = this.attempt(call);
    if (!this.#faults.chance(this.#duplicateChance)) return first;
    this.duplicates += 1;
    return (await Promise.all([first, this.attempt(call)]))[0];
  }

  crash(): void {
    const process = this.#process;
    if (process === null) return;
    this.crashes += 1;
    this.#process = null;
    const waiting = this.#opened;
    this.#opened = Promise.withResolvers();
    // Redirects callers that were waiting for a process that never finished opening.
    waiting.resolve(this.#opened.promise);
    process.kill();
    this.#machine.scheduler.timeline.after(
      1 + this.#faults.below(1 + 5 * this.#machine.delayMsMax),
      () => this.#start(),
    );
    void process.engine.release();
  }

  approvals(): readonly ApprovalRequest[] {
    const { address, home } = this.#machine;
    const store = join(home, 'hosts', basename(address), 'store.db');
    return pendingApprovals([
      { name: this.#definition.name, address, store, records: [...this.#approvals.values()] },
    ]);
  }

  /** Approves or rejects a pending request, signed with the simulation's own operator key. */
  async decide(id: string, decision: ApprovalDecision['decision'], comment: string): Promise<void> {
    const request = this.approvals().find((one) => one.id === id);
    if (request === undefined) {
      throw new SkeinError('not-found', `${id} is not waiting for approval`);
    }
    const operator = openOperator(join(this.#machine.home, 'operator.seed'));
    const { role } = readApprovers(this.#machine.home, operator)[0]!;
    const signed = signDecision(
      { message: request.messageId, hash: request.hash, decision, comment, at: this.now },
      operator,
      role,
    );
    await this.attempt(async ({ commands }) => {
      // The decision became durable just before a crash.
      if (!this.approvals().some((one) => one.id === id)) return;
      const answer = await commands['approval']!({ verb: 'approval', decision: { ...signed } });
      if (!answer.ok) throw new SkeinError('invalid-decision', answer.detail);
    });
  }

  async close(): Promise<void> {
    const process = this.#process;
    process?.kill();
    await process?.engine.release();
    rmSync(this.#machine.home, { recursive: true, force: true });
  }

  #start(): void {
    const process = new SimulatedProcess(this.#machine);
    const opened = this.#opened;
    this.#process = process;
    process.open().then(() => {
      opened.resolve(process);
      for (const timetable of this.#definition.timetables) this.#tick(process, timetable);
    }, this.#failure.reject);
  }

  /**
   * Sends the current time to a cron schedule, now and whenever the schedule is due, for as long as
   * the process lives.
   */
  #tick(process: SimulatedProcess, timetable: Timetable): void {
    if (process !== this.#process) return;
    const { now } = this;
    // A failure can be ignored, because the next `ClockReport` emits whatever this one missed.
    process.engine.client.send(ClockReport, { schedule: timetable.name, now }).catch(() => {});
    const next = timetable.next(now);
    if (next !== null) {
      this.scheduler.timeline.after(next - now, () => this.#tick(process, timetable));
    }
  }

  /**
   * Keeps `#approvals` equal to the stored approval requests. `loaded` means that `writes` has all
   * records, after a load.
   */
  #onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) this.#approvals.clear();
    for (const { table, key, value } of writes) {
      if (table !== APPROVAL_TABLE) continue;
      if (value === null) this.#approvals.delete(key);
      else this.#approvals.set(key, parseRecordValue(APPROVAL_TABLE, value));
    }
    this.#machine.approvals.onCommitted(writes, loaded);
  }

  #pick(choices: readonly number[]): number {
    return choices[this.#faults.below(choices.length)]!;
  }
}

const NO_FAULTS = { crashes: 0, duplicates: false, delays: false, storageErrors: 0 };

/**
 * A blob store with synchronous I/O. Asynchronous file operations would finish in an order that
 * does not depend on the seed.
 */
function synchronousBlobs(directory: string): Blobs {
  return {
    async put(content) {
      const sha256 = createHash('sha256').update(content).digest('hex');
      mkdirSync(dirname(blobPath(directory, sha256)), { recursive: true });
      writeFileSync(blobPath(directory, sha256), content);
      return { sha256, bytes: Buffer.byteLength(content) };
    },
    get: async ({ sha256 }) => readFileSync(blobPath(directory, sha256)),
  };
}
