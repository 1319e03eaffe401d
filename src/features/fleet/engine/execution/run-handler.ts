/**
 * Runs a handler once: loads its input and state, builds its context (`ctx`), and turns what it did
 * into the activity's outcome.
 *
 * `Execution` replays the stored steps and suspends the run when the handler can only wait.
 * `Operations` implements steps, waits and calls, and `Publisher` implements streaming. `said` are
 * the emitted messages.
 *
 * Some runs are special:
 * - `flow` is undefined: there is no host, as in a replay or a fuzz test. Steps without a stored
 *   result run only if `io.dry` is set.
 * - `payload.compensating`: the run only undoes finished steps, with the functions that
 *   `ctx.onAbort` registered.
 * - `io.isCheck`: the run only tests whether the handler's code still matches the stored steps.
 */
import { randomBytes } from 'node:crypto';
import {
  canonicalJson,
  checkArgument,
  CancelledError,
  InvalidDataError,
  InvalidOptionError,
  is,
  type Json,
  sha256Hex,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../../core/protocol/index.ts';
import { CALLBACK_STEP, parseCallbackToken } from '../client/callbacks.ts';
import { findRethrown } from './failed-operations.ts';
import type { AgentContext, AgentRuntime, Callback, SignalOptions } from '../definition/context.ts';
import {
  type AgentPayload,
  type Budget,
  type Emitted,
  COMPENSATIONS,
  EMITTED,
  findUndeclared,
  type FlowAgent,
  type RunOutcome,
  type Completed,
} from '../core/index.ts';
import { isSystemAgent } from '../core/plan.ts';
import { throwInterrupted, toActivityError } from './activity-errors.ts';
import type { Pause, RunEnd, StepLink } from './execution-types.ts';
import { Execution } from './execution.ts';
import { asFinal } from '../failures.ts';
import { currentBranch } from './call-sites.ts';
import { bindToItem, type MapItem, placeInTool } from '../operations/map-items.ts';
import { MessageOperations } from '../operations/message-operations.ts';
import type { Meter } from '../operations/meter.ts';
import { shields } from '../operations/shields.ts';
import { offlineLink } from '../testing/offline.ts';
import { deterministicHex, Operations, splitIntoParts } from '../operations/operations.ts';
import { acceptPayload, staysInline, storePayload } from '../storage/payloads.ts';
import { withHandlerUser } from './handler-user.ts';
import { Closers } from './closers.ts';
import {
  AGENT_SERVICES,
  type AgentServices,
  agentServices,
  attachRunServices,
  type RunServices,
  type ServedRuntime,
} from './context-services.ts';
import { Publisher } from '../streams/publisher.ts';
import { trackWrappedCalls } from '../operations/race.ts';
import { ReplayCheck, replayRules } from './replay-check.ts';
import { RunCleanup } from './run-cleanup.ts';
import { RunEnvironment } from './run-environment.ts';
import type { FlowServices, RunIo, SuspendedRun } from './run-services.ts';
import { withAttempt, withSignal } from './run-signal.ts';
import { readStoredInput } from './stored-input.ts';
import { acceptEmitOptions, type EmitOptions } from '../client/send-options.ts';
import { transactionStep } from '../transactions/transaction-step.ts';
import { HandlerState, type StateDefinition } from '../storage/handler-state.ts';
import { acceptSpend } from '../definition/usage.ts';
import { observeSdks } from '../spending/observe-sdks.ts';
import { RunSpending } from '../spending/run-spending.ts';
import { estimateFlag } from '../../../../core/kernel/cost-estimate.ts';
import { describeLeftovers, guardMethod } from './unawaited.ts';
import { hasThreads } from '../core/threads.ts';
import { CausedWork, type WorkContract, workKey } from './work-ids.ts';

/** How many step names of a run are listed in the ledger. */
const AUDITED_STEPS_MAX = 100;
// A suspended handler stays in memory once its step log has this many entries; a shorter log is
// cheap to replay.
const KEEP_IN_MEMORY_ENTRIES_MIN = 32;
// Up to this many emitted messages always fit into an outcome. If there are more, those that do not
// fit are staged: sent to the actor ahead of the outcome.
const UNSTAGED_MAX = 2;

export type AnyHandler = (data: never, ctx: never) => unknown;

/** The members of a context that are the same inside a step. */
type ContextFields = Omit<AgentContext, 'signal' | 'attempt'>;

interface Definition {
  readonly plan: FlowAgent;
  readonly handler: AnyHandler;
  readonly state: StateDefinition;
}

/**
 * Runs a handler, or continues one that is suspended in memory. Rejects with an `ActivityError`.
 */
export async function runHandler(
  agent: Definition,
  payload: AgentPayload,
  io: RunIo,
  flow?: FlowServices,
): Promise<RunOutcome> {
  let closers: Closers | undefined;
  try {
    const runtime =
      flow?.runtime ??
      createAgentRuntime(agent.plan, { fleet: io.services, closers: (closers = new Closers()) });
    return await (flow?.suspended?.resume(payload, io, flow) ??
      new HandlerRun(agent, payload, io, flow).run(runtime));
  } catch (error) {
    throw toActivityError({ is: 'threw', error });
  } finally {
    if (closers !== undefined) await closers.close();
  }
}

export function createAgentRuntime(
  { name, outputs, offers = [], budget, perKey, maxCostUsd }: FlowAgent,
  services: AgentServices,
  flowBudget?: Budget,
): ServedRuntime {
  return {
    name,
    outputs,
    offers,
    hasDollarBudget:
      (maxCostUsd ?? budget?.usd ?? perKey?.budget?.usd ?? flowBudget?.usd) !== undefined,
    onClose: (close) => void services.closers.add(close),
    [AGENT_SERVICES]: services,
  };
}

class HandlerRun implements SuspendedRun {
  readonly #agent: Definition;
  readonly #plan: FlowAgent;
  readonly #idempotencyKey: string;
  readonly #execution: Execution;
  readonly #operations: Operations;
  readonly #publisher: Publisher;
  readonly #emitted: ({ readonly contract: Contract; readonly data: Json } & Pick<
    Emitted,
    'workId' | 'ttl'
  >)[] = [];
  readonly #causedWork: CausedWork | undefined;
  readonly #beforeCommit: (() => Promise<void>)[] = [];
  readonly #replayCheck: ReplayCheck;
  /** The functions of `ctx.onExit`. Once they have run, the handler cannot continue in memory. */
  #cleanup: RunCleanup | null = null;
  /** The environment of the last run that has ended. */
  #endedEnvironment: RunEnvironment | null = null;
  #payload: AgentPayload;
  #environment: RunEnvironment;
  #link: StepLink;
  readonly #state: HandlerState;
  readonly #spending: RunSpending;
  #randomCount = 0;
  /** Set once the outcome has taken the emitted messages and the state. */
  #isComplete = false;
  /**
   * Whether the handler has read `ctx.signal`. A suspension aborts that signal, so the handler
   * cannot then continue in memory.
   */
  #hasReadAbortSignal = false;
  /** Restores the time limit, which is lifted while an at-most-once handler waits in memory. */
  #restoreTimeLimit: (() => void) | null = null;

  constructor(agent: Definition, payload: AgentPayload, io: RunIo, flow: FlowServices | undefined) {
    const stableKey = workKey(agent.plan.name, payload);
    // `requestKey` is set for a request that may go to several shards in turn. `restart` is a salt
    // that gives a restarted message new keys.
    const key = stableKey ?? payload.requestKey ?? io.idempotencyKey;
    const idempotencyKey =
      payload.restart === undefined ? key : `${key}~${payload.restart.slice(-12)}`;
    // An at-most-once handler must not be run again from the top, so it waits in memory.
    const canSuspend = flow === undefined || agent.plan.kind !== 'once';

    this.#agent = agent;
    this.#plan = flow?.plan ?? {
      ...agent.plan,
      outputs: [...agent.plan.outputs, ...(io.systemOutputs ?? [])],
    };
    this.#payload = payload;
    this.#idempotencyKey = idempotencyKey;
    this.#state = new HandlerState(agent.state);
    this.#environment = new RunEnvironment(agent.plan, io, flow);
    this.#link = flow?.link ?? offlineLink(payload.steps ?? []);

    const onProgress = (): void => {
      this.#restoreTimeLimit?.();
      this.#restoreTimeLimit =
        !canSuspend && execution.hasPaused ? this.#environment.extend(Infinity) : null;
      this.#environment.renew();
    };
    const pause: Pause = (ms, then) => this.#environment.pause(ms, then);
    const rules = replayRules(this.#environment);
    this.#replayCheck = new ReplayCheck(
      { plan: agent.plan, handler: agent.handler, payload, idempotencyKey },
      rules,
    );
    const execution: Execution = new Execution(this.#link, io.signal, {
      handler: agent.handler,
      canSuspend,
      timeoutMs: agent.plan.timeoutMs,
      isWoken: payload.isWoken === true,
      isCheck: io.isCheck === true,
      idempotencyKey,
      pause,
      replayCheck: this.#replayCheck,
      onProgress,
      onLateWork: (what) => this.#reportLateWork(what),
    });
    this.#execution = execution;

    this.#causedWork =
      stableKey === undefined
        ? undefined
        : new CausedWork(stableKey, payload, () => this.#currentPlace());
    const environment = (): RunEnvironment => this.#environment;
    const publisher = (this.#publisher = new Publisher(
      execution,
      () => this.#environment.flow?.writers,
      payload.attributes,
    ));
    this.#spending = new RunSpending(execution, environment, () => this.#payload);
    observeSdks();
    this.#operations = new Operations(
      {
        execution,
        publisher,
        spending: this.#spending,
        environment,
        payload,
        idempotencyKey,
        agent: agent.plan,
      },
      this.#causedWork,
    );
  }

  async run(runtime: AgentRuntime): Promise<RunOutcome> {
    const { message, compensating } = this.#payload;
    const { blobs, io, flow } = this.#environment;

    const pendingWrites = this.#publisher.takeOver();
    if (pendingWrites !== null) await pendingWrites;
    const loadingLog = this.#link.follow(this.#execution.receive);
    if (loadingLog !== null) await loadingLog.catch(throwInterrupted);
    if (compensating !== true) this.#publisher.discardUnfinished();

    const { unknownStep, ambiguity } = this.#execution.log;
    if (unknownStep !== null) {
      throw asFinal(
        new InvalidOptionError(
          `the retry was to start from ${JSON.stringify(unknownStep)}, but ${ambiguity ?? 'this message has no such step'}`,
        ),
      );
    }

    const state = await this.#state.load(this.#payload, flow, blobs, throwInterrupted);
    const data = await readStoredInput(this.#plan, message, blobs);

    const isReplayOnly = compensating === true || io.isCheck === true;
    const cancelled = isReplayOnly ? new AbortController() : null;
    const services: RunServices = {
      execution: this.#execution,
      beginShield: shields(this.#execution, this.#publisher, this.#operations.steps),
      payers: this.#payload.payers,
      priority: this.#payload.priority,
      hasOpenWork: flow?.hasOpenWork,
      meter: this.#plan.isMetered === true ? this.#meter() : undefined,
      threads:
        flow !== undefined && hasThreads(this.#plan)
          ? { read: flow.readThreads, flush: () => this.#publisher.flush() }
          : undefined,
    };
    const ctx = this.#context(data, state, runtime, services, cancelled?.signal);
    const isRunning = (): boolean => this.#endedEnvironment !== this.#environment;
    const callAsUser = (): unknown =>
      withHandlerUser(message.user, isRunning, () =>
        this.#agent.handler(data as never, ctx as never),
      );
    // Skein's own agents account for their model calls themselves.
    const isOwnAgent = this.#plan.isMetered === true || isSystemAgent(this.#plan.name);
    const callHandler = isOwnAgent
      ? callAsUser
      : (): unknown => this.#spending.outsideSteps.run(callAsUser);
    const signApproval = agentServices(ctx).fleet?.signApproval;
    const field = this.#plan.inputs.find(({ type }) => type === message.type)?.approval;
    const isSigned = signApproval !== undefined && field !== undefined;
    const handler = isSigned
      ? (): unknown => signApproval(ctx, field).then(callHandler)
      : callHandler;
    if (cancelled !== null) {
      return this.#finish(await this.#execution.run(() => this.#compensate(handler, cancelled)));
    }
    return this.#finish(await this.#execution.run(handler, () => services.beforeReturn?.()));
  }

  /**
   * Continues the suspended handler where it left off. That is possible only in the very next run,
   * with the same attempt and version. Otherwise it returns undefined, and the handler has to run
   * again from the top.
   */
  resume(payload: AgentPayload, io: RunIo, flow: FlowServices): Promise<RunOutcome> | undefined {
    const { attempt, edition: version, run = 0 } = this.#payload;
    const isNext =
      payload.run === run + 1 && payload.attempt === attempt && payload.edition === version;
    if (
      !isNext ||
      payload.compensating === true ||
      payload.isWoken === true ||
      !this.#canContinue
    ) {
      return undefined;
    }
    this.#payload = payload;
    this.#environment = new RunEnvironment(this.#agent.plan, io, flow);
    this.#link = flow.link;
    return this.#execution.resume(flow.link, io.signal).then((end) => this.#finish(end));
  }

  get #canContinue(): boolean {
    if (this.#cleanup !== null) return false;
    return (
      !this.#hasReadAbortSignal &&
      !this.#execution.isSpoiled &&
      this.#payload.compensating === undefined
    );
  }

  /**
   * Converts the end of a run into the activity's outcome or error, after flushing the handler's
   * stream.
   */
  async #finish(end: RunEnd): Promise<RunOutcome> {
    const environment = this.#environment;
    const { flow, io, signal } = environment;
    // What the handler does in response to its abort signal is no reason to wake it.
    if (end.is === 'suspended') this.#execution.order.beginTurn();
    if (!this.#execution.hasSettled || this.#operations.steps.running > 0) signal.abandon();
    this.#endedEnvironment = environment;
    if (this.#cleanup !== null) await this.#cleanup.finish();
    const pendingWrites = io.signal.aborted ? null : this.#publisher.flush();
    if (pendingWrites !== null) await pendingWrites;

    if (end.is === 'threw') {
      throw toActivityError(end, findRethrown(end.error, this.#execution.log));
    }
    if (end.is === 'lost') throwInterrupted(end.error);
    if (end.is === 'suspended') {
      if (flow === undefined) {
        throw new Error(`the handler waits for a ${end.outcome.waiting[0]!.kind} that never ended`);
      }
      // Between the attempts of a step it stays too, so that the code around the step runs once,
      // with its `finally` blocks.
      const isWorthKeeping =
        this.#execution.hasPaused || this.#execution.log.length >= KEEP_IN_MEMORY_ENTRIES_MIN;
      if (this.#canContinue && isWorthKeeping) flow.keep(this);
      return { ...end.outcome, ...this.#spending.progress };
    }
    if (this.#payload.compensating === true || io.isCheck === true) {
      return { said: [], steps: this.#stepNames(COMPENSATIONS) };
    }
    // `seen: -1`: run again at once.
    if (this.#wantsReplay(end.value)) return { waiting: [], seen: -1, ...this.#spending.progress };

    const outcome = await this.#complete(end.value);

    if (this.#beforeCommit.length === 0 || flow === undefined) return outcome;
    io.signal.throwIfAborted();
    await Promise.all(this.#beforeCommit.map((task) => environment.retryOnStorageFailure(task)));
    return outcome;
  }

  /**
   * Whether a simulation wants to compare the handler's outcome with that of a replay. That needs
   * every operation's result.
   */
  #wantsReplay(returned: unknown): boolean {
    const { observer } = this.#replayCheck;
    const { started } = this.#execution;
    if (
      observer === undefined ||
      started.size === 0 ||
      [...started.values()].some(({ state }) => state !== 'ended' && state !== 'abandoned')
    ) {
      return false;
    }
    const outputs = this.#emitted.map(({ contract, data }) => [contract.type, data]);
    return observer.wantsReplay({
      outputs,
      state: this.#state.next,
      result: this.#acceptResult(returned),
    });
  }

  /**
   * Replays the handler through its stored steps, so that it registers its compensations, and then
   * runs those. With `isCheck`, it only replays.
   */
  async #compensate(handler: () => unknown, cancelled: AbortController): Promise<void> {
    const { isCheck } = this.#environment.io;
    const end = await this.#execution.replay(handler, () =>
      cancelled.abort(new CancelledError('the message was cancelled')),
    );
    // The handler threw before it had reached all its stored results, so some compensations may be
    // missing.
    if (end?.is === 'threw' && this.#execution.isBehindStored) throw end.error;
    if (isCheck !== true && this.#execution.isBehindStored) {
      throw asFinal(
        new Error(
          'the handler starts a new step before its stored ones, so its compensations cannot be found',
        ),
      );
    }
    if (isCheck !== true) return this.#operations.compensate();
    // A check fails on an error, unless that is a stored failure or the abort that ends the replay.
    if (end?.is === 'threw' && end.failed === undefined && end.error !== cancelled.signal.reason) {
      throw end.error;
    }
  }

  /**
   * Builds the handler's context. `cancelled` replaces its abort signal while the handler is only
   * replayed.
   */
  #context(
    data: Json,
    state: unknown,
    runtime: AgentRuntime,
    services: RunServices,
    cancelled: AbortSignal | undefined,
  ): AgentContext {
    const operations = this.#operations;
    const { message, now } = this.#payload;
    const { io, flow } = this.#environment;
    const { dry } = io;
    const isReplay = flow === undefined && dry !== true;

    const emit = (contract: Contract, value: unknown, options?: EmitOptions): void =>
      this.#emit(contract, value, options);
    const setState = (value: unknown): void => {
      operations.steps.rejectInsideStep('setState');
      if (this.#isComplete) this.#reportLateWork('setState');
      else this.#state.set(value);
    };
    const step: AgentContext['step'] = (name, run, options) =>
      operations.step(name, isReplay ? (): never => notRecorded(name) : run, options) as never;
    const signal = (): AbortSignal => {
      const { scope } = operations.steps;
      if (scope !== null) return scope.step.signal;
      this.#hasReadAbortSignal = true;
      return cancelled ?? this.#environment.signal.signal;
    };
    const messages = (): MessageOperations =>
      new MessageOperations(this.#execution, operations, () => this.#environment, message.user);

    const fields = {
      emit,
      state,
      setState,
      step,
      transaction: (pool, name, run, options) => {
        const transaction = transactionStep({
          pool,
          run,
          message,
          runtime,
          isAtMostOnce: this.#plan.kind === 'once',
          owner: flow?.transactionOwner,
          handlerKey: this.#idempotencyKey,
          noteDatabase: async (database) =>
            flow === undefined || this.#execution.send({ do: 'uses-database', database }),
          beforeCommit: (task) => void this.#beforeCommit.push(task),
        });
        const result = step(name, transaction.run, options);
        transaction.follow(result);
        return result;
      },
      onAbort: (name, run, options) => {
        if (this.#plan.kind === 'once') {
          throw asFinal(
            new InvalidOptionError(
              'onAbort cannot be used with atMostOnce: it runs the handler again',
            ),
          );
        }
        operations.onAbort(name, run, options);
      },
      onExit: (cleanup) => {
        checkArgument('onExit', 'cleanup', cleanup, is.function);
        this.#cleanup ??= new RunCleanup(
          runtime,
          this.#environment,
          () => operations.steps.running > 0,
        );
        this.#cleanup.add(cleanup, this.#endedEnvironment === this.#environment);
      },
      patched: (name) => operations.patched(name, isReplay && io.isCheck !== true),
      currentTime: () =>
        step('current time', () => this.#environment.now(), {
          identify: () => '',
          isReadOnly: true,
        }),
      sleep: (duration) => operations.sleep(duration),
      waitForSignal: (name: Contract | string, options?: object) =>
        operations.waitForSignal(name, options),
      call: (contract, value, options) => operations.call(contract, value, options),
      callAll: (contract, list, options) => operations.callAll(contract, list, options),
      map: (items, options, run) =>
        operations.map(items, options as never, run as never, itemContext),
      race: (contestants) => operations.race(contestants),
      start: (contract, value, options) => operations.start(contract, value, options),
      sendSignal: (id: string, name: Contract | string, value?: unknown) =>
        messages().sendSignal(id, name, value),
      result: (id) => messages().result(id),
      cancel: (id) => messages().cancel(id),
      callback: (options) => guardMethod(this.#execution, this.#callback(step, options)),
      authorize: (tool, input, options) =>
        flow?.isFleet === false
          ? needsFleet('authorize', 'policy')
          : operations.authorize(this.#plan.name, tool, input, options),
      write: (chunk) => this.#publisher.write(operations.steps.scope?.output, chunk),
      setStatus: (status) => this.#publisher.setStatus(operations.steps.scope?.output, status),
      setAttributes: (changes) =>
        this.#publisher.setAttributes(operations.steps.scope?.output, changes),
      spend: (spend) => this.#spending.report(this.#operations.steps.scope, spend),
      act: () => needsFleet('act', 'mesh'),
      cascade: () => needsFleet('cascade', 'mesh'),
      gather: () => needsFleet('gather', 'mesh'),
      delegate: () => needsFleet('delegate', 'mesh'),
      recall: () => needsFleet('recall'),
      learn: () => needsFleet('learn'),
      revise: () => needsFleet('revise'),
      forget: () => needsFleet('forget'),
      verify: () => needsFleet('verify'),
      flag: (flag) =>
        dry === true && typeof flag === 'object'
          ? Promise.resolve(flag.default)
          : needsFleet('flag', 'flags'),
      random: () => Number.parseInt(this.#nextRandomHex().slice(0, 13), 16) / 2 ** 52,
      uuid: () => formatUuid(this.#nextRandomHex()),
      busy: (promise) => {
        this.#execution.guard.isIoDeclared = true;
        return this.#execution.hold(promise);
      },
      message: { ...message, data, approvals: [...message.approvals] },
      now,
      idempotencyKey: this.#idempotencyKey,
      runtime,
    } as ContextFields;
    attachRunServices(fields.message, services);

    const itemContext = (item: MapItem): AgentContext => {
      const ctx = this.#completeContext(
        { ...bindToItem(fields, item), idempotencyKey: this.#itemKey(item) },
        signal,
      );
      (services.items ??= new WeakMap()).set(ctx, item);
      return ctx;
    };
    return this.#completeContext({ ...fields }, signal);
  }

  /**
   * Code that waits for I/O outside steps is invisible, so a message completes without it unless
   * the handler awaits it.
   */
  #reportLateWork(what: string): void {
    const { message, attempt } = this.#payload;
    const subject = {
      agent: this.#plan.name,
      type: message.type,
      id: message.id,
      correlation: message.correlation,
      attempt,
    };
    // The fleet has closed.
    this.#link.request({ do: 'too-late', subject, what }, 0).catch(() => {});
  }

  #currentPlace(): string {
    const { tool, running } = this.#execution.items;
    return tool === undefined
      ? (running?.id ?? currentBranch() ?? '')
      : placeInTool(tool, currentBranch());
  }

  #itemKey({ id }: Pick<MapItem, 'id'>): string {
    return `${this.#idempotencyKey}/k${id}`;
  }

  /** Adds the abort signal, the attempt and the methods of a fleet. They change `fields`. */
  #completeContext(fields: ContextFields, signal: () => AbortSignal): AgentContext {
    const { io, flow } = this.#environment;
    const attempt = (): number =>
      this.#payload.attempt + (this.#operations.steps.scope?.step.attempt ?? 1) - 1;
    const ctx: AgentContext = withAttempt(withSignal(fields, signal), attempt);
    this.#replayCheck.observer?.onContext(ctx);
    const { instance } = flow ?? io;
    if (instance !== undefined) Object.assign(ctx, { instance });

    const added = agentServices(ctx).fleet?.methods(
      ctx,
      this.#plan,
      (task) => void this.#beforeCommit.push(task),
    );
    if (added !== undefined) trackWrappedCalls(this.#execution, Object.assign(ctx, added));
    return ctx;
  }

  async #callback(
    step: AgentContext['step'],
    options: SignalOptions | undefined,
  ): Promise<Callback> {
    const token = this.#payload.message.id + (await step(CALLBACK_STEP, () => this.#newSecret()));
    const result = this.#operations.waitForSignal(parseCallbackToken(token)!.signal, options);
    // A service that has the token must find the wait, also after a crash.
    await this.#execution.whenStored();
    return Object.defineProperty({ token, result } as Callback, 'url', {
      configurable: true,
      get: () => needsFleet('callback().url', 'HTTP API'),
    });
  }

  /**
   * The secret of a callback token. It is deterministic in a simulation, which has to be
   * reproducible.
   */
  #newSecret(): string {
    return this.#environment.flow?.isSimulated === false
      ? randomBytes(32).toString('hex')
      : this.#nextRandomHex();
  }

  #emit(contract: WorkContract, data: unknown, options: EmitOptions | undefined): void {
    const { name, outputs } = this.#plan;
    this.#operations.steps.rejectInsideStep('emit');
    checkArgument('emit', 'contract', contract, aContract);
    if (this.#isComplete) return this.#reportLateWork(`emit ${JSON.stringify(contract.type)}`);
    const declared = outputs.find(({ type }) => type === contract.type);
    if (declared === undefined) {
      throw new InvalidDataError(findUndeclared(this.#plan, contract.type)!);
    }
    const accepted = acceptPayload(data, `the ${contract.type} emitted by ${name}`, declared);
    const isChosen = contract.workId !== undefined && this.#environment.flow !== undefined;
    const workId = isChosen
      ? contract.workId
      : this.#causedWork?.next('emit', declared, [accepted])[0];
    this.#emitted.push({
      contract: declared,
      data: accepted,
      ...(workId !== undefined && { workId }),
      ...acceptEmitOptions(options),
    });
  }

  /**
   * The extra operations of a metered agent. Such an agent pays for long-running work that outlives
   * an attempt, so it commits its state and spending (a `checkpoint`) while it runs. See
   * `meter.ts`.
   */
  #meter(): Meter {
    return {
      isReal: this.#environment.flow?.isSimulated === false,
      reservation: async () =>
        (await this.#environment.flow?.reservationOf(this.#payload.message.id)) ?? null,
      checkpoint: (value, spend, notes, details = {}) =>
        this.#state.checkpoint(this.#environment.blobs, value, async (state, parts) => {
          const spent = { ...acceptSpend(spend), ...estimateFlag([details]) };
          const request = { do: 'checkpoint', state, parts, spend: spent, details, notes } as const;
          if (!(await this.#execution.send(request, JSON.stringify(request).length))) {
            throwInterrupted('its checkpoint was not committed');
          }
          if ((spend.usd ?? 0) + (spend.tokens ?? 0) > 0) {
            this.#environment.flow?.trace?.spend(spent);
          }
        }),
    };
  }

  /**
   * The next deterministic random value. Each step has its own sequence, because a replay skips the
   * step and would otherwise shift all later values. So has each item of a map, and each tool call.
   */
  #nextRandomHex(): string {
    const { scope } = this.#operations.steps;
    if (scope !== null) return deterministicHex(scope.step.idempotencyKey, scope.draws++);
    const { items } = this.#execution;
    items.rejectOuterContext('random or uuid');
    const item = items.tool ?? items.current;
    return item === undefined
      ? deterministicHex(this.#idempotencyKey, this.#randomCount++)
      : deterministicHex(this.#itemKey(item), item.draws++);
  }

  /**
   * Builds the outcome of a handler that has returned: its emitted messages, new state and result.
   * Large values go to blobs.
   */
  async #complete(returned: unknown): Promise<Completed> {
    const { blobs, flow, io } = this.#environment;
    const { name } = this.#plan;
    const result = this.#acceptResult(returned);
    this.#isComplete = true;

    let emitted: Emitted[] = [];
    for (const { contract, data, ...delivery } of this.#emitted.splice(0)) {
      const { type } = contract;
      const payload = staysInline(data, contract)
        ? data
        : await storePayload(blobs, data, type, contract);
      const one = { type, data: payload, ...delivery };
      // `held` marks an output that needs approval.
      emitted.push(flow?.holds?.(name, type, data) === true ? { ...one, held: true } : one);
    }

    const count = emitted.length;
    let digest = '';
    const needsStaging =
      io.dry !== true && this.#payload.run !== undefined && emitted.length > UNSTAGED_MAX;
    if (needsStaging) {
      const parts = splitIntoParts(emitted as unknown as Json[]);
      emitted = parts.pop()!.part as unknown as Emitted[];
      // The outcome carries a digest in place of the staged messages, so that a replay can still
      // compare them.
      for (const { part } of parts) digest = sha256Hex(digest + canonicalJson(part));
      await Promise.all(
        parts.map(({ part, chars }) =>
          this.#link.request({ do: 'stage', at: EMITTED, list: part }, chars),
        ),
      ).catch(throwInterrupted);
    }

    const done: { -readonly [K in keyof Completed]: Completed[K] } = { said: emitted };
    if (count > emitted.length) done.staged = { count: count - emitted.length, digest };
    Object.assign(done, await this.#state.outcome(blobs));

    if (result !== null) {
      done.result = staysInline(result)
        ? result
        : await storePayload(blobs, result, `the result of ${name}`);
    }
    const steps = this.#stepNames(0);
    if (steps.length > 0) done.steps = steps;
    const { results } = this.#operations.steps;
    if (results.length > 0) done.results = results;
    const leftovers = describeLeftovers(this.#execution);
    if (leftovers !== undefined) done.leftovers = leftovers;
    return done;
  }

  #stepNames(from: number): string[] {
    const names = [...this.#execution.started.values()].flatMap(({ kind, at, name }) =>
      kind === 'step' && at >= from ? [name] : [],
    );
    const more = names.length - AUDITED_STEPS_MAX;
    return more > 0 ? [...names.slice(0, AUDITED_STEPS_MAX), `and ${more} more`] : names;
  }

  #acceptResult(returned: unknown): Json {
    const { message, hasResult } = this.#payload;
    const offered = this.#plan.offers?.find(({ type }) => type === message.type);
    if (offered !== undefined) {
      return acceptPayload(returned ?? null, `the result of ${message.type}`, offered.result);
    }
    if (hasResult !== true || returned === undefined) return null;
    try {
      return acceptPayload(returned, `the result of ${message.type}`);
    } catch {
      // A handler of a plain input may return anything, such as the value of its last expression.
      return null;
    }
  }
}

function needsFleet(method: string, part = 'memory'): never {
  throw asFinal(
    new SkeinError(
      'needs-fleet',
      `${method} needs the ${part} of a fleet: use the fleet's replay() or simulateFleet()`,
    ),
  );
}

function notRecorded(name: string): never {
  throw asFinal(new Error(`step "${name}" has no recorded result`));
}

function formatUuid(hex: string): string {
  const variant = '89ab'[Number.parseInt(hex[16]!, 16) % 4]!;
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
}
