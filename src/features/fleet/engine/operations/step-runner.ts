/**
 * Runs the steps (`ctx.step`) of one run (one call) of a handler: derives their idempotency keys,
 * applies their retries, timeouts and budget reservations, and stores their results.
 *
 * - `execution` replays stored results and sends requests to the flow actor.
 * - `publisher` handles what a step streams with `ctx.write`.
 * - A *note* is a journal record about a running step. It lets the message's timeline show the step
 *   before it ends.
 * - A *compensation* is an undo step from `ctx.onAbort`.
 * - `payload.repeat` is a salt. It gives the steps new keys when a dead letter is retried from a
 *   given step.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import {
  CancelledError,
  InvalidOptionError,
  type Json,
  sha256Hex,
  StorageError,
  TimeoutError,
} from '../../../../core/kernel/index.ts';
import { referencedBlob } from '../../../../core/protocol/index.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';
import type { Step, StepOptions } from '../definition/context.ts';
import {
  type AgentPayload,
  COMPENSATIONS,
  type Ending,
  type FlowAgent,
  isSharedResult,
  type LoggedOperation,
  type ModelNote,
  type Operation,
  type StepNote,
  type StoredError,
} from '../core/index.ts';
import type { BudgetRequest } from '../core/handlers/steps.ts';
import type { CallEstimate, Spend } from '../core/limits/budgets.ts';
import { type SettleCall, StepBudget } from './step-budget.ts';
import type { BeginOperation } from '../execution/execution-types.ts';
import type { Execution } from '../execution/execution.ts';
import { asFinal, errorFrom, isStorageFailure } from '../failures.ts';
import { type MapItem, placeInTool, type ToolScope } from './map-items.ts';
import { loadPayload, storePayload, textStaysInline } from '../storage/payloads.ts';
import { currentBranch, endOfMicrotasks } from '../execution/call-sites.ts';
import type { Publisher, StepOutput } from '../streams/publisher.ts';
import { classifyError, pauseBeforeRetry, type StepRetries, stepRetries } from './step-retries.ts';
import type { RunEnvironment } from '../execution/run-environment.ts';
import { withSignal } from '../execution/run-signal.ts';
import type { RunSpending, SpendingStep } from '../spending/run-spending.ts';
import { replayRules } from '../execution/replay-check.ts';
import { decodeValue, encodeResult, readableValue } from '../storage/values.ts';
import {
  hasPositionalSteps,
  positionalKey,
  retryAsSeparateSteps,
} from '../../../../migrations/features/fleet/engine/positional-steps.ts';

const TIMEOUT_MS = 600_000;
const LEDGER_CHARS_MAX = 4_096; // for the result of one step
const LEDGER_RESULTS_MAX = 32;
const CLAIM_POLL_MS = 5;
const CLAIM_POLL_MS_MAX = 250;
// The longest random pause after another node has reserved the same part of a budget.
const CONTENDED_MS = 200;
const HAND_OFF_MS = 250; // long enough for the handler to be suspended
// A step that runs this long gets a note; a quicker step appears in the timeline when it ends, and
// costs no further commit.
const NOTED_AFTER_MS = 1_000;
const NOTED_CHARS_MAX = 60_000;

export type StepFunction = (step: Step) => unknown;

/** The step whose function is running. */
export interface StepScope extends SpendingStep {
  readonly runner: StepRunner;
  readonly name: string;
  readonly step: Step;
  readonly output: StepOutput;
  /** The time limit of the attempt. */
  readonly limitMs: number;
  /** How many deterministic random values the step has drawn. */
  draws: number;
  readonly spending: RunSpending;
}

export interface StepRunnerOptions {
  readonly execution: Execution;
  readonly publisher: Publisher;
  readonly spending: RunSpending;
  readonly environment: () => RunEnvironment;
  readonly payload: Pick<AgentPayload, 'named' | 'repeat' | 'run'>;
  /** The idempotency key of the message. */
  readonly idempotencyKey: string;
  readonly agent: FlowAgent;
  readonly sleep: (ms: number) => Promise<unknown>;
}

/** How one step runs. */
interface StepPlan extends StepOptions {
  readonly name: string;
  readonly run: StepFunction;
  readonly idempotencyKey: string;
  readonly retries: StepRetries;
  /**
   * The asynchronous context of the step's caller. Later attempts are started by the runtime,
   * outside that context.
   */
  readonly caller: AsyncResource;
  /** The failed attempts that `retryAsSeparateSteps` has stored as operations of their own. */
  readonly earlierFailures?: number;
  /** Set if `retryAsSeparateSteps` starts another attempt after this one's error. */
  readonly isRetriedSeparately?: boolean;
}

const stepScopes = new AsyncLocalStorage<StepScope>();

/**
 * Records the input of the running step for its timeline. The input is left out in a flow with
 * encrypted fields, whose values it could contain.
 */
export function noteStepInput(input: (() => unknown) | undefined, model?: ModelNote): void {
  const scope = stepScopes.getStore();
  if (scope === undefined) return;
  const note = { at: scope.output.at, name: scope.name, tookMs: 0 };
  scope.runner.note(model ? { ...note, model } : note, input);
}

/**
 * Makes the message a dead letter at the running step, with an error that neither the step nor the
 * handler can catch.
 */
export function failRunningStep(error: Error): void {
  const scope = stepScopes.getStore();
  scope?.runner.fail(error, { at: scope.output.at, kind: 'step', name: scope.name });
}

/** The step in whose asynchronous context the caller is, even if it has ended. */
export function currentScope(): StepScope | undefined {
  return stepScopes.getStore();
}

/** The step whose function is running, and its position in the step log. */
export function runningStep(): { readonly step: Step; readonly at: number } | undefined {
  const scope = stepScopes.getStore();
  return scope?.output.isOpen === true ? { step: scope.step, at: scope.output.at } : undefined;
}

/**
 * Reserves for a model call inside the running step, and waits until the budgets have room. The
 * reservation ends with the step at the latest. Outside a step, without a budget, or if the step
 * has reserved for itself, this does nothing.
 */
export async function reserveInStep(
  estimate: () => CallEstimate,
  signal?: AbortSignal,
): Promise<SettleCall> {
  const scope = stepScopes.getStore();
  if (scope?.budget === undefined) return () => {};
  const signals = [scope.step.signal];
  if (signal !== undefined) signals.push(signal);
  return await scope.budget.reserveCall(estimate, AbortSignal.any(signals));
}

const refusingSteps = new WeakSet<Step>();

/**
 * Whether the step's function has tried an operation that cannot be used inside a step, even if it
 * caught the error.
 */
export function hasRefusedOperation(step: Step): boolean {
  return refusingSteps.has(step);
}

/** Whether the running step's own code has called `ctx.spend`. */
export function hasReportedSpend(): boolean {
  return stepScopes.getStore()?.reported !== undefined;
}

export class StepRunner {
  /** The results that steps have asked to be recorded in the ledger. */
  readonly results: { readonly step: string; readonly value: Json }[] = [];
  /** The number of steps whose function is running. */
  running = 0;
  /**
   * Set while a marker, such as that of `ctx.patched`, is being stored. Steps wait for it before
   * they start.
   */
  #barrier: Promise<unknown> | null = null;
  readonly #options: StepRunnerOptions;
  /** How many steps of each name and branch were started. */
  readonly #counts = new Map<string, number>();
  #attemptCount = 0;
  /** The number of running steps that only wait for a budget. */
  #waiting = 0;

  constructor(options: StepRunnerOptions) {
    this.#options = options;
  }

  get scope(): StepScope | null {
    const scope = stepScopes.getStore();
    return scope?.runner === this ? scope : null;
  }

  /**
   * Throws if called inside a step. A stored step does not run again, so whatever it did to the
   * context would be missing from later runs.
   */
  rejectInsideStep(description: string): void {
    const { scope } = this;
    if (scope === null) return;
    refusingSteps.add(scope.step);
    throw asFinal(
      new InvalidOptionError(
        `${description} cannot be used inside step "${scope.name}": move it after the step`,
      ),
    );
  }

  /**
   * Throws unless `method` may start an operation here: outside steps, and inside an item only on
   * the item's context.
   */
  checkCaller(method: string): void {
    this.rejectInsideStep(method);
    this.#options.execution.items.rejectOuterContext(method);
    this.#options.spending.outsideSteps.checkOperation(method);
  }

  /** Lets no step start until the marker is stored. */
  waitFor(stored: Promise<unknown>): void {
    const barrier = this.#barrier === null ? stored : Promise.all([this.#barrier, stored]);
    this.#barrier = barrier;
    void barrier.then(() => {
      if (this.#barrier === barrier) this.#barrier = null;
    });
  }

  /** Starts a step. For a compensation, `compensation` is its position in the step log. */
  start(
    name: string,
    run: StepFunction,
    options: StepOptions,
    compensation?: Pick<Operation, 'at' | 'item'>,
  ): Promise<unknown> {
    for (const skipped of this.#options.execution.skippedSteps?.splice(0) ?? []) {
      this.#keyFor(skipped.name, skipped.branch, undefined, skipped.owner);
    }

    const { current: item, tool } = this.#options.execution.items;
    const isTopLevel = compensation === undefined && item === undefined;
    const branch = isTopLevel ? currentBranch() : '';
    const retries = stepRetries(this.#options.agent, options);
    const caller = new AsyncResource('SkeinStep');
    const idempotencyKey = this.#keyFor(name, branch ?? '', compensation, item, tool, options.key);
    const plan = { name, run, retries, caller, idempotencyKey, ...options };

    const retriesInPlace = !hasPositionalSteps(this.#options.payload) || !isTopLevel;
    if (retries.hasAgentPolicy || retriesInPlace) return this.#start(plan, branch, compensation);

    const single = { ...retries, policy: { ...retries.policy, triesMax: 1 } };
    return retryAsSeparateSteps(retries.policy, {
      start: (earlierFailures, isLast) =>
        this.#start({ ...plan, retries: single, earlierFailures, isRetriedSeparately: !isLast }),
      backOff: (failures, error) =>
        this.#options.sleep(pauseBeforeRetry(idempotencyKey, retries.policy, { failures }, error)!),
    });
  }

  /**
   * Asks the actor whether the budgets allow the operation to start, and resolves with the answer.
   * The actor refuses by pausing or failing the operation in the step log. In a cluster, the actor
   * may first have to ask another partition, and a reservation must be confirmed against those of
   * other nodes.
   */
  async admit(operation: Operation, request: BudgetRequest = {}): Promise<boolean> {
    const { execution, environment } = this.#options;
    const pauses = (): number => execution.log.operations.get(operation.at)?.pauses ?? 0;
    const pausesBefore = pauses();

    let ceiling: Spend | undefined;
    for (let polls = 0; ; polls++) {
      await execution.send({ do: 'admit', ...operation, ...request });
      if (execution.isAbandoned(operation.at) || execution.isOver) return false;
      const isRefused =
        pauses() > pausesBefore || execution.log.operations.get(operation.at)?.state === 'ended';
      if (isRefused) return false;

      const { flow, io } = environment();
      if (flow?.confirmReservation === undefined) return true;
      const admission = await flow.readAdmission(operation.at);
      ceiling = admission?.ceiling;
      if (admission !== null) break;

      if (io.signal.aborted) return false;
      const pollMs = backoffMs(polls, CLAIM_POLL_MS, CLAIM_POLL_MS_MAX);
      await new Promise<void>((resolve) => void environment().pause(pollMs, resolve));
    }

    const hasReserved = (request.reserve ?? ceiling) !== undefined;
    const isContended =
      hasReserved && (await environment().flow?.confirmReservation?.(ceiling)) === false;
    if (!isContended) return !execution.isOver;
    void execution.send({ do: 'pause', ...operation, ms: Math.ceil(Math.random() * CONTENDED_MS) });
    return false;
  }

  fail(error: Error, operation: Operation): void {
    this.#options.execution.fail(error, operation);
  }

  /**
   * Sends a note for the step's timeline. The step does not wait for it, and ignores its failure.
   */
  note(note: Omit<StepNote, 'do'>, input?: () => unknown): void {
    const { flow, io } = this.#options.environment();
    if (flow?.isSimulated !== false || io.signal.aborted || this.#options.execution.isOver) return;

    const text = input === undefined || flow.hasEncrypted ? '' : notedText(input);
    const { model } = note;
    let request: StepNote = { do: 'note', ...note };
    if (text !== '') {
      request = { ...request, input: text };
    } else if (model) {
      // The hash of a prompt that is not recorded would confirm a guess of it.
      const { name, thread, earlier } = model;
      request = { ...request, model: { name, thread, earlier } };
    }
    flow.link.request(request, text.length).catch(() => {});
  }

  /**
   * The idempotency key of a step. Its number counts only the earlier steps with the same name and
   * `key`, branch, item or tool call. The key therefore stays the same when other steps are added
   * before it, or start in another order.
   */
  #keyFor(
    name: string,
    givenBranch: string,
    compensation: Pick<Operation, 'item'> | undefined,
    item: MapItem | undefined,
    tool?: ToolScope,
    key?: string | number,
  ): string {
    const { idempotencyKey, payload, execution } = this.#options;
    const stableName = name === tool?.stepName ? tool.name : name;
    let label = stableName.replaceAll(/[^\w.-]/g, '_').slice(0, 32);
    if (compensation !== undefined) label += '~abort';
    if (hasPositionalSteps(payload) && compensation === undefined && item === undefined) {
      return positionalKey(idempotencyKey, execution, label);
    }

    const branch = key === undefined ? givenBranch : '';
    let place = branch;
    if (item !== undefined) {
      place = `k${item.id}`;
      if (compensation !== undefined) place += `.${compensation.item!.index}`;
    }
    if (tool !== undefined) place = placeInTool(tool, branch);

    if (key !== undefined) label += `~i${sha256Hex(String(key)).slice(0, 20)}`;
    if (place !== '') label += `~${place}`;

    const count = this.#counts.get(label) ?? 0;
    this.#counts.set(label, count + 1);
    return `${idempotencyKey}/${count}-${label}`;
  }

  /** Gives a step that a retry repeats a new idempotency key. */
  #withSalt(plan: StepPlan, operation: Operation): StepPlan {
    const { payload, execution } = this.#options;
    if (payload.repeat === undefined) return plan;
    const salt = execution.log.salt(operation, payload.repeat);
    if (salt === undefined) return plan;
    return { ...plan, idempotencyKey: `${plan.idempotencyKey}~${salt.slice(-12)}` };
  }

  #start(
    plan: StepPlan,
    branch?: string | null,
    at?: Pick<Operation, 'at' | 'item'>,
  ): Promise<unknown> {
    const { execution, environment } = this.#options;
    const { name } = plan;

    // The result is stored as text, so that every run sees the fields in the order in which the
    // step returned them.
    const parse = (stored: Json): unknown => {
      const text = stored as string;
      const isRecorded =
        plan.ledger === true &&
        text.length <= LEDGER_CHARS_MAX &&
        this.results.length < LEDGER_RESULTS_MAX;
      if (isRecorded) {
        this.results.push({ step: name, value: readableValue(JSON.parse(text)) as Json });
      }
      return decodeValue(JSON.parse(text) as Json);
    };

    const decode = ({ value, error }: Ending): unknown => {
      if (error !== undefined) throw errorFrom(error, replayRules(environment()).errorClasses);
      if (value === undefined) return undefined;
      if (isSharedResult(value)) {
        throw new StorageError(
          `cannot read ${resultName(name)}: an earlier step's record is damaged; run skein verify`,
        );
      }
      if (referencedBlob(value) === null) return parse(value);
      return loadPayload(environment().blobs, value, resultName(name)).then(parse);
    };

    const begin: BeginOperation = (operation, logged) =>
      plan.caller.runInAsyncScope(() =>
        this.#attempt(this.#withSalt(plan, operation), operation, logged),
      );
    const identity = {
      key: plan.key?.toString(),
      derive: plan.identify,
      isReadOnly: plan.isReadOnly,
    };
    return execution.start('step', name, begin, decode, {
      subject: plan.run,
      branch,
      position: at,
      identity,
    });
  }

  #countWaiting(onlyWaits: boolean): void {
    this.#waiting += onlyWaits ? 1 : -1;
    this.#options
      .environment()
      .io.onBudgetWait?.(() => this.#waiting > 0 && this.#waiting >= this.running);
  }

  /** Admits an attempt of a step under a budget. Resolves with null if it must not start. */
  async #admitAttempt(
    plan: StepPlan,
    operation: Operation,
    environment: RunEnvironment,
  ): Promise<StepBudget | null> {
    const { execution, payload } = this.#options;
    this.#attemptCount += 1;
    const id = `${payload.run}-${this.#attemptCount}`;
    // An exhausted budget would never let a suspended step continue, so an optional one reserves
    // inside its function.
    if (plan.isOptional === true) return new StepBudget(id, 'nothing', execution, environment);

    const { reserve } = plan;
    const { ceiling, expected = reserve, details = {} } = plan.estimate?.() ?? {};
    const stated = reserve === undefined ? ceiling && { ceiling } : { reserve };

    let request: BudgetRequest | undefined;
    let budget: StepBudget;
    if (environment.flow?.plan.isMetered === true) {
      // A metered agent commits its spending while it works.
      request = stated;
      budget = new StepBudget(id, 'nothing', execution, environment);
    } else {
      const pending = { id, expected: expected ?? {}, details };
      request = stated ? { ...stated, pending } : { sites: this.#hashSites(plan), pending };
      budget = new StepBudget(id, stated ? 'stated' : 'usual', execution, environment);
    }

    if (await this.admit(operation, request)) return budget;
    budget.end(false);
    return null;
  }

  /** See `site-costs.ts`. The steps of all tools have the same function. */
  #hashSites({ name, run }: StepPlan): string[] {
    const { tool } = this.#options.execution.items;
    const sites =
      name === tool?.stepName ? [`tool ${tool.name}`] : [`name ${name}`, `code ${String(run)}`];
    return sites.map((site) => sha256Hex(site).slice(0, 16));
  }

  /**
   * Runs one attempt of a step. It then sends the actor the result, the error, or the pause before
   * the next attempt.
   */
  async #attempt(
    plan: StepPlan,
    operation: Operation,
    logged: LoggedOperation | undefined,
  ): Promise<void> {
    const { execution, publisher } = this.#options;
    const environment = this.#options.environment();
    const { flow } = environment;
    const { idempotencyKey } = plan;
    const mustWait =
      flow?.runningSteps.has(idempotencyKey) === true &&
      plan.onlyReports?.(idempotencyKey) !== true;
    if (mustWait && !(await this.#awaitEarlierAttempt(plan, operation))) return;

    const description = resultName(plan.name);
    // An earlier run may have finished the step without getting its commit confirmed. That result
    // is sent again, and the step does not run.
    let result = flow?.unstored.get(idempotencyKey);
    let tookMs = 0;
    let hasWritten = false;
    if (result === undefined) {
      // A pause suspends the handler, which then continues on another instance. If other work keeps
      // it from being suspended, the step runs here once it is due.
      const mustHandOff =
        flow?.isRetiring?.() === true &&
        execution.canSuspend &&
        logged?.state !== 'due' &&
        operation.at < COMPENSATIONS;
      if (mustHandOff) return void execution.send({ do: 'pause', ...operation, ms: HAND_OFF_MS });

      // The reservation can share the commit that the barrier waits for.
      let budget: StepBudget | null | undefined;
      if (flow?.hasBudget === true) budget = await this.#admitAttempt(plan, operation, environment);
      if (this.#barrier !== null) await this.#barrier;
      if (execution.items.tool !== undefined) await execution.items.tool.stored;
      if (budget === null || execution.isOver) return budget?.end(false);
      budget?.waitListeners.push((onlyWaits) => this.#countWaiting(onlyWaits));

      let value: unknown;
      const attempt = (plan.earlierFailures ?? 0) + (logged?.failedAttempts ?? 0) + 1;
      const output: StepOutput = { at: operation.at, isOpen: true, hasWritten: false };
      const startedAt = environment.now();
      const elapsed = (): number => Math.max(0, environment.now() - startedAt);
      const note = (): void => this.note({ at: operation.at, name: plan.name, tookMs: elapsed() });
      const noteTimer =
        flow?.isSimulated === false ? setTimeout(note, NOTED_AFTER_MS).unref() : undefined;
      const scopes: StepScope[] = [];

      this.running += 1;
      try {
        value = await this.#callStepFunction(plan, attempt, environment, output, budget, scopes);
        for (const scope of scopes) scope.spending.endStep(scope, true);
        budget?.end(false);
        tookMs = elapsed();
      } catch (thrown) {
        budget?.end(environment.io.signal.aborted || execution.isAbandoned(operation.at));
        for (const scope of scopes) scope.spending.endStep(scope, false);
        tookMs = elapsed();

        // Keep what a cancelled step has written, like the partial answer of a chat that the user
        // has stopped.
        if (environment.io.signal.aborted) output.isOpen = false;
        else publisher.endStep(output, false);
        if (output.hasWritten && !execution.isOver) await publisher.flush();
        if (execution.isOver) return;

        const hasCalledModel =
          plan.estimate !== undefined || scopes.some(({ calls }) => calls !== undefined);
        const { errorClasses } = replayRules(environment);
        const error = await classifyError({ ...plan, hasCalledModel }, thrown, errorClasses);
        return this.#reportFailure(plan, { ...operation, tookMs }, logged, error);
      } finally {
        clearTimeout(noteTimer);
        this.running -= 1;
      }

      try {
        result = value === undefined ? null : JSON.stringify(encodeResult(value, description));
      } catch (error) {
        // The step's function succeeded, so the handler must not see this as a failed step.
        return execution.fail(error, operation);
      }
      if (!publisher.endStep(output, true)) {
        return execution.failAttempt(new Error('a later run has repeated this step'));
      }
      flow?.unstored.set(idempotencyKey, result);
      hasWritten = output.hasWritten;
    }

    let stored: Json = result;
    let chars = result?.length ?? 0;
    if (result !== null && !textStaysInline(result)) {
      stored = await storePayload(environment.blobs, result, description);
      chars = 0;
    } else if (result !== null && flow !== undefined) {
      stored = execution.log.values.share(result);
    }

    const ending = stored === null ? {} : { value: stored };
    const request = { do: 'store', ...operation, tookMs, ...ending } as const;
    const send = (): void =>
      void execution.send(request, chars).then((isDurable) => {
        if (!isDurable) return;
        flow?.unstored.delete(idempotencyKey);
        publisher.stored(operation.at);
      });
    if (hasWritten) await publisher.flushWith(send);
    else send();
  }

  /**
   * Resolves with whether the next attempt may start. Meanwhile the message's status shows the
   * wait.
   */
  async #awaitEarlierAttempt(
    { name, idempotencyKey }: StepPlan,
    operation: Operation,
  ): Promise<boolean> {
    const { execution } = this.#options;
    const environment = this.#options.environment();
    void execution.send({ do: 'overrun', step: name });
    try {
      await environment.flow!.runningSteps.waitFor(idempotencyKey, name, environment);
      await endOfMicrotasks(); // an attempt that has succeeded leaves its result in `unstored`
    } catch (error) {
      execution.fail(error, operation);
    }
    void execution.send({ do: 'overrun' });
    return !execution.isOver && !execution.isAbandoned(operation.at);
  }

  #reportFailure(
    { idempotencyKey, retries, isRetriedSeparately }: StepPlan,
    attempt: Operation & { readonly tookMs: number },
    logged: LoggedOperation | undefined,
    error: StoredError,
  ): void {
    const { execution } = this.#options;
    const chars = JSON.stringify(error).length;
    const now = this.#options.environment().now();
    const ms = pauseBeforeRetry(idempotencyKey, retries.policy, logged, error, now);
    if (ms === null) {
      const final =
        isRetriedSeparately === true ? error : ({ ...error, isExhausted: true } as const);
      return void execution.send({ do: 'store', ...attempt, error: final }, chars);
    }

    const attemptNumber = (logged?.failures ?? 0) + 1;
    const pause = { do: 'pause', ...attempt, ms, error, attempt: attemptNumber } as const;
    void execution.send(retries.hasAgentPolicy ? { ...pause, hasAgentPolicy: true } : pause, chars);
  }

  /**
   * Calls the step's function within its scope, tracing span and time limit. Adds the scope of each
   * call to `scopes`.
   */
  #callStepFunction(
    { name, run, idempotencyKey, timeoutMs: ownLimit, estimate, isOptional }: StepPlan,
    attempt: number,
    environment: RunEnvironment,
    output: StepOutput,
    budget: StepBudget | undefined,
    scopes: StepScope[],
  ): unknown {
    const { agent, execution, spending } = this.#options;
    // An agent's explicit limit covers its steps.
    const timeoutMs = ownLimit ?? (agent.hasDefaultTimeout === true ? TIMEOUT_MS : undefined);
    const limitMs = timeoutMs ?? agent.timeoutMs;

    // The controllers are created only if the step reads its signal or times out.
    let timeout: AbortController | undefined;
    let signal: AbortSignal | undefined;
    const step: Step = withSignal({ idempotencyKey, attempt }, () => {
      const started = execution.started.get(output.at)!;
      const race = (started.controller ??= new AbortController());
      if (execution.isAbandoned(output.at)) {
        race.abort(new CancelledError('the step has lost a race'));
      }
      timeout ??= new AbortController();
      signal ??= AbortSignal.any([environment.signal.signal, race.signal, timeout.signal]);
      return signal;
    });

    const trace = environment.flow?.trace ?? null;
    const reservesInside = isOptional === true && budget !== undefined && estimate !== undefined;
    const runReserved = reservesInside ? withReservation(run, budget, estimate) : run;
    const scoped = (): unknown => {
      const scope = { runner: this, name, step, output, limitMs, budget, draws: 0, spending };
      scopes.push(scope);
      return stepScopes.run(scope, runReserved, step);
    };

    const restore = timeoutMs === undefined ? undefined : environment.extend(timeoutMs);
    const deadline = environment.now() + limitMs;
    const result = environment.retryOnStorageFailure(
      () => (trace === null ? scoped() : trace.step(name, scoped)),
      isStorageFailure,
    );
    environment.flow?.runningSteps.add(idempotencyKey, { result, deadline, limitMs });
    if (restore === undefined) return result;

    const { promise: ended, resolve, reject } = Promise.withResolvers<unknown>();
    const expire = (): void => {
      const error = new TimeoutError(`step "${name}" did not finish within ${limitMs} ms`);
      reject(error);
      timeout ??= new AbortController();
      timeout.abort(error);
      budget?.end(true);
    };

    let cancel: (() => void) | undefined;
    const setTimerRunning = (isRunning: boolean): void => {
      cancel?.();
      cancel = isRunning && limitMs !== Infinity ? environment.after(limitMs, expire) : undefined;
    };
    setTimerRunning(true);
    budget?.waitListeners.push((onlyWaits) => setTimerRunning(!onlyWaits && output.isOpen));

    result.then(resolve, reject);
    return ended.finally(() => {
      cancel?.();
      restore();
    });
  }
}

/** Makes an optional step reserve its estimate inside its function, and settle it afterwards. */
function withReservation(
  run: StepFunction,
  budget: StepBudget,
  estimate: () => CallEstimate,
): StepFunction {
  return (step) =>
    budget.reserveCall(estimate, step.signal, true).then(async (settle) => {
      try {
        return await run(step);
      } finally {
        settle();
      }
    });
}

/** The input as JSON text, or an empty string if it cannot be serialized. */
function notedText(input: () => unknown): string {
  try {
    const text = JSON.stringify(input()) ?? '';
    if (text.length <= NOTED_CHARS_MAX) return text;
    return `"The input has ${text.length} characters, which is too long to record."`;
  } catch {
    return '';
  }
}

function resultName(step: string): string {
  return `the result of step "${step}"`;
}
