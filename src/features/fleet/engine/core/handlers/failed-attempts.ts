/**
 * Counts and records the failed attempts of handlers and steps, and decides what follows a
 * handler's.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { Context, FailedAttempt } from '../../../../../core/ports/index.ts';
import { sampledIds } from '../../../../../core/ports/trace-context.ts';
import type { Refusal } from '../../../../../core/protocol/index.ts';
import type { CanaryReleases } from '../canary-releases.ts';
import type { Item } from '../items.ts';
import { planRetry } from './retries.ts';
import { errorInfo, type Report, type StoredError } from './steps.ts';
import type { Workload } from '../workload.ts';
import type { ColdEffects } from '../tables.ts';
import { COUNT_TABLE } from '../reports/status.ts';

/** The failure reasons that count against a canary. A halt or a policy denial does not. */
const CANARY_FAULT_REASONS: ReadonlySet<string> = new Set(['unavailable', 'timed-out', 'invalid']);
/**
 * Why a person's question has ended without an answer, by the name of the error that its handler
 * throws.
 */
const UNANSWERED: ReadonlyMap<string | undefined, string> = new Map([
  ['DeclinedError', 'declined'],
  ['ExpiredError', 'expired'],
]);
const TRIES_DETAILED = 16; // an item's record lists its failed attempts, and has to stay small
const TRIES_LISTED = 1_000;

export class FailedAttempts {
  readonly #workload: Workload;
  readonly #canaries: CanaryReleases;

  constructor(work: Workload, canaries: CanaryReleases) {
    this.#workload = work;
    this.#canaries = canaries;
  }

  /**
   * Handles a failed attempt: schedules a retry, falls back from the canary to the stable version,
   * or fails the item permanently. `isFinal` forbids a retry.
   */
  handle(item: Item, refusal: Refusal, isFinal: boolean, context: Context, out: ColdEffects): void {
    const work = this.#workload;
    const { now } = context;
    const { record } = item;
    const { agent } = work.queueFor(item);
    const { error, step } = record.failure ?? {};
    // The next attempt may continue the work under a lease.
    if (record.endedLeases !== undefined) record.endedLeases = undefined;
    // A question that a person has declined, or that has expired, is no fault, and needs no dead
    // letter.
    const unanswered = agent.person === undefined ? undefined : UNANSWERED.get(error?.name);
    if (unanswered !== undefined) {
      out.audit({ kind: 'decision', body: { message: item.id, cancelled: 1, unanswered } });
      work.event(item, 'cancelled', { detail: unanswered }, out);
      return work.finish(
        item,
        { error: { kind: 'failed', reason: unanswered, message: refusal.detail } },
        context,
        out,
      );
    }
    const retry = isFinal ? null : planRetry(item, agent, context);
    const isLast = retry?.ok !== true;
    const isFault = CANARY_FAULT_REASONS.has(refusal.reason);
    this.#countFailure(agent.name, now, out);
    if (isFault) this.#canaries.judge(item, null, isLast, now, out);
    const fallsBack =
      isLast &&
      isFault &&
      this.#canaries.isTrial(item) &&
      agent.kind !== 'once' &&
      record.cancelled === undefined;
    // A shard may hand the request to another one if it, or one of its steps, has only run out of
    // attempts.
    const mayReassign =
      agent.isShard === true &&
      agent.kind !== 'once' &&
      (!isFinal || record.failure?.isExhausted === true);
    if (isLast && !fallsBack) {
      return work.recovery.failPermanently(item, refusal, context, out, mayReassign);
    }
    const about = {
      agent: agent.name,
      took: record.type,
      message: item.id,
      attempt: item.failures + 1,
    };
    const ids = sampledIds(item.trace);
    out.audit({
      kind: 'decision',
      body: {
        ...about,
        failed: refusal.reason,
        detail: refusal.detail,
        ...ids,
        ...(error && { error }),
      },
    });
    work.event(item, 'failed', { detail: refusal.detail, error, step }, out);
    record.failure = undefined;
    listFailure(item, { ...refusal, at: now });
    record.spends = undefined;
    record.from = isLast ? now : retry.at;
    if (!isLast) return out.timer(item.key, retry.at);
    // The canary has failed for good, so the stable version takes the item over.
    record.returned = true;
    work.requeue(item);
  }

  /**
   * Handles a failed attempt of a step that is retried. Without retry options, it counts as a
   * failure of the agent too.
   */
  handleStep(
    item: Item,
    report: Extract<Report, { do: 'pause' }>,
    error: StoredError,
    now: Millis,
    out: ColdEffects,
  ): void {
    const { record } = item;
    const { name: step, attempt, hasAgentPolicy } = report;
    this.#countFailure(record.agent, now, out);
    this.#workload.event(
      item,
      'failed',
      { detail: error.message, error: errorInfo(error), step, attempt },
      out,
    );
    if (hasAgentPolicy !== true) return;

    const about = {
      agent: record.agent,
      took: record.type,
      message: item.id,
      step,
      attempt: attempt ?? 1,
    };
    const failure = { failed: 'unavailable', detail: error.message, error: errorInfo(error) };
    out.audit({ kind: 'decision', body: { ...about, ...failure, ...sampledIds(item.trace) } });
    this.#canaries.judge(item, null, false, now, out);
    listFailure(item, { reason: 'unavailable', detail: error.message, at: now });
    record.stepFailures = (record.stepFailures ?? 0) + 1;
    item.stepError = error.message;
  }

  #countFailure(agent: string, now: Millis, out: ColdEffects): void {
    this.#workload.series.advance(agent, now, out);
    out.put(COUNT_TABLE, agent, this.#workload.counters.add(agent, 'failed'));
  }
}

/**
 * Adds a failed attempt to the item's record. Only the first and the latest attempts keep their
 * details.
 */
function listFailure(item: Item, failure: FailedAttempt): void {
  const { record } = item;
  item.failing = { first: item.failing?.first ?? failure.at, latest: failure.at };
  const tries = [...record.tries, failure];
  const agedIndex = tries.length - 1 - TRIES_DETAILED;
  if (agedIndex >= TRIES_DETAILED / 2) tries[agedIndex] = { ...tries[agedIndex]!, detail: '' };
  if (tries.length > TRIES_LISTED) {
    tries.splice(TRIES_DETAILED, 1);
    record.unlisted = (record.unlisted ?? 0) + 1;
  }
  record.tries = tries;
}
