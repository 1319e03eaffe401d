/**
 * Runs one scatter-gather: it finds the members that offer a contract, calls them all, counts their
 * answers until a quorum is reached, and aborts the calls that are still open. A "hedge" is a
 * second call to a slow member.
 */
import {
  CancelledError,
  canonicalJson,
  copyJson,
  errorMessage,
  TimeoutError,
  TIMER_MS_MAX,
} from '../../../../core/kernel/index.ts';
import { isViolation } from '../../../../core/protocol/schemas/validator.ts';
import { findDissent } from './dissent.ts';
import { checkGatherOptions, invite, ruleFor } from './gather-options.ts';
import { Tally } from './tally.ts';
import type {
  Gather,
  GatherAnswer,
  GatherOptions,
  GatherOutcome,
  GatherRequest,
  GatherResult,
  GatherSource,
  GatherTarget,
  GatherTargets,
} from '../../../../platform/gather-types.ts';

const TIMEOUT_MS = 60_000;
const PERSON_TIMEOUT_MS = 3_600_000;

export interface GatherPlan<R> {
  /** Builds the request. If it throws, the gather rejects. */
  readonly request: () => GatherRequest;
  /** Lists the members that can be called for the request. */
  readonly source: GatherSource;
  /** Validates and copies an answer. If it throws, the member that answered counts as failed. */
  readonly accept: (answer: unknown, member: string) => R;
  /** Cancels the gather, like the caller's signal. */
  readonly closed?: AbortSignal | undefined;
  /**
   * Called once the gather has ended, to record it. The result is not delivered until this
   * resolves.
   */
  readonly recorded?: ((id: string) => Promise<void>) | undefined;
  /**
   * Called if people are invited, with the time limit in milliseconds since the epoch, and the
   * contract's type.
   */
  readonly onPeople?: ((names: readonly string[], until: number, type: string) => void) | undefined;
}

/**
 * Starts a gather. The return value is a promise of the result, and can also be iterated for each
 * member's outcome as it arrives. It never throws: every error rejects the promise.
 */
export function startGather<R>(plan: GatherPlan<R>, options: GatherOptions<R> = {}): Gather<R> {
  const run = new GatherRun(plan, options);
  return Object.assign(run.result, { [Symbol.asyncIterator]: () => run.iterate() });
}

class GatherRun<R> {
  readonly result: Promise<GatherResult<R>>;
  readonly #plan: GatherPlan<R>;
  readonly #options: GatherOptions<R>;
  readonly #settle = Promise.withResolvers<GatherResult<R>>();
  readonly #ended = new AbortController();
  readonly #outcomes: GatherOutcome<R>[] = [];
  readonly #answers = new Map<number, GatherAnswer<R>>();
  /**
   * The calls in flight. `member` is an index into `#targets`, and the key is `2 * member`, plus
   * one for a hedge.
   */
  readonly #calls = new Map<number, AbortController>();
  readonly #abortReason = new CancelledError('the gather no longer needs this answer');
  /** Resolved when there is a new outcome or the gather ends, to wake the iterators. */
  #changed: PromiseWithResolvers<void> | null = null;
  #targets: readonly GatherTarget[] = [];
  #tally: Tally | null = null;
  #away: GatherResult['away'];
  #onVerdict: GatherTargets['onVerdict'];
  #id = '';
  #needed = 0;
  #startedAt = 0;
  #deadline = 0;
  #deadlineTimer: NodeJS.Timeout | undefined;
  #hedgeTimer: NodeJS.Timeout | undefined;

  constructor(plan: GatherPlan<R>, options: GatherOptions<R>) {
    this.#plan = plan;
    this.#options = options;
    const { recorded } = plan;
    this.result =
      recorded === undefined
        ? this.#settle.promise
        : this.#settle.promise.then((result) => recorded(result.id).then(() => result));
    this.#start().catch((error: unknown) => this.#reject(error));
  }

  iterate(): AsyncIterator<GatherOutcome<R>> {
    this.result.catch(() => {}); // the iterator rethrows the error
    return this.#outcomeIterator();
  }

  async *#outcomeIterator(): AsyncGenerator<GatherOutcome<R>> {
    try {
      for (let next = 0; next < this.#outcomes.length || !this.#ended.signal.aborted;) {
        if (next < this.#outcomes.length) yield this.#outcomes[next++]!;
        else await (this.#changed ??= Promise.withResolvers()).promise;
      }
      await this.result;
    } finally {
      this.#finish('stopped');
    }
  }

  async #start(): Promise<void> {
    checkGatherOptions(this.#options);
    const planned = this.#plan.request();
    // A person who merely falls into a sample must not hold up the answers of the others.
    const isSample = planned.choice !== undefined && planned.choice.members === undefined;
    const personTimeoutMs = this.#options.timeoutMs ?? (isSample ? TIMEOUT_MS : PERSON_TIMEOUT_MS);
    const { priority, approvedBy, members, labels } = this.#options;
    const scope = { ...(members && { members }), ...(labels && { labels }) };
    const comparison = this.#options.agreeOn !== undefined && { isCompared: true };
    const { waitsForShift = this.#options.timeoutMs === undefined } = planned;
    const request = {
      ...planned,
      ...comparison,
      waitsForShift,
      personTimeoutMs,
      ...((members ?? labels) && { scope }),
    };
    this.#id = request.id;
    const { timeoutMs = TIMEOUT_MS, signal: own } = this.#options;
    const { signal: ended } = this.#ended;
    for (const signal of [own, this.#plan.closed]) {
      signal?.throwIfAborted();
      signal?.addEventListener('abort', () => this.#reject(signal.reason), { signal: ended });
    }
    this.#deadline = performance.now() + timeoutMs;
    this.#deadlineTimer = setTimeout(() => {
      if (this.#tally !== null) {
        this.#finish('timeout');
      } else {
        this.#reject(
          new TimeoutError(
            `gather: the members that offer ${request.type} were not listed within ${timeoutMs} ms`,
          ),
        );
      }
    }, timeoutMs);
    // A gather with a `priority` may be refused while the mesh is degraded. `source` checks that,
    // so it gets the options that matter for the check.
    const admission = { ...(approvedBy && { approvedBy }), ...scope };
    const availableMembers = await this.#plan.source(
      priority === undefined ? request : { ...request, admission: { ...admission, priority } },
      ended,
    );
    if (ended.aborted) return;
    this.#away = availableMembers.away;
    this.#onVerdict = availableMembers.onVerdict;
    this.#targets = invite(request.type, availableMembers, this.#options);
    const people = this.#targets.flatMap(({ name, isPerson }) => (isPerson === true ? [name] : []));
    const shiftMs = waitsForShift
      ? this.#targets.reduce((ms, { untilShiftMs = 0 }) => Math.max(ms, untilShiftMs), 0)
      : 0;
    if (shiftMs + personTimeoutMs > timeoutMs && people.length > 0) {
      clearTimeout(this.#deadlineTimer);
      this.#deadline += shiftMs + personTimeoutMs - timeoutMs;
      this.#deadlineTimer = setTimeout(
        () => this.#finish('timeout'),
        this.#deadline - performance.now(),
      );
    }
    const rule = ruleFor(this.#targets, this.#options);
    this.#needed = rule.needed;
    this.#tally = new Tally(rule);
    if (people.length > 0) {
      this.#plan.onPeople?.(people, Date.now() + this.#deadline - performance.now(), request.type);
    }
    this.#startedAt = performance.now();
    this.#advance();
    for (const member of this.#targets.keys()) this.#call(member, false);
  }

  #call(member: number, hedged: boolean): void {
    if (this.#ended.signal.aborted) return;
    const key = 2 * member + Number(hedged);
    const call = new AbortController();
    const target = this.#targets[member]!;
    this.#calls.set(key, call);
    const answer = async (): Promise<R> => {
      const value = await target.call(call.signal);
      call.signal.throwIfAborted();
      try {
        return this.#plan.accept(value, target.name);
      } catch (error) {
        if (isViolation(error)) target.onInvalid?.();
        throw error;
      }
    };
    answer()
      .then(
        (value) => this.#acceptsOutcome(key) && this.#answered(member, value, hedged),
        (error: unknown) => this.#acceptsOutcome(key) && this.#failed(member, error),
      )
      .catch((error: unknown) => this.#reject(error));
  }

  /**
   * Removes a finished call, and returns whether its outcome counts. It does not count if the call
   * was aborted, or if it ended after the deadline. The deadline is checked here because its timer
   * may fire late.
   */
  #acceptsOutcome(key: number): boolean {
    if (!this.#calls.delete(key)) return false;
    if (performance.now() > this.#deadline) this.#finish('timeout');
    return !this.#ended.signal.aborted;
  }

  #answered(member: number, value: R, hedged: boolean): void {
    const latencyMs = this.#elapsed();
    this.#tally!.answered(member, this.#agreementKey(value), latencyMs);
    // The first answer wins, so abort the member's other call, if it has one.
    const otherCallKey = 2 * member + Number(!hedged);
    this.#calls.get(otherCallKey)?.abort(this.#abortReason);
    this.#calls.delete(otherCallKey);
    const { name, node = null } = this.#targets[member]!;
    const answer = { ok: true, member: name, node, latencyMs, value, hedged } as const;
    this.#answers.set(member, answer);
    this.#outcomes.push(answer);
    this.#advance();
  }

  #failed(member: number, error: unknown): void {
    const latencyMs = this.#elapsed();
    if (!this.#tally!.failed(member, latencyMs)) return;
    const { name, node = null } = this.#targets[member]!;
    this.#outcomes.push({ ok: false, member: name, node, latencyMs, error: errorMessage(error) });
    this.#advance();
  }

  /**
   * Returns the key under which equal answers are grouped. Without `agreeOn` it is always '', so
   * all answers agree. Null means that this answer agrees with no other.
   */
  #agreementKey(value: R): string | null {
    const { agreeOn } = this.#options;
    if (agreeOn === undefined) return '';
    const key = agreeOn(value);
    return key === undefined ? null : canonicalJson(copyJson(key, 'what agreeOn returned'));
  }

  #advance(): void {
    const tally = this.#tally!;
    const { verdict, hedgeAt } = tally;
    if (verdict !== null) return this.#finish(verdict);
    if (hedgeAt !== null) {
      this.#hedgeTimer ??= setTimeout(
        () => {
          for (const member of tally.hedge()) this.#call(member, true);
        },
        Math.min(Math.max(0, hedgeAt - this.#elapsed()), TIMER_MS_MAX),
      );
    }
    this.#wakeIterators();
  }

  #finish(reason: GatherResult['reason']): void {
    const tally = this.#tally;
    if (this.#ended.signal.aborted) return;
    const reached = reason === 'quorum';
    if (reason !== 'stopped') this.#onVerdict?.(reached);
    if (tally !== null && this.#options.agreeOn !== undefined) {
      for (const [member, peersSaid] of findDissent(this.#targets, tally)) {
        this.#targets[member]!.onCompared?.(peersSaid);
      }
    }
    this.#settle.resolve({
      id: this.#id,
      reached,
      reason,
      invited: this.#targets.length,
      needed: this.#needed,
      answers: [...this.#answers.values()],
      agreed: reached ? tally!.leading.map((member) => this.#answers.get(member)!) : [],
      failures: this.#outcomes.filter((outcome) => !outcome.ok),
      unanswered: this.#targets
        .filter((_, member) => tally!.isOpen(member))
        .map(({ name }) => name),
      ...(this.#away && { away: this.#away }),
      hedges: tally?.hedges ?? 0,
      durationMs: tally === null ? 0 : this.#elapsed(),
    });
    this.#end();
  }

  #reject(error: unknown): void {
    this.#settle.reject(error);
    this.#end();
  }

  #end(): void {
    clearTimeout(this.#deadlineTimer);
    clearTimeout(this.#hedgeTimer);
    this.#ended.abort(this.#abortReason);
    for (const call of this.#calls.values()) call.abort(this.#abortReason);
    this.#calls.clear();
    this.#wakeIterators();
  }

  #wakeIterators(): void {
    this.#changed?.resolve();
    this.#changed = null;
  }

  #elapsed(): number {
    return performance.now() - this.#startedAt;
  }
}
