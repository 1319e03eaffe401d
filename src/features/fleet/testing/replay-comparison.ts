/**
 * Compares the replays of handlers in one simulation with their earlier runs. That finds a clock, a
 * random number or I/O in code that the lint rule cannot see, such as an imported function.
 *
 * - The variables that a stored step uses must have the values that they had when it ran.
 * - A handler that returns is replayed once more, and must commit the same.
 *
 * A correct handler can break the first rule, and a test may count the runs. So unless the program
 * sets `strictReplay` to true, the first is only a warning, and there is no extra run.
 */
import { types } from 'node:util';
import { isInspectorAvailable } from '../engine/inspector.ts';
import { capturedValues } from './captured-values.ts';
import type { AgentContext } from '../engine/definition/context.ts';
import { isSystemAgent } from '../engine/core/index.ts';
import type { StartedOperation } from '../engine/execution/execution-types.ts';
import {
  type CheckedRun,
  type ReplayObserver,
  type RunObserver,
  warnOnce,
} from '../engine/execution/replay-check.ts';
import { type SourceLocation, sourceText, withLocator } from '../engine/source-location.ts';

/**
 * Reading variables is slow, so each seed samples the first steps and replays of each step function
 * in the source.
 */
const SAMPLES_MAX = { steps: 8, replays: 16 } as const;
const NODES_MAX = 10_000;
const ADVICE = 'take it only from the message, the state, ctx and the results of steps';

interface ObservedRun extends CheckedRun {
  hasReadAttempt: boolean;
}

/** What a run had at some point. `values` has the text of each value, by name. */
interface Snapshot {
  readonly run: ObservedRun;
  readonly values: ReadonlyMap<string, string>;
}

/** The contexts of handlers, which differ between runs by design. */
const contexts = new WeakSet<object>();
/** By handler and function text, for all seeds. */
const locations = new WeakMap<Function, Map<string, SourceLocation>>();

export class ReplayComparison implements ReplayObserver {
  readonly differences: Set<string> = new Set();
  /** The differences that fail the seed. */
  readonly failures: Set<string> = new Set();
  readonly #isStrict: boolean;
  readonly #isThorough: boolean;
  /**
   * By message and position: the sampled steps, as they were started by the run that executed them.
   */
  readonly #steps = new Map<string, Snapshot & { readonly name: string; readonly fn: Function }>();
  /** By message: what its handler was about to commit before its extra replay. */
  readonly #outcomes = new Map<string, Snapshot>();
  readonly #samples = new Map<string, { steps: number; replays: number }>();

  constructor(strictReplay: boolean | undefined) {
    this.#isStrict = strictReplay !== false;
    this.#isThorough = strictReplay === true;
  }

  onDifference(description: string): void {
    this.differences.add(description);
    if (this.#isStrict) this.failures.add(description);
  }

  startRun(checked: CheckedRun): RunObserver | undefined {
    const { plan, payload } = checked;
    if (
      plan.kind === 'once' ||
      plan.isMetered === true ||
      isSystemAgent(plan.name) ||
      payload.compensating === true
    ) {
      return undefined;
    }
    const run: ObservedRun = { ...checked, hasReadAttempt: false };
    return {
      onContext: (ctx) => watchContext(run, ctx),
      onStep: (started, fn) => this.#compareStep(run, started, fn),
      wantsReplay: (outcome) => this.#isThorough && this.#compareOutcome(run, outcome),
    };
  }

  #compareStep(run: ObservedRun, { at, name, isStored }: StartedOperation, fn: Function): void {
    if (!isInspectorAvailable()) return;
    const key = `${run.idempotencyKey} ${at}`;
    const site = `${run.plan.name} ${sourceText(fn)}`;
    const samples = this.#samples.get(site) ?? { steps: 0, replays: 0 };
    this.#samples.set(site, samples);
    if (!isStored) {
      this.#steps.delete(key);
      if (samples.steps++ < SAMPLES_MAX.steps) {
        this.#steps.set(key, { run, name, fn, values: readVariables(fn) });
      }
      return;
    }
    const first = this.#steps.get(key);
    if (
      first?.name !== name ||
      !isComparable(first.run, run) ||
      samples.replays++ >= SAMPLES_MAX.replays
    ) {
      return;
    }
    const values = readVariables(fn);
    const changed = findChanged(first.values, values);
    if (changed.length === 0) return;
    // A variable from outside the handler, such as a test's counter, may change. The earlier
    // function then sees the new value too.
    const unshared = findChanged(readVariables(first.fn), values);
    const variable = changed.find((one) => unshared.includes(one));
    if (variable !== undefined) {
      const problem = `replays step ${JSON.stringify(name)} with another value of ${variable} than the step ran with`;
      this.#report(run, fn, problem);
    }
  }

  /** Returns true the first time that the handler returns, and compares at the second. */
  #compareOutcome(run: ObservedRun, outcome: Readonly<Record<string, unknown>>): boolean {
    const values = new Map(
      Object.entries(outcome).map(([name, value]) => [name, describeData(value, new Set())]),
    );
    const first = this.#outcomes.get(run.idempotencyKey);
    if (first === undefined) {
      this.#outcomes.set(run.idempotencyKey, { run, values });
    } else if (isComparable(first.run, run)) {
      for (const name of findChanged(first.values, values)) {
        this.#report(run, run.handler, `changes its ${name} when it is replayed`);
      }
    }
    return first === undefined;
  }

  #report({ plan, handler }: ObservedRun, fn: Function, problem: string): void {
    const known = locations.get(handler) ?? new Map<string, SourceLocation>();
    const location = known.get(sourceText(fn)) ?? withLocator((locate) => locate(fn, 0));
    locations.set(handler, known.set(sourceText(fn), location));
    if (location.isIgnored) return;
    const description = `${location.text}: agent ${plan.name} ${problem}; ${ADVICE}, or add the comment // skein-ignore`;
    this.differences.add(description);
    if (this.#isThorough) this.failures.add(description);
    else warnOnce(handler, location.text, description);
  }
}

function watchContext(run: ObservedRun, ctx: AgentContext): void {
  const original = Object.getOwnPropertyDescriptor(ctx, 'attempt')!;
  contexts.add(ctx);
  const get = (): number => {
    run.hasReadAttempt = true;
    return original.get!.call(ctx) as number;
  };
  Object.defineProperty(ctx, 'attempt', { get });
}

/**
 * Whether both runs had the same code and were given the same, so that they have to do the same.
 */
function isComparable(first: ObservedRun, later: ObservedRun): boolean {
  const a = first.payload;
  const b = later.payload;
  const sawOtherAttempt = a.attempt !== b.attempt && (first.hasReadAttempt || later.hasReadAttempt);
  return (
    first.handler === later.handler && a.now === b.now && a.repeat === b.repeat && !sawOtherAttempt
  );
}

function findChanged(
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
): string[] {
  return [...before].flatMap(([name, text]) =>
    after.has(name) && after.get(name) !== text ? [name] : [],
  );
}

function readVariables(fn: Function): Map<string, string> {
  return new Map(
    [...capturedValues(fn)].map(([path, value]) => [path, describeData(value, new Set())]),
  );
}

/**
 * Serializes plain data, without calling a getter. Other objects all look alike: a client or a
 * promise is recreated in each run, and that breaks no rule.
 */
function describeData(value: unknown, seen: Set<unknown>): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object' || value === null) {
    return typeof value === 'function' ? '?' : String(value);
  }
  if (types.isProxy(value) || contexts.has(value) || seen.size >= NODES_MAX || seen.has(value)) {
    return '?';
  }
  if (types.isDate(value)) return String(value.getTime());
  if (types.isUint8Array(value)) return Buffer.from(value).toString('base64');
  const isCollection = types.isMap(value) || types.isSet(value);
  if (
    !isCollection &&
    !Array.isArray(value) &&
    (Object.getPrototypeOf(value) ?? Object.prototype) !== Object.prototype
  ) {
    return '?';
  }
  seen.add(value);
  if (isCollection) return describeData([...value], seen);
  const fields = Object.entries(Object.getOwnPropertyDescriptors(value)).toSorted(([a], [b]) =>
    a < b ? -1 : 1,
  );
  return `{${fields.map(([key, field]) => `${key}:${describeData(field.value, seen)}`).join()}}`;
}
