/**
 * Implements the durable operations of a handler's context: steps, sleeps, signals and calls. Each
 * validates and copies its arguments, and then starts through `Execution`, which returns the stored
 * result on a replay.
 *
 * `execution.start` takes a `begin` function, which only runs if no result is stored, and a
 * `decode` function for the stored result. `execution.send` sends a request to the flow actor. The
 * arguments of a call may not fit into one request, so they are sent first, in `stage` requests.
 * `steps.admit` asks whether the budgets allow an operation to start.
 */
import { AsyncResource } from 'node:async_hooks';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type Json,
  errorMessage,
  type OptionRule,
  parseDuration,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import {
  aContract,
  referencedBlob,
  type Contract,
  isContract,
} from '../../../../core/protocol/index.ts';
import type {
  AuthorizeOptions,
  CallAllOptions,
  CallOptions,
  Duration,
  MapOptions,
  SignalOptions,
  StepOptions,
} from '../definition/context.ts';
import {
  COMPENSATIONS,
  type Ending,
  findInvalidReserve,
  type Operation,
  type RepeatedCall,
  type StepRequest,
  TOOL_TYPE,
} from '../core/index.ts';
import type {
  BeginOperation,
  DecodeEnding,
  StartedOperation,
} from '../execution/execution-types.ts';
import { InvalidSignal } from '../execution/execution-results.ts';
import { asFinal, errorFrom } from '../failures.ts';
import type { MapItem } from './map-items.ts';
import { startMap } from './map.ts';
import { callFailure } from '../execution/replay-check.ts';
import { parseGivenData } from '../storage/data-hash.ts';
import {
  acceptPayload,
  loadPayload,
  parseStoredResult,
  staysInline,
  storePayload,
} from '../storage/payloads.ts';
import { startRace } from './race.ts';
import { somePauses, aLimit, aTimeLimit, timeLimit } from '../definition/retry-options.ts';
import {
  authorizationName,
  type Decision,
  DECISION,
  type DecisionOptions,
} from '../execution/run-log.ts';
import { acceptDeliveryOptions, aPriority, type DeliveryOptions } from '../client/send-options.ts';
import { type StepFunction, StepRunner, type StepRunnerOptions } from './step-runner.ts';
import { decodeValue } from '../storage/values.ts';
import type { RelayRequest } from '../core/handlers/steps.ts';
import { MESH_TYPE } from '../core/plan.ts';
import { type CausedWork, deriveWorkId } from '../execution/work-ids.ts';

const NAME_CHARS_MAX = 200;
const DETAIL_CHARS_MAX = 1_000;
const REASON_CHARS_MAX = 500;
const WAIT_MS_MAX = 1e13; // three centuries
/** How long a run waits for a call outside budgets before it is suspended. */
const OUTSIDE_BUDGETS_WAIT_MS = 5_000;
const CALL_CONCURRENCY = 256;
const STAGED_ITEMS_MAX = 256;
const STAGED_CHARS_MAX = 200_000;

/** The rule for the name of a step or signal. */
export const aName: OptionRule = is.rule(
  `a string of 1 to ${NAME_CHARS_MAX} characters`,
  (value) => typeof value === 'string' && value !== '' && value.length <= NAME_CHARS_MAX,
);
const aDuration = is.rule(
  'a number of milliseconds',
  (value) => typeof value === 'number' && !Number.isNaN(value),
);
const aSleep = is.rule(
  "a number of milliseconds, a Date or a duration such as '30s' or '2d'",
  (value) => aDuration(typeof value === 'string' ? parseDuration(value) : value, '') === null,
);

const aReason = is.rule(
  `a text of 1 to ${REASON_CHARS_MAX} characters`,
  (value) =>
    typeof value === 'string' &&
    value !== '' &&
    value.length <= REASON_CHARS_MAX &&
    value.isWellFormed(),
);

const STEP_RULES = {
  key: is.rule(
    'a string or a number',
    (value) => typeof value === 'string' || Number.isFinite(value),
  ),
  identify: is.function,
  isReadOnly: is.boolean,
  onlyReports: is.function,
  maxAttempts: aLimit,
  backoff: somePauses,
  shouldRetry: is.function,
  timeoutMs: aTimeLimit,
  reserve: findInvalidReserve,
  estimate: is.function,
  isOptional: is.boolean,
  ledger: is.boolean,
};
const NO_OPTIONS: StepOptions = {};

/** The data of a call with the wrapper contract `MESH_TYPE`: an action or a gather. */
interface MeshRequest {
  readonly kind: string;
  readonly type: string;
  readonly options: Pick<StepOptions, 'reserve'>;
}

type WaitTiming = Omit<Extract<StepRequest, { do: 'wait' }>, 'do' | 'at' | 'kind' | 'name'>;

/**
 * The open waits for one signal name that have the same rank. A signal goes to a wait of the
 * highest rank, which lets a new wait take precedence over one that has lost a race.
 */
interface WaitGroup {
  readonly rank: number;
  open: StartedOperation[];
}

/**
 * A contract with a chosen receiver. When several agents can be called with a contract, `to` names
 * the one to which the handler forwards its own message.
 */
export interface AddressedContract extends Contract {
  readonly to?: string;
  /** Makes the callee a sub-agent. */
  readonly relay?: RelayRequest | undefined;
  /**
   * Set if the call does not wait for a budget, and its caller continues after it although a budget
   * is used up.
   */
  readonly isOutsideBudgets?: true;
  /**
   * Returns fields that are added to the data, an object, when it is sent. A replay does not
   * compare them.
   */
  readonly addFields?: () => object;
}

export class Operations {
  readonly steps: StepRunner;
  /** The contract of each message that `start` has returned, by id. */
  readonly children: Map<string, Contract> = new Map();
  readonly #options: Omit<StepRunnerOptions, 'sleep'>;
  readonly #causedWork: CausedWork | undefined;
  readonly #compensations: (() => Promise<unknown>)[] = [];
  readonly #handlerCounts = { compensations: 0 };
  readonly #patches = new Map<string, boolean>();
  /** The newest group of waits, by item and the name of the signal. */
  readonly #waitGroups = new Map<string, WaitGroup>();

  constructor(options: Omit<StepRunnerOptions, 'sleep'>, causedWork: CausedWork | undefined) {
    this.#causedWork = causedWork;
    this.#options = options;
    this.steps = new StepRunner({ sleep: (ms) => this.sleep(ms), ...options });
  }

  step(name: string, run: StepFunction, options?: StepOptions): Promise<unknown> {
    return this.steps.start(name, run, this.#acceptStep('step', name, run, options));
  }

  onAbort(name: string, run: StepFunction, options?: StepOptions): void {
    const accepted = this.#acceptStep('onAbort', name, run, options);
    const item = this.#options.execution.items.current;
    const index = (item ?? this.#handlerCounts).compensations++;
    const start = AsyncResource.bind(() => {
      const position = item?.items.placeCompensation(item, index) ?? { at: COMPENSATIONS + index };
      return this.steps.start(name, run, accepted, position);
    });
    if (this.#compensations.push(start) === 1) {
      void this.#options.execution.send({ do: 'compensates' });
    }
  }

  /**
   * Runs the compensations (the undo functions that `ctx.onAbort` registered), the last one first.
   */
  async compensate(): Promise<void> {
    for (const start of this.#compensations.toReversed()) await start();
  }

  /** `createContext` builds the context that `run` gets for an item. */
  map(
    items: Iterable<unknown>,
    options: MapOptions<unknown>,
    run: (value: unknown, ctx: unknown) => unknown,
    createContext: (item: MapItem) => unknown,
  ): Promise<unknown[]> {
    this.steps.checkCaller('map');
    checkArgument('map', 'run', run, is.function);
    return startMap(this.#options.execution, items, options, (value, item) =>
      run(value, createContext(item)),
    );
  }

  race(operations: Readonly<Record<string, Promise<unknown>>>): Promise<unknown> {
    this.steps.checkCaller('race');
    return startRace(this.#options.execution, operations);
  }

  /**
   * Implements `ctx.patched`, which tells a handler whether to take a new code path.
   * - If the step log has a marker for `name`, it returns true.
   * - If the message has passed this point under the old code, it returns false. That is the case
   *   if the log continues beyond this point, or a finished message is being replayed
   *   (`isRecorded`).
   * - Otherwise it stores a marker and returns true.
   */
  patched(name: string, isRecorded: boolean): boolean {
    const { execution } = this.#options;
    this.steps.rejectInsideStep('patched');
    checkArgument('patched', 'name', name, aName);

    const earlierAnswer = this.#patches.get(name);
    if (earlierAnswer !== undefined) return earlierAnswer;
    if (execution.log.patches.has(name)) return true;

    const isNew = !isRecorded && !execution.isBehindLog;
    this.#patches.set(name, isNew);
    if (!isNew) return false;
    this.steps.waitFor(execution.send({ do: 'patch', name }));
    return true;
  }

  sleep(duration: number | Date | Duration): Promise<unknown> {
    this.steps.checkCaller('sleep');
    const given = duration instanceof Date ? duration.getTime() : duration;
    checkArgument('sleep', 'duration', given, aSleep);
    const timing = sleepTiming(duration);
    return this.#wait(
      'sleep',
      '',
      () => timing,
      () => undefined,
    );
  }

  waitForSignal(signal: Contract | string, options: SignalOptions = {}): Promise<unknown> {
    this.steps.checkCaller('waitForSignal');
    const contract = isContract(signal) ? signal : null;
    const name = contract?.type ?? (signal as string);
    checkArgument('waitForSignal', 'signal', name, aName);
    checkOptions<SignalOptions>('waitForSignal', options, { timeoutMs: aDuration });
    if (contract !== null) this.#options.environment().flow?.onSignalContract(contract);

    const description = `the signal ${name}`;
    const check = (stored: Json): unknown => {
      try {
        const data = decodeValue(stored);
        return contract === null || contract.check(data) ? data : contract.parse(data, description);
      } catch (error) {
        const detail = errorMessage(error).slice(0, DETAIL_CHARS_MAX).toWellFormed();
        throw new InvalidSignal(detail, { cause: error });
      }
    };

    const ms = waitMs(options.timeoutMs ?? Infinity);
    const item = this.#options.execution.items.current;
    const groupKey = `${item?.path ?? ''} ${name}`;
    const group = this.#waitGroup(groupKey, (item ?? this.#options.execution).deliveries);
    const timing = (): WaitTiming => {
      const { rank } = this.#waitGroups.get(groupKey)!;
      const ranked = rank === 0 ? { ms } : { ms, rank };
      return contract === null ? ranked : { ...ranked, userField: contract.user ?? '' };
    };

    const promise = this.#wait('signal', name, timing, ({ value }) =>
      value === undefined ? null : this.#load(value, description, check),
    );
    const { lastStarted } = this.#options.execution;
    if (lastStarted?.promise === promise) group.open.push(lastStarted);
    return promise;
  }

  call(contract: Contract, data: unknown, options: CallOptions = {}): Promise<unknown> {
    this.#checkCall('call', contract);
    checkOptions<CallOptions>('call', options, { priority: aPriority });
    const description = `the result of ${contract.type}`;
    const decode = ({ value = null }: Ending): unknown =>
      this.#load(value, description, (result) => parseStoredResult(contract, result));
    return this.#call('call', contract, [data], { ...options, concurrency: 1 }, decode);
  }

  callAll(
    contract: Contract,
    list: readonly unknown[],
    options: CallAllOptions = {},
  ): Promise<unknown> {
    this.#checkCall('callAll', contract);
    checkArgument('callAll', 'list', list, is.listOf(is.anything));
    const isUnbounded = options?.concurrency === Infinity;
    const bounded = isUnbounded ? { ...options, concurrency: Math.max(1, list.length) } : options;
    checkOptions<CallAllOptions>('callAll', bounded, {
      concurrency: is.integer(1),
      priority: aPriority,
    });

    return this.#call('callAll', contract, list, bounded, async (_, parts) => {
      const results: unknown[] = [];
      for (const part of parts) {
        const { blobs } = this.#options.environment();
        const result = await loadPayload(blobs, part, `a result of ${contract.type}`);
        results.push(parseStoredResult(contract, result));
      }
      return results;
    });
  }

  /** Implements `ctx.start`. It is stored like a step whose result is the id of the new message. */
  start(contract: Contract, data: unknown, given: DeliveryOptions | undefined): Promise<unknown> {
    const { execution, environment } = this.#options;
    this.#checkCall('start', contract);
    const { type } = contract;
    const description = `the ${type} of a start`;
    const copy = parseGivenData(data, () => acceptPayload(data, description, contract));
    const delivery = acceptDeliveryOptions(given);
    const workId = this.#causedWork?.next('start', contract, [copy])[0];

    const begin: BeginOperation = async (operation) => {
      const options = { ...delivery, ...this.#withSalt(workId, operation) };
      const { flow, blobs } = environment();
      if (flow?.hasBudget === true && !(await this.steps.admit(operation))) return;

      const isInline = staysInline(copy, contract);
      const stored = isInline ? copy : await storePayload(blobs, copy, description, contract);
      const chars = JSON.stringify(stored).length;
      void execution.send({ do: 'start', ...operation, type, data: stored, options }, chars);
    };

    const decode = ({ value, error }: Ending): { readonly id: string } => {
      if (error !== undefined) throw errorFrom(error);
      const id = JSON.parse(value as string) as string;
      this.children.set(id, contract);
      return { id };
    };

    return execution.start('step', `start ${type}`, begin, decode, { subject: copy });
  }

  /**
   * Implements `ctx.authorize`. A tool call needs a decision if a policy objects to it
   * (`flow.holds`) or the handler asks for approval. It is then sent as a call to a system agent
   * (`TOOL_TYPE`), so that the policy gate holds or denies it like any other message. Otherwise
   * this only stores that the tool call was allowed.
   */
  authorize(
    agent: string,
    tool: string,
    input: unknown,
    options: DecisionOptions = {},
  ): Promise<unknown> {
    const { execution, environment } = this.#options;
    this.steps.checkCaller('authorize');
    checkArgument('authorize', 'tool', tool, aName);
    checkOptions<AuthorizeOptions>('authorize', options, { approval: aReason });

    const description = `the input of the tool ${tool}`;
    const data = acceptPayload(
      { tool, input: input ?? null, approval: options.approval },
      description,
    );
    const decision = options[DECISION];
    const needsApproval = options.approval !== undefined;

    const begin: BeginOperation = async (operation) => {
      const { flow, blobs } = environment();
      if (decision?.denial !== undefined) {
        const denial = decision.denial.toWellFormed();
        const value = await storePayload(blobs, { denial }, description);
        const chars = JSON.stringify(value).length;
        return void execution.send({ do: 'store', ...operation, value }, chars);
      }

      const needsDecision =
        flow !== undefined && (needsApproval || flow.holds?.(agent, TOOL_TYPE, data) === true);
      if (!needsDecision) return void execution.send({ do: 'store', ...operation });

      const stored = await storePayload(blobs, data, description);
      const chars = JSON.stringify(stored).length;
      void execution.send({ do: 'stage', at: operation.at, list: [stored] }, chars);
      void execution.send({ do: 'call', ...operation, type: TOOL_TYPE, concurrency: 1 });
    };

    const decode = ({ value, error }: Ending): unknown => {
      if (value != null && decision !== undefined) {
        return this.#load(value, description, toDecision);
      }
      if (error === undefined) return { allowed: true };
      if (error.reason !== 'denied') throw errorFrom(error);
      return { allowed: false, reason: error.message.slice(error.message.indexOf(': ') + 2) };
    };

    // The name has a hash of the tool call.
    const identity = { derive: (): string => '' };
    if (decision !== undefined) {
      return execution.start('call', decision.name, begin, decode, { identity });
    }
    return execution.start('call', authorizationName(tool, data), begin, decode, {
      subject: data,
      identity,
    });
  }

  #acceptStep(
    owner: string,
    name: string,
    run: StepFunction,
    options: StepOptions | undefined,
  ): StepOptions {
    this.steps.checkCaller(owner);
    checkArgument(owner, 'name', name, aName);
    checkArgument(owner, 'run', run, is.function);
    if (options === undefined) return NO_OPTIONS;
    checkOptions<StepOptions>(owner, options, STEP_RULES);

    const { timeoutMs, reserve, ...others } = options;
    return {
      ...others,
      timeoutMs: timeoutMs === undefined ? undefined : timeLimit(timeoutMs),
      reserve:
        reserve === undefined ? undefined : { tokens: reserve.tokens ?? 0, usd: reserve.usd ?? 0 },
    };
  }

  /**
   * Returns the group for a new signal wait. If an open wait was already awaited when another
   * operation ended, it has probably lost a `Promise.race`. The new wait then starts a group of a
   * higher rank, so that it receives the signal first.
   */
  #waitGroup(key: string, deliveries: number): WaitGroup {
    const group = this.#waitGroups.get(key) ?? { rank: 0, open: [] };
    group.open = group.open.filter(({ state }) => state === 'open');
    const hasLostRace = group.open.some(({ awaitedAt = Infinity }) => awaitedAt < deliveries);
    const next = hasLostRace ? { rank: group.rank + 1, open: [] } : group;
    this.#waitGroups.set(key, next);
    return next;
  }

  /** Starts a sleep or a signal wait. A wait that starts again keeps its deadline. */
  #wait(
    kind: 'sleep' | 'signal',
    name: string,
    timing: () => WaitTiming,
    decode: (ending: Ending) => unknown,
  ): Promise<unknown> {
    const { execution } = this.#options;
    const begin: BeginOperation = async (operation, logged) => {
      const deadline = logged?.until === undefined ? {} : { until: logged.until };
      void execution.send({ do: 'wait', ...operation, ...timing(), ...deadline });
    };
    return execution.start(kind, name, begin, decode);
  }

  #checkCall(owner: string, contract: Contract): void {
    this.steps.checkCaller(owner);
    checkArgument(owner, 'contract', contract, aContract);
    const problem = this.#options.environment().flow?.findUncallable(contract) ?? null;
    if (problem !== null) throw asFinal(new InvalidOptionError(`${owner}: ${problem}`));
  }

  #call(
    kind: 'call' | 'callAll',
    contract: AddressedContract,
    list: readonly unknown[],
    { concurrency = CALL_CONCURRENCY, priority }: CallAllOptions,
    decode: (ending: Ending, parts: readonly Json[]) => unknown,
  ): Promise<unknown> {
    const { execution, environment } = this.#options;
    const description = `the ${contract.type} of a call`;
    const accept = (data: unknown): Json => acceptPayload(data, description, contract);
    let copies: readonly Json[];
    if (kind === 'call') copies = [parseGivenData(list[0], () => accept(list[0]))];
    else copies = parseGivenData(list, () => Array.from(list, accept));

    const isMesh = contract.type === MESH_TYPE;
    const meshRequest = isMesh ? (copies[0] as unknown as MeshRequest) : undefined;
    const reserve = meshRequest?.options.reserve;

    let workIds: readonly string[] | undefined;
    if (contract.to === undefined) workIds = this.#causedWork?.next('call', contract, copies);
    else if (this.#causedWork !== undefined) workIds = [this.#causedWork.forward()];

    let onEnded: (() => void) | undefined;
    const begin: BeginOperation = async (operation, logged) => {
      const { flow, blobs } = environment();
      const needsBudget = flow?.hasBudget === true && contract.isOutsideBudgets !== true;
      if (needsBudget && !(await this.steps.admit(operation, reserve && { reserve }))) return;

      // The stream must have the tool call before the sub-agent adds to it.
      if (contract.relay !== undefined) await this.#options.publisher.flush();

      // After a retry, the log has the results that the call has already received (`parts`), and
      // the ids of the callees that failed or were cancelled (`left`). The former are skipped, and
      // the latter continue from their stored steps.
      const isRepeated =
        logged?.parts !== undefined || logged?.left !== undefined || workIds !== undefined;
      const staged: Json[] = [];
      for (const [index, given] of copies.entries()) {
        if (logged?.parts?.[index] !== undefined) continue;
        let data = given;
        if (contract.addFields !== undefined) {
          data = { ...(given as object), ...contract.addFields() } as Json;
        }
        if (!staysInline(data, contract)) {
          data = await storePayload(blobs, data, description, contract);
        }
        if (!isRepeated) {
          staged.push(data);
          continue;
        }

        const id = logged?.left?.get(index);
        const work = this.#withSalt(workIds?.[index], operation);
        staged.push({
          index,
          data,
          ...(id !== undefined && { id }),
          ...work,
        } satisfies RepeatedCall);
      }

      for (const { part, chars } of splitIntoParts(staged)) {
        void execution.send({ do: 'stage', at: operation.at, list: part }, chars);
      }
      void execution.send({
        do: 'call',
        ...operation,
        ...(meshRequest && { type: MESH_TYPE }),
        ...(reserve && { reserve }),
        ...(contract.to && { to: contract.to }),
        ...(contract.relay && { relay: contract.relay }),
        concurrency,
        ...(priority !== undefined && { priority }),
        ...(isRepeated && { isRepeated }),
      });

      // A handler that was suspended now could not resume without a budget.
      if (flow?.hasBudget === true && !needsBudget) {
        await new Promise<void>((resolve) => {
          const cancel = environment().pause(OUTSIDE_BUDGETS_WAIT_MS, resolve);
          onEnded = (): void => {
            cancel();
            resolve();
          };
        });
      }
    };

    const decodeEnding: DecodeEnding = (ending, parts) => {
      onEnded?.();
      if (ending.error !== undefined) throw callFailure(execution, ending);
      return decode(ending, parts);
    };

    // An action or gather is named after the request inside its wrapper contract.
    const name =
      meshRequest === undefined ? contract.type : `${meshRequest.kind} ${meshRequest.type}`;
    const subject = kind === 'call' ? copies[0] : copies;
    return execution.start(kind, name, begin, decodeEnding, { subject });
  }

  /** A message that a retry from an earlier step sends again is new work. */
  #withSalt(workId: string | undefined, operation: Operation): { readonly workId?: string } {
    if (workId === undefined) return {};
    const { payload, execution } = this.#options;
    const salt = execution.log.salt(operation, payload.repeat);
    return { workId: salt === undefined ? workId : deriveWorkId(workId, salt) };
  }

  #load(stored: Json, description: string, then: (value: Json) => unknown): unknown {
    if (referencedBlob(stored) === null) return then(stored);
    return loadPayload(this.#options.environment().blobs, stored, description).then(then);
  }
}

function toDecision(stored: Json): Decision {
  const { denial, input = null } = stored as { readonly denial?: string; readonly input?: Json };
  if (denial !== undefined) return { allowed: false, reason: denial };
  return { allowed: true, approved: { input } };
}

/** Splits a list into parts that each fit into one request to the actor. */
export function splitIntoParts(list: readonly Json[]): { readonly part: Json[]; chars: number }[] {
  const parts: { readonly part: Json[]; chars: number }[] = [];
  for (const value of list) {
    const chars = JSON.stringify(value).length;
    const last = parts.at(-1);
    const fits =
      last !== undefined &&
      last.part.length < STAGED_ITEMS_MAX &&
      last.chars + chars <= STAGED_CHARS_MAX;
    if (fits) {
      last.part.push(value);
      last.chars += chars;
    } else {
      parts.push({ part: [value], chars });
    }
  }
  return parts;
}

/**
 * Deterministic random data: 64 hexadecimal digits that depend only on the key and the number of
 * the draw.
 */
export function deterministicHex(idempotencyKey: string, number: number): string {
  return sha256Hex(`${idempotencyKey} ${number}`);
}

function sleepTiming(duration: number | Date | Duration): WaitTiming {
  if (duration instanceof Date) return { ms: null, date: duration.getTime() };
  return { ms: waitMs(typeof duration === 'string' ? parseDuration(duration)! : duration) };
}

/**
 * Rounds a duration up to whole milliseconds. Returns null if it is so long that it counts as no
 * limit.
 */
function waitMs(ms: number): number | null {
  return ms > WAIT_MS_MAX ? null : Math.max(0, Math.ceil(ms));
}
