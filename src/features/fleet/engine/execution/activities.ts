/**
 * Runs the handlers of a flow's agents as activities of the host. Each activity calls one handler
 * and batches its requests to the flow actor. It also passes the handler each committed entry of
 * its *step log*, which records its steps and their results.
 *
 * - An item (one message at one agent) has the key `<agent>/<message id>`.
 * - A *run*, in this file, is one call of the handler for an item. It ends early if the handler is
 *   *suspended*, because it waits only for a sleep, signal or call.
 * - After a failed commit the host *reloads* the actor from its records. Runs that have already
 *   started keep executing.
 * - A *stream writer* stores the chunks that a handler streams to clients.
 */
import type { RefusedInput } from '../../../../core/host/index.ts';
import { isUnnumberedRun } from '../../../../migrations/features/fleet/engine/unnumbered-runs.ts';
import { HighChurnMap } from '../../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../../core/ports/index.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import { inEmptyContext } from '../../../../platform/empty-context.ts';
import { ActivityError } from '../../../../runtime/embedded/activity.ts';
import { type Agent, NonRetryableError } from '../definition/agent.ts';
import {
  type AgentPayload,
  type Budget,
  FLOW_ACTOR,
  type FlowAgent,
  ITEM_TABLE,
  parseStepKey,
  type Release,
  type Report,
  type RunOutcome,
  type Spend,
  STATE_TABLE,
  statePrefix,
  STEP_TABLE,
  type StepEntry,
  TOOL_TYPE,
} from '../core/index.ts';
import { findAmbiguity, isSystemAgent, offerersByType } from '../core/plan.ts';
import { RunningSteps } from '../operations/running-steps.ts';
import type { StepLink } from './execution-types.ts';
import { type FlowPort, readAll } from '../port.ts';
import { Closers } from './closers.ts';
import type { HandlerServices } from './context-services.ts';
import { agentOfAccount, isMessageAccount, payingAgents } from '../core/limits/payers.ts';
import { createAgentRuntime } from './run-handler.ts';
import type { FlowServices, Isolate, RunIo, SuspendedRun } from './run-services.ts';
import { LetterUpkeep } from '../storage/letter-upkeep.ts';
import { StreamWriters } from '../streams/stream-writer.ts';
import { RunTrace } from '../inspection/tracing.ts';
import type { UserBlobs } from '../storage/user-blobs.ts';
import { askFlow } from '../ask.ts';
import { RELEASE_TABLE } from '../core/canary.ts';
import { hasOtherWriter } from '../storage/state-writers.ts';

const BATCH_REQUESTS_MAX = 256;
const BATCH_CHARS_MAX = 400_000;
const KEPT_HANDLERS_MAX = 1_024;
/**
 * An item becomes a dead letter once the store has rejected this many commits that contained only
 * that item's writes.
 */
const STORE_REJECTIONS_MAX = 2;
// For this long after a rejected commit, each batch has the requests of only one item. The host
// also commits inputs one at a time after a rejection, and this period has to outlast that.
const ISOLATING_MS = 15_000;

export type FlowActivity = (
  payload: AgentPayload,
  io: Pick<RunIo, 'idempotencyKey' | 'signal' | 'renew' | 'onBudgetWait'>,
) => Promise<RunOutcome>;

/** An agent's handler, with its plan (contracts and limits) as resolved for one flow. */
export interface PlannedAgent {
  readonly plan: FlowAgent;
  readonly run: Agent['run'];
}

interface Batch {
  readonly requests: Report[];
  readonly sent: PromiseWithResolvers<void>;
  chars: number;
}

interface Hooks extends Pick<
  FlowServices,
  'holds' | 'findRecipient' | 'readThreads' | 'replayRules' | 'transactionOwner'
> {
  readonly services: HandlerServices | undefined;
  /** The budget of the whole flow. */
  readonly budget: Budget | undefined;
  readonly blobsFor: UserBlobs['storeFor'];
  /**
   * In a cluster: those of the whole node, because it may open a partition again while a step still
   * runs.
   */
  readonly runningSteps?: RunningSteps | undefined;
  readonly confirmReservation?:
    | ((agent: FlowAgent, ceiling?: Spend) => Promise<boolean>)
    | undefined;
  /** In a cluster: whether this node still holds the partition's lease. */
  readonly isHeld?: (() => boolean) | undefined;
  /** Returns why the flow cannot store the contract's encrypted fields, or null if it can. */
  readonly findUnprotected: (contract: Contract) => string | null;
  readonly isolate?: Isolate | undefined;
}

type SharedServices = Omit<
  FlowServices,
  | 'plan'
  | 'blobs'
  | 'link'
  | 'writers'
  | 'runtime'
  | 'isCancelled'
  | 'trace'
  | 'unstored'
  | 'suspended'
  | 'keep'
  | 'describeReservation'
  | 'hasDollarBudget'
  | 'readAdmission'
>;

type Listener = (index: number, entry: StepEntry) => void;

export class FlowActivities {
  readonly table: Readonly<Record<string, FlowActivity>>;
  /**
   * The contracts of the signals that handlers have waited for, by type. A signal that is sent by
   * name is validated against them.
   */
  readonly signalContracts: Map<string, Contract> = new Map();
  readonly #port: FlowPort;
  readonly #plans: ReadonlyMap<string, FlowAgent>;
  readonly #blobsFor: Hooks['blobsFor'];
  readonly #isolate: Hooks['isolate'];
  readonly #isHeld: Hooks['isHeld'];
  /** The state of each agent's canary, by agent name. */
  readonly #releases = new Map<string, Release>();
  /** By item key: the number of the run that was recorded as running when the actor was loaded. */
  readonly #runsAtLoad = new Map<string, number | undefined>();
  /** By item key: the callback that receives new entries of the item's step log. */
  readonly #listeners = new HighChurnMap<string, Listener>();
  /** The keys of the running items that were cancelled. */
  readonly #cancelled = new Set<string>();
  readonly #closers = new Closers();
  /**
   * By item key, oldest first: suspended handlers that stay in memory because their long step log
   * would be slow to replay.
   */
  readonly #suspendedInMemory = new Map<
    string,
    { readonly handler: SuspendedRun; readonly listener: Listener }
  >();
  /**
   * By item key: step results that the store has not confirmed. A step whose commit failed is
   * stored again instead of run again.
   */
  readonly #unstored = new HighChurnMap<string, Map<string, string | null>>();
  /** By item key: the error messages of the commits that the store has rejected. */
  readonly #storeRejections = new Map<string, string[]>();
  readonly #letters: LetterUpkeep;
  readonly #writers: StreamWriters;
  /**
   * By item key: the newest run. An older run that has outlived a reload or its timeout may still
   * be executing beside it.
   */
  readonly #newest = new HighChurnMap<string, { isNewest: boolean }>();
  #loadCount = 0;
  #isolatesUntil = 0;
  #batch: Batch | null = null;

  constructor(agents: readonly PlannedAgent[], port: FlowPort, hooks: Hooks) {
    const offered = new Map(
      agents.flatMap(({ plan }) => plan.offers ?? []).map((one) => [one.type, one]),
    );
    const offerers = offerersByType(agents.map(({ plan }) => plan));
    const hasEncrypted = agents.some(({ plan }) =>
      [...plan.inputs, ...plan.outputs].some((one) => (one.encrypted?.length ?? 0) > 0),
    );

    const { runningSteps = new RunningSteps() } = hooks;
    const services = (plan: FlowAgent): SharedServices => ({
      runningSteps,
      now: () => port.now(),
      after: (ms, callback) => port.after(ms, callback),
      onStorageFailure: (error) => port.onStorageFailure?.(error),
      hasBudget:
        (hooks.budget ?? plan.budget ?? plan.perKey?.budget ?? plan.maxCostUsd) !== undefined &&
        !isSystemAgent(plan.name),
      confirmReservation: hooks.confirmReservation?.bind(null, plan),
      hasOpenWork: (id) => askFlow(port, { ask: 'has-open-work', id }),
      reservationOf: (id) => askFlow(port, { ask: 'reservation', key: `${plan.name}/${id}` }),
      // Only the port of a simulation has no `traceSource`, and only a fleet has an agent that
      // offers `TOOL_TYPE`.
      isSimulated: port.traceSource === undefined,
      hasEncrypted,
      isFleet: offered.has(TOOL_TYPE),
      holds: hooks.holds,
      findRecipient: hooks.findRecipient,
      findBarred: (signal, data) =>
        agents.flatMap(({ plan: { name } }) =>
          !isSystemAgent(name) && hooks.holds?.(plan.name, signal, data, name) ? [name] : [],
        ),
      replayRules: hooks.replayRules,
      transactionOwner: hooks.transactionOwner,
      readThreads: hooks.readThreads,
      readState: async (owner) =>
        (await readAll(port, STATE_TABLE, statePrefix(owner))).map(({ value }) => value),
      hasOtherWriter: (owner, user) => hasOtherWriter(port, owner, user),
      findUncallable: (contract) =>
        findAmbiguity(contract.type, offerers.get(contract.type)) ??
        findUncallable(contract, offered.get(contract.type)) ??
        hooks.findUnprotected(contract),
      onSignalContract: (contract) => {
        this.signalContracts.set(contract.type, contract);
        const problem = hooks.findUnprotected(contract);
        if (problem !== null) throw new NonRetryableError(problem);
      },
    });

    this.#port = port;
    this.#plans = new Map(agents.map(({ plan }) => [plan.name, plan]));
    this.#writers = new StreamWriters(port, (key, write, chars, onSend) =>
      this.#send({ key, run: 0, ...write }, chars, onSend),
    );
    this.#letters = new LetterUpkeep(port, (request) =>
      this.#send({ key: '', run: 0, ...request }, 0),
    );
    this.#blobsFor = hooks.blobsFor;
    this.#isolate = hooks.isolate;
    this.#isHeld = hooks.isHeld;
    this.table = Object.fromEntries(
      agents.map((agent) => [
        `flow.${agent.plan.name}`,
        this.#createActivity(agent, services(agent.plan), hooks),
      ]),
    );
  }

  /**
   * Updates the in-memory state from the actor's committed writes. `loaded` means that `writes` has
   * all records, after a load.
   */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) {
      this.#loadCount += 1;
      this.#runsAtLoad.clear();
      this.#suspendedInMemory.clear();
    }

    this.#letters.onCommitted(writes, loaded);
    for (const { actor, table, key, value } of writes) {
      if (actor !== FLOW_ACTOR) continue;
      if (value === null) {
        if (table !== ITEM_TABLE) continue;
        for (const map of [this.#suspendedInMemory, this.#unstored, this.#storeRejections]) {
          map.delete(key);
        }
        this.#writers.close(key);
      } else if (table === STEP_TABLE) {
        const [item, index] = parseStepKey(key);
        (this.#suspendedInMemory.get(item)?.listener ?? this.#listeners.get(item))?.(
          index,
          parseRecordValue(STEP_TABLE, value),
        );
        // The table `release` has the state of each agent's canary.
      } else if (table === RELEASE_TABLE) {
        this.#releases.set(key, parseRecordValue(RELEASE_TABLE, value));
      } else if (
        !loaded &&
        table === ITEM_TABLE &&
        value.includes('"cancelled":true') &&
        this.#listeners.has(key)
      ) {
        this.#cancelled.add(key);
      } else if (loaded && table === ITEM_TABLE && value.includes('"running":true')) {
        const { running, run } = parseRecordValue(ITEM_TABLE, value);
        if (running) this.#runsAtLoad.set(key, run);
      }
    }
  }

  /**
   * Called when the store has rejected a commit. `input` is set if the commit is known to have
   * contained only that input.
   */
  onRefused(error: Error, input: RefusedInput | null): void {
    this.#isolatesUntil = this.#port.now() + ISOLATING_MS;
    const key =
      input !== null && 'key' in input && input.actor === FLOW_ACTOR ? input.key : undefined;
    if (key !== undefined) {
      this.#storeRejections.set(key, [...(this.#storeRejections.get(key) ?? []), error.message]);
    }
  }

  /** Closes the stream writers. Call it when the flow has ended. */
  end(): void {
    this.#writers.close();
  }

  async release(): Promise<void> {
    await this.#closers.close();
  }

  /**
   * Returns the activity for one agent. It checks that the run may start, connects the handler to
   * its step log, and calls the handler.
   */
  #createActivity(
    { plan, run }: PlannedAgent,
    services: SharedServices,
    hooks: Hooks,
  ): FlowActivity {
    const runtime = createAgentRuntime(
      plan,
      { fleet: hooks.services, closers: this.#closers },
      hooks.budget,
    );
    const activity: FlowActivity = async (payload, io) => {
      const key = `${plan.name}/${payload.message.id}`;
      // The host restarts an interrupted activity by itself, but only the actor may decide to call
      // the handler again. So report a run that was started before the load as interrupted.
      if (isUnnumberedRun(payload) || this.#runsAtLoad.get(key) === payload.run) {
        return { interrupted: true };
      }
      if (this.#isHeld?.() === false) return { interrupted: true };
      this.#runsAtLoad.delete(key);

      const release = this.#releases.get(plan.name);
      // Do not start a canary version that has been rolled back since the run was scheduled, unless
      // the agent is at-most-once.
      const isRolledBack = release?.state === 'rolled-back' && release.edition === payload.edition;
      if (isRolledBack && plan.kind !== 'once') {
        throw new ActivityError(`canary version ${release.edition} was rolled back`, {
          retryable: false,
        });
      }
      const rejections = this.#storeRejections.get(key);
      if (rejections !== undefined && rejections.length >= STORE_REJECTIONS_MAX) {
        throw storeRejectionError(rejections.at(-1)!);
      }

      const kept = this.#suspendedInMemory.get(key);
      let listener = kept?.listener;
      if (listener !== undefined) this.#listeners.set(key, listener);
      this.#suspendedInMemory.delete(key);

      const { traceSource } = this.#port;
      const trace =
        traceSource === undefined ? null : RunTrace.start(traceSource, plan.name, payload);
      const loads = this.#loadCount;
      const thisRun = { isNewest: true };
      const earlier = this.#newest.get(key);
      if (earlier !== undefined) earlier.isNewest = false;
      this.#newest.set(key, thisRun);

      const progress = payload.isSuspect === true ? Promise.withResolvers<void>() : undefined;
      const link: StepLink = {
        request: async (request, chars) => {
          const report = { key, run: payload.run!, ...request };
          await this.#send(
            trace?.packed === undefined ? report : { ...report, trace: trace.packed },
            chars,
          );
          if (this.#loadCount !== loads) {
            throw new Error('the host has reloaded since the handler started');
          }
          if (request.do === 'store') progress?.resolve();
        },
        isHeld: () => this.#loadCount === loads && this.#isHeld?.() !== false,
        defer: (callback) => this.#port.defer(callback),
        follow: (receive) => {
          listener = inOrder(receive);
          this.#listeners.set(key, listener);
          // An earlier run's stream writer may have appended log entries since this run was
          // started, so read the log in that case too.
          return payload.hasSteps === true || this.#writers.find(key) !== undefined
            ? this.#readLog(key, listener)
            : null;
        },
      };

      const flow: FlowServices = {
        ...services,
        plan,
        blobs: this.#blobsFor(payload.message.user, io.signal),
        link,
        writers: {
          find: () => this.#writers.find(key),
          open: () =>
            this.#writers.open(key, this.#blobsFor(payload.message.user), payload.message.relay),
          run: thisRun,
        },
        runtime,
        hasDollarBudget:
          runtime.hasDollarBudget ||
          payload.payers?.some((payer) => this.#paysDollars(payer)) === true,
        trace,
        isCancelled: () => this.#cancelled.has(key) && payload.compensating === undefined,
        unstored: this.#unstoredResults(key),
        suspended: kept?.handler,
        keep: (handler) => this.#keepInMemory(key, handler, listener!),
        describeReservation: (id) => askFlow(this.#port, { ask: 'call-reservation', key, id }),
        readAdmission: (at) => askFlow(this.#port, { ask: 'admission', key, at }),
        ...(payload.payers &&
          !isSystemAgent(plan.name) &&
          this.#payersServices(plan, payload, hooks)),
      };

      const start = (): Promise<RunOutcome> =>
        trace === null
          ? run(payload, io, flow)
          : trace.run(() => run(payload, io, flow), link, io.signal);
      try {
        // A system agent runs no user code, and other handlers wait for it.
        if (this.#isolate === undefined || isSystemAgent(plan.name)) return await start();
        let isStopped = false;
        return await this.#isolate({
          signal: io.signal,
          suspect: progress && { isBlamed: payload.isBlamed === true, cleared: progress.promise },
          stopTimeLimit: () => {
            isStopped = true;
            io.renew?.(Infinity);
          },
          start: () => {
            if (isStopped) io.renew?.(plan.timeoutMs);
            return start();
          },
        });
      } finally {
        if (thisRun.isNewest) this.#newest.delete(key);
        this.#cancelled.delete(key);
        if (this.#listeners.get(key) === listener) this.#listeners.delete(key);
      }
    };
    // The host may start it in the turn of whichever caller woke the host.
    return (payload, io) => inEmptyContext(() => activity(payload, io));
  }

  /** A message that was called is under the budgets of its callers too. */
  #payersServices(
    plan: FlowAgent,
    payload: AgentPayload,
    { confirmReservation: confirm }: Hooks,
  ): Pick<FlowServices, 'hasBudget' | 'confirmReservation'> {
    const plans = [plan, ...payingAgents(payload).flatMap((name) => this.#plans.get(name) ?? [])];
    const confirmReservation =
      confirm &&
      (async (ceiling?: Spend) =>
        (await Promise.all(plans.map((one) => confirm(one, ceiling)))).every(Boolean));
    return { hasBudget: true, confirmReservation };
  }

  #paysDollars(payer: string): boolean {
    const plan = this.#plans.get(agentOfAccount(payer));
    return (
      isMessageAccount(payer) ||
      (payer === plan?.name ? plan.budget : plan?.perKey?.budget)?.usd !== undefined
    );
  }

  #keepInMemory(key: string, handler: SuspendedRun, listener: Listener): void {
    if (this.#runsAtLoad.has(key)) return; // the handler has missed log entries during a reload
    this.#suspendedInMemory.set(key, { handler, listener });
    if (this.#suspendedInMemory.size > KEPT_HANDLERS_MAX) {
      this.#suspendedInMemory.delete(this.#suspendedInMemory.keys().next().value!);
    }
  }

  #unstoredResults(item: string): FlowServices['unstored'] {
    const all = this.#unstored;
    return {
      get: (key) => all.get(item)?.get(key),
      set: (key, result) =>
        all.set(item, (all.get(item) ?? new Map<string, string | null>()).set(key, result)),
      delete: (key) =>
        all.get(item)?.delete(key) === true && all.get(item)!.size === 0 && all.delete(item),
    };
  }

  async #readLog(item: string, listener: Listener): Promise<void> {
    for (const { key, value } of await readAll(this.#port, STEP_TABLE, `${item}/`)) {
      listener(parseStepKey(key)[1], value);
    }
  }

  /**
   * Adds a request to the current batch. Handlers that were woken by the same commit make their
   * next requests in the same tick, and a batch delivers them to the actor as one input. The
   * requests that `onSend` makes for the same item join the same batch.
   */
  #send(report: Report, chars: number, onSend?: () => void): Promise<void> {
    // Shortly after a rejected commit, a batch contains the requests of only one item, so that the
    // next rejection identifies the item.
    const needsOwnBatch =
      this.#isolatesUntil > 0 &&
      this.#batch?.requests[0]!.key !== report.key &&
      this.#port.now() < this.#isolatesUntil;
    if (needsOwnBatch) this.#flush();

    if (this.#batch === null) {
      this.#batch = { requests: [], sent: Promise.withResolvers(), chars: 0 };
      queueMicrotask(this.#flush);
    }
    const batch = this.#batch;
    batch.chars += chars;
    batch.requests.push(report);
    onSend?.();

    if (batch.requests.length >= BATCH_REQUESTS_MAX || batch.chars >= BATCH_CHARS_MAX) {
      this.#flush();
    }
    return batch.sent.promise;
  }

  readonly #flush = (): void => {
    if (this.#batch === null) return;
    const { requests, sent } = this.#batch;
    this.#batch = null;
    // What the host does next is no part of the handler that has made the request.
    inEmptyContext(() => this.#port.report(requests)).then(() => sent.resolve(), sent.reject);
  };
}

/**
 * The error for an item whose writes the store rejects. The store's message may quote the offending
 * data, so it is reduced to printable ASCII, which the dead letter can store.
 */
function storeRejectionError(message: string): ActivityError {
  const detail = message.replaceAll(/[^ -~]/g, '?');
  return new ActivityError(
    `the store refuses a result, the state or an output of this message: ${detail}`,
    { retryable: false },
  );
}

/**
 * Wraps `receive` so that it gets each log entry once and in order. Entries come both from a read
 * and from commits, which may overlap or overtake each other.
 */
function inOrder(receive: (entry: StepEntry) => void): Listener {
  let early: Map<number, StepEntry> | null = null;
  let next = 0;
  return (index, entry) => {
    if (index > next) (early ??= new Map()).set(index, entry);
    if (index !== next) return;
    for (let one: StepEntry | undefined = entry; one !== undefined; one = early?.get(next)) {
      next += 1;
      receive(one);
    }
  };
}

/**
 * Why a handler cannot call this contract, or null if it can. The risk `gated` means that each
 * message must pass the policy gate.
 */
function findUncallable(
  { type, hash, risk }: Contract,
  offered: Contract | undefined,
): string | null {
  if (offered === undefined) return `no agent offers ${type}: add it to the "offers" of one`;
  if (offered.hash !== hash) {
    return `${type} differs from the contract that is offered: use the same definition`;
  }
  return risk === 'gated'
    ? `${type} is gated, and a call does not pass the policy gate for messages: emit it instead`
    : null;
}
