/**
 * The serving side of a gather (a scatter-gather request) that runs in another process. A session
 * calls the local members on its behalf, and buffers the outcomes until the caller polls for them.
 * `gather-wire.ts` defines the protocol.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CancelledError, errorMessage } from '../../../../core/kernel/index.ts';
import type { GatherTargets } from '../../../../platform/gather-types.ts';
import { takeBatch } from '../../partition/requests.ts';
import { fromRuns, packOutcomes, UNPACKED_MAX } from './gather-packing.ts';
import type { CallOutcome, PackedOutcome, SessionRequest } from './gather-wire.ts';

/**
 * How long a poll waits for an outcome. It is short, because the polls of one client share a few
 * connections.
 */
const POLL_MS = 250;
/** While many calls are open, a poll of a packed session waits this long for more outcomes. */
const LINGER_MS = 10;
/** A session closes if its caller sends nothing for this long. */
const EXPIRY_MS = 30_000;

export class GatherSession {
  readonly #targets: GatherTargets;
  readonly #ended: AbortController;
  /** The calls in flight, by call number. */
  readonly #openCalls = new Map<number, AbortController>();
  /**
   * The outcomes that the caller has not acknowledged yet. A poll acknowledges outcomes through its
   * `after`.
   */
  readonly #outcomes: CallOutcome[] = [];
  readonly #cancelReason = new CancelledError('the gather no longer needs this answer');
  readonly #expiry = setTimeout(() => this.close(), EXPIRY_MS).unref();
  #nextCallNumber = 0;
  #acknowledgedCount = 0;
  #wake: (() => void) | null = null;

  /** The session aborts `ended` when it closes. */
  constructor(targets: GatherTargets, ended: AbortController) {
    this.#targets = targets;
    this.#ended = ended;
  }

  async answer(request: SessionRequest): Promise<readonly (CallOutcome | PackedOutcome)[] | null> {
    this.#expiry.refresh();
    if (request.do === 'read') return this.#outcomesAfter(request.after, request.isPacked === true);
    if (request.do === 'close') {
      for (const member of request.invalid ?? []) this.#targets[member]?.onInvalid?.();
      for (const member of fromRuns(request.compared?.agreeing ?? [])) {
        this.#targets[member]?.onCompared?.(null);
      }
      for (const [member, peersSaid] of request.compared?.dissenting ?? []) {
        this.#targets[member]?.onCompared?.(peersSaid);
      }
      if (request.reached !== undefined) this.#targets.onVerdict?.(request.reached);
      this.close();
    } else {
      for (const [i, member] of ('runs' in request
        ? fromRuns(request.runs)
        : request.calls
      ).entries()) {
        if (request.first + i >= this.#nextCallNumber) this.#call(request.first + i, member);
      }
      for (const call of request.aborts) {
        this.#openCalls.get(call)?.abort(this.#cancelReason);
        this.#openCalls.delete(call);
      }
    }
    return null;
  }

  close(): void {
    clearTimeout(this.#expiry);
    this.#ended.abort(this.#cancelReason);
    for (const call of this.#openCalls.values()) call.abort(this.#cancelReason);
    this.#openCalls.clear();
    this.#wake?.();
  }

  #call(call: number, member: number): void {
    const abort = new AbortController();
    this.#nextCallNumber = call + 1;
    this.#openCalls.set(call, abort);
    const end = (outcome: CallOutcome): void => {
      if (!this.#openCalls.delete(call)) return;
      this.#outcomes.push(outcome);
      this.#wake?.();
    };
    this.#targets[member]!.call(abort.signal).then(
      (value) => end({ call, value }),
      (error: unknown) => end({ call, error: errorMessage(error) }),
    );
  }

  async #outcomesAfter(
    after: number,
    isPacked: boolean,
  ): Promise<readonly (CallOutcome | PackedOutcome)[]> {
    this.#acknowledgedCount += this.#outcomes.splice(0, after - this.#acknowledgedCount).length;
    if (this.#outcomes.length === 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, POLL_MS);
      this.#wake = resolve;
      await promise;
      clearTimeout(timer);
    }
    if (isPacked && this.#openCalls.size > UNPACKED_MAX) await sleep(LINGER_MS);
    return isPacked ? packOutcomes(this.#outcomes) : takeBatch(this.#outcomes);
  }
}
