/** The durable operations of a handler's context: steps, sleeps, signals and calls. They check and copy what the handler passes. */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type Json,
  messageOf,
  type OptionRule,
  seededRandom,
  sha256Hex,
} from '../../kernel/index.ts';
import { aContract, blobOf, type Contract, isContract } from '../../protocol/index.ts';
import type { Blobs } from '../../runtime/embedded/index.ts';
import { nextRetry, type RetryPolicy } from '../../structures/index.ts';
import type { CallAllOptions, SignalOptions, Step, StepOptions } from './context.ts';
import type { Ending, Operation } from './core/index.ts';
import { type Execution, InvalidSignal } from './execution.ts';
import { asFinal, errorFrom, isFinal, storedError } from './failures.ts';
import { acceptPayload, loadPayload, staysInline, storePayload } from './payloads.ts';
import type { RunSignal } from './run-signal.ts';
import type { RunTrace } from './tracing.ts';

const NAME_CHARS_MAX = 200;
const DETAIL_CHARS_MAX = 1_000;
const WAIT_MS_MAX = 1e13; // three centuries
const CALL_CONCURRENCY = 256;
const STAGED_ITEMS_MAX = 256;
const STAGED_CHARS_MAX = 200_000;
const LEDGER_CHARS_MAX = 4_096; // for one step
const LEDGER_RESULTS_MAX = 32;

/** The rule for the name of a step or signal. */
export const aName: OptionRule = is.rule(
  `a string of 1 to ${NAME_CHARS_MAX} characters`,
  (value) => typeof value === 'string' && value !== '' && value.length <= NAME_CHARS_MAX,
);
const aDuration = is.rule('a number of milliseconds', (value) => typeof value === 'number' && !Number.isNaN(value));

/** The step whose function is running. */
export interface StepScope {
  readonly operations: Operations;
  readonly name: string;
  readonly idempotencyKey: string;
  /** The numbers that it has drawn. */
  draws: number;
}

const scopes = new AsyncLocalStorage<StepScope>();

export interface OperationsOptions {
  readonly execution: Execution;
  readonly blobs: Blobs;
  readonly idempotencyKey: string;
  readonly signal: RunSignal;
  /** The backoff between the attempts of a step. */
  readonly retry: RetryPolicy;
  readonly trace: RunTrace | null;
  /** Why this contract cannot be called, or null. */
  readonly findUncallable: (contract: Contract) => string | null;
  readonly onSignalContract: ((contract: Contract) => void) | undefined;
}

export class Operations {
  /** The results that steps have asked to be recorded in the ledger. */
  readonly results: { readonly step: string; readonly value: Json }[] = [];
  readonly #options: OperationsOptions;
  /** The number of steps whose function is running. */
  running = 0;

  constructor(options: OperationsOptions) {
    this.#options = options;
  }

  get scope(): StepScope | null {
    const scope = scopes.getStore();
    return scope?.operations === this ? scope : null;
  }

  /** A stored step does not run again, so whatever it did to the context would be missing from later runs. */
  refuseInStep(what: string): void {
    const { scope } = this;
    if (scope !== null)
      throw asFinal(new InvalidOptionError(`${what} cannot be used inside step "${scope.name}": move it after the step`));
  }

  step(name: string, run: (step: Step) => unknown, options?: StepOptions): Promise<unknown> {
    this.refuseInStep('step');
    checkArgument('step', 'name', name, aName);
    checkArgument('step', 'run', run, is.function);
    if (options !== undefined) checkOptions<StepOptions>('step', options, { maxAttempts: is.integer(1), ledger: is.boolean });
    const { maxAttempts = 1, ledger = false } = options ?? {};
    const position = this.#options.execution.started.length;
    const key = `${this.#options.idempotencyKey}/${position}-${name.replaceAll(/[^\w.-]/g, '_').slice(0, 32)}`;
    const attempt = (failures: number): Promise<unknown> => {
      const result = this.#step(name, run, key, ledger);
      if (failures + 1 >= maxAttempts) return result;
      return result.catch(async (error: unknown) => {
        if (isFinal(error)) throw error;
        const failure = { failures: failures + 1, now: 0, deadline: Infinity, retryAfterMs: null };
        const retry = nextRetry({ ...this.#options.retry, triesMax: maxAttempts }, failure, seededRandom(`${key} ${failures}`));
        if (!retry.ok) throw error;
        await this.sleep(retry.at);
        return attempt(failures + 1);
      });
    };
    const result = attempt(0);
    if (maxAttempts > 1) result.catch(() => {}); // the handler may never await it
    return result;
  }

  sleep(duration: number | Date): Promise<unknown> {
    this.refuseInStep('sleep');
    const isDate = duration instanceof Date;
    checkArgument('sleep', 'duration', isDate ? duration.getTime() : duration, aDuration);
    const when = isDate ? { ms: null, until: duration.getTime() } : { ms: waitMs(duration) };
    return this.#wait('sleep', '', when, () => undefined);
  }

  waitForSignal(signal: Contract | string, options: SignalOptions = {}): Promise<unknown> {
    this.refuseInStep('waitForSignal');
    const contract = isContract(signal) ? signal : null;
    const name = contract?.type ?? (signal as string);
    checkArgument('waitForSignal', 'signal', name, aName);
    checkOptions<SignalOptions>('waitForSignal', options, { timeoutMs: aDuration });
    if (contract !== null) this.#options.onSignalContract?.(contract);
    const what = `the signal ${name}`;
    const check = (data: Json): unknown => {
      try {
        return contract === null || contract.check(data) ? data : contract.parse(data, what);
      } catch (error) {
        throw new InvalidSignal(messageOf(error).slice(0, DETAIL_CHARS_MAX).toWellFormed(), { cause: error });
      }
    };
    const ms = waitMs(options.timeoutMs ?? Infinity);
    return this.#wait('signal', name, { ms }, ({ value }) => (value === undefined ? null : this.#load(value, what, check)));
  }

  call(contract: Contract, data: unknown): Promise<unknown> {
    this.#checkCall('call', contract);
    const what = `the result of ${contract.type}`;
    return this.#call('call', contract, [data], 1, ({ value = null }) => this.#load(value, what, (result) => result));
  }

  callAll(contract: Contract, list: readonly unknown[], options: CallAllOptions = {}): Promise<unknown> {
    this.#checkCall('callAll', contract);
    checkArgument('callAll', 'list', list, is.listOf(is.anything));
    const concurrency = options?.concurrency === Infinity ? { concurrency: Math.max(1, list.length) } : options;
    checkOptions<CallAllOptions>('callAll', concurrency, { concurrency: is.integer(1) });
    return this.#call('callAll', contract, list, concurrency.concurrency ?? CALL_CONCURRENCY, async (_, parts) => {
      const results: Json[] = [];
      // oxlint-disable-next-line no-await-in-loop -- one large buffer at a time
      for (const part of parts) results.push(await loadPayload(this.#options.blobs, part, `a result of ${contract.type}`));
      return results;
    });
  }

  #step(name: string, run: (step: Step) => unknown, idempotencyKey: string, isAudited: boolean): Promise<unknown> {
    const { execution, blobs, signal: abort, trace } = this.#options;
    const what = `the result of step "${name}"`;
    let cause: unknown;
    const begin = async (operation: Operation): Promise<void> => {
      let text: string | undefined;
      this.running += 1;
      try {
        const step = {
          idempotencyKey,
          get signal(): AbortSignal {
            return abort.signal;
          },
        };
        const call = (): unknown => scopes.run({ operations: this, name, idempotencyKey, draws: 0 }, run, step);
        const result = await (trace === null ? call() : trace.step(name, call));
        text = result === undefined ? undefined : textOf(result, what);
      } catch (error) {
        cause = error;
        if (!execution.isOver) execution.send({ do: 'store', ...operation, error: storedError(error) });
        return;
      } finally {
        this.running -= 1;
      }
      if (text === undefined) return execution.send({ do: 'store', ...operation });
      const value = staysInline(text) ? text : await storePayload(blobs, text, what);
      execution.send({ do: 'store', ...operation, value }, value === text ? text.length : 0);
    };
    // Stored as text, so that every run sees the fields in the order in which the step returned them.
    const parse = (text: Json): unknown => {
      const isRecorded = isAudited && (text as string).length <= LEDGER_CHARS_MAX && this.results.length < LEDGER_RESULTS_MAX;
      if (isRecorded) this.results.push({ step: name, value: JSON.parse(text as string) as Json });
      return JSON.parse(text as string);
    };
    return execution.start('step', name, begin, ({ value, error }) => {
      if (error !== undefined) throw errorFrom(error, cause);
      return value === undefined ? undefined : this.#load(value, what, parse);
    });
  }

  #wait(
    kind: 'sleep' | 'signal',
    name: string,
    when: { ms: number | null; until?: number },
    decode: (ending: Ending) => unknown,
  ): Promise<unknown> {
    const { execution } = this.#options;
    return execution.start(
      kind,
      name,
      (operation, until) =>
        Promise.resolve(execution.send({ do: 'wait', ...operation, ...(until === undefined ? when : { ms: null, until }) })),
      decode,
    );
  }

  #checkCall(owner: string, contract: Contract): void {
    this.refuseInStep(owner);
    checkArgument(owner, 'contract', contract, aContract);
    const problem = this.#options.findUncallable(contract);
    if (problem !== null) throw asFinal(new InvalidOptionError(`${owner}: ${problem}`));
  }

  #call(
    kind: 'call' | 'callAll',
    contract: Contract,
    list: readonly unknown[],
    concurrency: number,
    decode: (ending: Ending, parts: readonly Json[]) => unknown,
  ): Promise<unknown> {
    const { execution, blobs } = this.#options;
    const what = `the ${contract.type} of a call`;
    const copies = Array.from(list, (data) => acceptPayload(data, what, contract));
    const begin = async (operation: Operation): Promise<void> => {
      for (const [index, data] of copies.entries())
        // oxlint-disable-next-line no-await-in-loop -- one large buffer at a time
        if (!staysInline(data, contract)) copies[index] = await storePayload(blobs, data, what, contract);
      for (const { part, chars } of partsOf(copies)) execution.send({ do: 'stage', at: operation.at, list: part }, chars);
      execution.send({ do: 'call', ...operation, concurrency });
    };
    return execution.start(kind, contract.type, begin, (ending, parts) => {
      if (ending.error !== undefined) throw errorFrom(ending.error);
      return decode(ending, parts);
    });
  }

  #load(stored: Json, what: string, then: (value: Json) => unknown): unknown {
    return blobOf(stored) === null ? then(stored) : loadPayload(this.#options.blobs, stored, what).then(then);
  }
}

/** Splits a list into parts that each fit into one message. */
export function partsOf(list: readonly Json[]): { readonly part: Json[]; chars: number }[] {
  const parts: { readonly part: Json[]; chars: number }[] = [];
  for (const value of list) {
    const chars = JSON.stringify(value).length;
    const last = parts.at(-1);
    if (last === undefined || last.part.length >= STAGED_ITEMS_MAX || last.chars + chars > STAGED_CHARS_MAX)
      parts.push({ part: [value], chars });
    else {
      last.part.push(value);
      last.chars += chars;
    }
  }
  return parts;
}

/** 64 hexadecimal digits that depend only on the key and the number of the draw. */
export function draw(idempotencyKey: string, number: number): string {
  return sha256Hex(`${idempotencyKey} ${number}`);
}

/** Running the step again would repeat its side effects and fail in the same way. */
function textOf(result: unknown, what: string): string {
  try {
    return JSON.stringify(acceptPayload(result, what));
  } catch (error) {
    throw asFinal(error as Error);
  }
}

/** Null for no limit. */
function waitMs(ms: number): number | null {
  return ms > WAIT_MS_MAX ? null : Math.max(0, Math.ceil(ms));
}
