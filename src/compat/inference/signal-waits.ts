/**
 * Keeps the `waitForSignal` calls of one run of a handler from swallowing signals after they have lost a race, such as a
 * `Promise.race` with a timeout. `findReach` (`promise-graph.ts`) tells where the value of a wait would go, as a `demand`:
 *
 * - `awaited`: the handler waits for it. The wait receives its signal normally.
 * - `lost`: it provably goes nowhere. The wait gives its signal back to the flow actor, and is *dormant* until it is awaited
 * again.
 * - `heard`: it goes to a callback that nothing awaits. `forwarded`: that callback seems to belong to a hand-written race that
 * has ended. `unknown`: it goes to code that was not recorded.
 *
 * In the last three cases only running the callback tells a real listener from a lost race, so the wait receives the signal *on
 * trial*. If the handler then neither starts an operation nor uses the value, the signal is *spare*, and can be taken back when
 * another wait needs it.
 */
import { NonDeterminismError } from '../../core/kernel/index.ts';
import {
  type EndedEntry,
  type LoggedOperation,
  type Operation,
  operationIdentity,
  type StepLog,
  type StepRequest,
} from '../../features/fleet/engine/core/index.ts';
import { type Demand, PromiseGraph, findReach } from './promise-graph.ts';

/**
 * The part of `Execution` that its waits use. `isBehindLog`: the handler is still replaying stored operations. `canRestart`: it
 * can be run again from the top now. `isSpoiled`: it must be replayed instead of continued in memory.
 */
interface Execution {
  readonly log: StepLog;
  readonly isBehindLog: boolean;
  readonly canRestart: boolean;
  isSpoiled: boolean;
  send(request: StepRequest, chars: number): Promise<boolean>;
  failAttempt(error: Error): void;
}

/** The part of the flow's `ExecutionOptions` that the waits use. */
interface ExecutionOptions {
  readonly handler: object;
  readonly isNamed: boolean;
}

interface StartedWait extends Operation {
  readonly promise: Promise<unknown>;
  state: 'open' | 'dormant' | 'ended' | 'abandoned';
}

interface Spare {
  readonly entry: EndedEntry;
  readonly demand: Demand;
  isTakenBack?: true;
}

/** By handler: the names of the signals for which a warning was already emitted. */
const warned = new WeakMap<object, Set<string>>();

export class SignalWaits<Wait extends StartedWait> {
  graph: PromiseGraph;
  readonly #execution: Execution;
  readonly #options: ExecutionOptions;
  readonly #onChange: () => void;
  /** The waits that have not ended. */
  readonly #waits = new Set<Wait>();
  /** The dormant waits that may be wanted again. */
  readonly #toReview = new Set<Wait>();
  readonly #spares = new Map<Wait, Spare>();
  #onTrial: Wait | null = null;

  constructor(execution: Execution, options: ExecutionOptions, onChange: () => void) {
    this.graph = new PromiseGraph(options.handler);
    this.#execution = execution;
    this.#options = options;
    this.#onChange = onChange;
  }

  /** Whether the run has waits but was not recorded from its start, so that the next run must replay it with recording on. */
  get needsReplay(): boolean {
    return this.graph.isOn && !this.graph.isComplete;
  }

  add(wait: Wait): void {
    this.graph = this.graph.addWait(wait.promise);
    this.#waits.add(wait);
  }

  /** Leaves a wait to `ctx.race`. */
  remove(wait: Wait): void {
    if (this.#waits.delete(wait)) this.graph.removeWait();
    this.#spares.delete(wait);
  }

  /**
   * Call when the handler has started an operation. This shows that it has acted on the signal on trial, so that signal is no
   * longer spare. `logged` is set if an earlier run started the operation too.
   */
  noteStart({ kind, name }: Operation, logged: LoggedOperation | undefined): void {
    if (this.#onTrial !== null) this.#spares.delete(this.#onTrial);
    // If an earlier run began this same wait, it left the spare signals of this name where they are, so this run does too.
    if (kind !== 'signal' || logged === undefined || logged.state === 'void') return;
    for (const wait of this.#spares.keys()) if (wait.name === name) this.#spares.delete(wait);
  }

  /**
   * Call when a log entry ends a wait. Returns true if the wait receives it, or gives the signal back and returns false. `entry`
   * is null for an error.
   */
  accept(wait: Wait, entry: EndedEntry | null): boolean {
    const reach = entry?.value !== undefined && this.#waits.has(wait) ? findReach(wait.promise) : null;
    // A lost wait gives its signal back, except during a replay: an earlier run has then delivered the signal, and may have acted
    // on it.
    if (reach?.demand === 'lost' && !this.#execution.isBehindLog) {
      wait.state = 'dormant';
      this.#giveBack(wait, entry!, ['lost']);
      return false;
    }
    this.#waits.delete(wait);
    // `isNamed` is false for a message that started under an older record format.
    if (reach === null || reach.demand === 'awaited' || (reach.demand === 'lost' && !this.#options.isNamed)) return true;
    const spare: Spare = { entry: entry!, demand: reach.demand };
    const markUsed = (): void => {
      this.#spares.delete(wait);
      if (spare.isTakenBack === true) this.#execution.failAttempt(reuseError(wait));
    };
    this.#spares.set((this.#onTrial = wait), spare);
    reach.watch(markUsed);
    this.graph.onResolved = (onwardReach) => (onwardReach.demand === 'lost' ? onwardReach.watch(markUsed) : markUsed());
    return true;
  }

  /**
   * Ends the current trial. Call once the microtasks have run. If another open wait needs the spare signal, the signal is taken
   * back. Returns the wait that was on trial if the handler then has to run again, and otherwise null.
   */
  endTrial(): Wait | null {
    const trialWait = this.#onTrial;
    this.#onTrial = this.graph.onResolved = null;
    if (trialWait === null || this.#execution.isBehindLog) return null;
    const demand = this.#spares.get(trialWait)?.demand ?? 'heard';
    const isNeeded = (wait: Wait): boolean => wait.state === 'open' && wait.name === trialWait.name && isWanted(wait);
    return demand !== 'heard' && [...this.#waits].some(isNeeded) && this.reclaimSpares(trialWait.name) !== null
      ? trialWait
      : null;
  }

  /**
   * Takes back the spare signals of this name, because a new wait needs one. The result says whether the handler has to run again
   * from the top:
   * - `before`: yes, before the new wait begins. This run's promises were not fully recorded, so only a replay can tell whether
   * the signals are spare.
   * - `after`: yes, after the new wait has begun, because a signal was taken back.
   * - null: no, it continues.
   */
  reclaimSpares(name: string): 'before' | 'after' | null {
    const { canRestart } = this.#execution;
    let isReclaimed = false;
    for (const [wait, spare] of this.#spares) {
      if (wait.name !== name) continue;
      this.#spares.delete(wait);
      if (spare.demand === 'unknown' && this.needsReplay && canRestart) return 'before';
      if (spare.demand === 'unknown' || spare.demand === 'heard') {
        this.#warn(name);
      } else {
        isReclaimed = spare.isTakenBack = this.#execution.isSpoiled = true;
        this.#giveBack(wait, spare.entry, ['lost', 'forwarded']);
      }
    }
    return isReclaimed && canRestart ? 'after' : null;
  }

  review(wait: Wait): void {
    this.#toReview.add(wait);
    this.#onChange();
  }

  /**
   * Reopens and returns the dormant waits that are wanted again. This is put off while the handler is catching up with its log,
   * because they may lose their races again.
   */
  wake(): Wait[] {
    const { log, isBehindLog } = this.#execution;
    const woken: Wait[] = [];
    for (const wait of isBehindLog && log.undelivered.size > 0 ? [] : this.#toReview) {
      this.#toReview.delete(wait);
      if (wait.state !== 'dormant' || log.operations.get(wait.at)!.state !== 'dormant') continue;
      if (isWanted(wait)) woken.push(Object.assign(wait, { state: 'open' } as const));
      else findReach(wait.promise).watch(() => this.review(wait));
    }
    return woken;
  }

  /**
   * Gives a wait's signal back to the actor. Other open waits for that name whose demand is in `demands` are withdrawn too.
   * Otherwise each would receive and return the signal in turn, and a later signal could overtake it.
   */
  #giveBack(wait: Wait, { value, isDirect }: EndedEntry, demands: readonly Demand[]): void {
    const lost = [...this.#waits]
      .filter(({ state, name, promise }) => state === 'open' && name === wait.name && demands.includes(findReach(promise).demand))
      .map(({ at }) => at);
    const request = { do: 'return', ...operationIdentity(wait), value: value!, isDirect: isDirect === true, lost } as const;
    void this.#execution.send(request, JSON.stringify(value).length + 8 * lost.length);
  }

  #warn(name: string): void {
    const { handler } = this.#options;
    const names = warned.get(handler) ?? new Set();
    if (names.has(name)) return;
    warned.set(handler, names.add(name));
    process.emitWarning(
      `the signal ${JSON.stringify(name)} went to a callback that the handler does not await, and the handler now waits for another; if that callback belongs to a race that had ended, use Promise.race or the option timeoutMs of waitForSignal`,
      'SkeinWarning',
    );
  }
}

function reuseError({ name }: Operation): Error {
  return new NonDeterminismError(
    `NonDeterminismError: waitForSignal ${JSON.stringify(name)} is awaited again after it had lost a hand-written race, but its signal has gone to a later wait; use Promise.race`,
  );
}

function isWanted({ promise }: StartedWait): boolean {
  const { demand } = findReach(promise);
  return demand !== 'lost' && demand !== 'forwarded';
}
