/**
 * Turns the failed items of a flow actor into dead letters. It also continues an item from its
 * stored steps, when its dead letter is retried or its caller repeats the call. The progress that
 * this needs is *retained* after the item has ended (see `retained.ts`).
 *
 * - When a handler calls another agent, the new item is the *callee*, and the key of the calling
 *   item is its `owner`. `origin` is the caller's partition, if that is another one.
 * - `leftIn` is set on a caller whose callees are retained, and lists the other partitions that
 *   keep some.
 * - `letter` is the id of a dead letter. The host stores it under the key `own/<letter>`, and
 *   `out.settleLetter` removes it.
 * - The *broker* is the system agent that hands a request to one of several shards.
 */
import type { Id, Json, Millis } from '../../../../core/kernel/index.ts';
import type { Context, Diagnosis } from '../../../../core/ports/index.ts';
import { packTrace, sampledIds } from '../../../../core/ports/trace-context.ts';
import { makeEnvelope, type Refusal } from '../../../../core/protocol/index.ts';
import { TOOL_AGENT } from './approvals.ts';
import { deleteLog, type Item } from './items.ts';
import type { Lifecycle } from './lifecycle.ts';
import { BROKER_AGENT } from './plan.ts';
import { addRejections, noteRetry, pickRejections } from './rejections.ts';
import { withRejecter } from './staff-text.ts';
import { itemMessageId, pickProgress, type Retained, RetainedItems } from './retention/retained.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import type { Ending, StoredError } from './handlers/steps.ts';
import { linkToUser } from './retention/user-index.ts';
import { discardStream } from './reports/views.ts';
import { encodeSession, pickUser } from './users.ts';
import type { ColdEffects } from './tables.ts';
import { COUNT_TABLE } from './reports/status.ts';

export class Recovery {
  readonly retained: RetainedItems = new RetainedItems();
  readonly #lifecycle: Lifecycle;
  /**
   * The callers that will not repeat any call, each with the other partitions that retain its
   * callees. `flush` deletes what is retained for them.
   */
  readonly #releasedOwners: (readonly [
    owner: string,
    partitions: readonly number[],
    input: Id | undefined,
  ])[] = [];

  constructor(work: Lifecycle) {
    this.#lifecycle = work;
  }

  /**
   * Makes an item that is not running a dead letter. With `mayReassign`, a shard hands its request
   * back to the broker instead.
   */
  failPermanently(
    item: Item,
    refusal: Refusal,
    context: Context,
    out: ColdEffects,
    mayReassign = false,
  ): void {
    const work = this.#lifecycle;
    const { record, message } = item;
    const isDeniedTool = record.agent === TOOL_AGENT && refusal.reason === 'denied';
    if (isDeniedTool && this.decline(item, refusal, context, out)) return;

    // The dead letter needs the message. Read it from disk, after which this method is called
    // again.
    if (message === null) {
      record.refusal = refusal;
      work.items.save(item);
      return work.readMessage(item, out);
    }

    // A request that a shard hands back gets no dead letter, because someone could retry it while
    // another shard does the same work. If no shard takes over, the broker's item becomes a dead
    // letter instead, and retrying that continues this item.
    const isAwaited =
      (record.caller ?? record.origin) !== undefined && record.cancelled === undefined;
    const isHandedBack =
      mayReassign && isAwaited && this.callerKey(item)?.startsWith(`${BROKER_AGENT}/`) === true;
    let letter: Id | undefined;
    if (isHandedBack) {
      const extraFields = { handed_back: true };
      this.#recordFailure(record.agent, message, refusal, item, context.now, out, extraFields);
    } else {
      letter = this.storeDeadLetter(record.agent, message, refusal, item, context, out);
    }

    const { error, step, isMismatch } = record.failure ?? {};
    const event = isHandedBack ? 'failed' : 'dead-letter';
    work.event(item, event, { detail: refusal.detail, error, step }, out);
    work.dropOperations(item, context, out);
    work.onWithdrawn(item, out);

    const retainedFields = {
      ...(letter && { letter }),
      message: { causation: message.causation, ...pickUser(message) },
      ...(isMismatch === true && { isMismatch }),
      progress: pickProgress(record),
    };
    this.retain(item, retainedFields, out);
    work.remove(item, true, context.now, out);

    let failure: StoredError = {
      ...handlerFailure(record.agent, record.type, refusal),
      ...pickRejections(record),
    };
    if (isHandedBack) {
      failure = { ...failure, fields: { mayReassign } };
    } else if (error?.name === 'NonDeterminismError') {
      failure = { ...failure, fields: { isMismatch: true } };
    }
    work.reportEnding(item, { error: failure }, context, out);
  }

  /**
   * Fails a call that was not allowed to start, without a dead letter. The caller gets the error,
   * and becomes a dead letter itself if it does not catch it. Returns false, and does nothing, if
   * the item is not such a call.
   */
  decline(item: Item, refusal: Refusal, context: Context, out: ColdEffects): boolean {
    const { agent, type, caller, origin, owner, log } = item.record;
    const isCallee = caller !== undefined || (origin !== undefined && owner !== undefined);
    if (log !== undefined || !isCallee) return false;

    this.#lifecycle.event(item, 'cancelled', { detail: refusal.detail }, out);
    const error = { ...handlerFailure(agent, type, refusal), ...pickRejections(item.record) };
    this.#lifecycle.finish(item, { error }, context, out);
    return true;
  }

  /**
   * Stores a dead letter and returns its id. A retry goes to this agent alone, because other agents
   * may have finished the same message long ago.
   */
  storeDeadLetter(
    agent: string,
    message: FlowMessage,
    refusal: Refusal,
    item: Item | null,
    context: Context,
    out: ColdEffects,
  ): Id {
    const work = this.#lifecycle;
    const { type, data, source, time, correlation, approvals } = message;
    const letter = context.nextId();
    if (message.user !== undefined) linkToUser(message.user, 'message', letter, out);

    // The key carries the id under which the retry must store its result.
    const resultId = item?.record.resultId;
    const idempotencyKey =
      resultId === undefined ? `again ${letter}` : `again ${letter} ${resultId}`;
    const envelope = makeEnvelope(work.contracts.get(type)!, data, {
      id: letter,
      source,
      time,
      subject: agent,
      audience: work.agentAddress(agent),
      session: encodeSession(message.user, message.workId),
      correlation,
      causation: correlation,
      approvals,
      idempotencyKey,
      traceparent: packTrace(message),
    });

    const rejection = item?.record.earlierRejections?.at(-1);
    const isRejected = rejection !== undefined && rejection.retry === undefined;
    const detail = isRejected ? withRejecter(refusal.detail, rejection) : refusal.detail;
    const diagnosis = item === null ? {} : diagnose(item);
    // `bury` adds the envelope to the host's dead letters.
    out.bury(envelope, { ...refusal, detail }, item?.record.tries ?? [], diagnosis);
    this.#recordFailure(agent, message, refusal, item, context.now, out);
    return letter;
  }

  #recordFailure(
    agent: string,
    message: FlowMessage,
    refusal: Refusal,
    item: Item | null,
    now: Millis,
    out: ColdEffects,
    extraFields: Record<string, Json> = {},
  ): void {
    const { id, type } = message;
    this.#lifecycle.series.advance(agent, now, out);
    out.put(COUNT_TABLE, agent, this.#lifecycle.counters.add(agent, 'given_up'));

    const body: Record<string, Json> = {
      agent,
      took: type,
      message: id,
      gave_up: refusal.reason,
      detail: refusal.detail,
      ...sampledIds(item?.trace ?? message),
    };
    if (item?.record.failure !== undefined) body.error = item.record.failure.error;
    Object.assign(body, extraFields);
    if (item?.record.usage !== undefined) body.usage = item.record.usage;
    out.audit({ kind: 'decision', body });
  }

  /** The key of the item that has called this one. */
  callerKey({ key, record }: Item): string | undefined {
    return record.caller?.key ?? record.owner ?? this.retained.get(key)?.owner;
  }

  retain(item: Item, fields: Omit<Retained, 'correlation' | 'owner'>, out: ColdEffects): void {
    const { key, record } = item;
    const owner = this.callerKey(item);
    const retained = { ...fields, correlation: record.correlation };
    this.retained.put(key, owner === undefined ? retained : { ...retained, owner }, out);
  }

  /**
   * Call when an item finishes. A callee's dead letter can be retried before its caller's. The
   * callee's result is then retained, so that the caller gets it when it is retried too.
   */
  finished(item: Item, ending: Ending, out: ColdEffects): void {
    if (item.record.remote === undefined && this.retained.get(item.key) !== undefined) {
      this.retain(item, { ending }, out);
    }
  }

  /**
   * Continues a retried dead letter. `message` has the id of the dead letter. `from` is the step to
   * start from, an empty string for the top, or undefined for the failed step. `by` is the person
   * who retries it.
   */
  retry(
    agent: string,
    message: FlowMessage,
    resultId: Id | undefined,
    { from, by }: { readonly from: string | undefined; readonly by: string | undefined },
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#lifecycle;
    const key = this.retained.keyForDeadLetter(message.id);
    // Nothing was retained for this dead letter, so it starts as a new message.
    if (key === undefined) return work.route(message, { only: agent, resultId }, context, out);

    const { letter: _, progress, message: original, isMismatch, ...rest } = this.retained.get(key)!;
    const restored = { ...message, ...original, id: itemMessageId(key) };
    const item = work.enqueueNew(agent, restored, context.now, out, progress?.priority);
    item.record.resultId = resultId;
    this.#restoreProgress(item, from, message.id, out);
    noteRetry(item.record, by, context.now - work.waits.clockOffset);
    work.emittedKeys.reclaim(item, context.now, out);
    if (isMismatch === true && from === undefined && item.record.compensating === undefined) {
      item.record.restartsOnMismatch = true;
    }

    this.retained.put(key, rest.owner === undefined ? null : rest, out);
  }

  /**
   * Restores the retained progress of a callee that is about to be queued in this partition, and
   * removes its dead letter. Returns the callee's result if it has already finished.
   */
  adopt(callee: Item, context: Context, out: ColdEffects): Ending | undefined {
    const retained = this.retained.get(callee.key);
    if (retained === undefined) return undefined;
    if (retained.letter !== undefined) out.settleLetter?.(`own/${retained.letter}`);
    if (retained.progress !== undefined) {
      this.#restoreProgress(callee, undefined, retained.letter ?? context.nextId(), out);
    }
    this.retained.put(callee.key, null, out);
    return retained.ending;
  }

  /** Discards the step log, and gives the item new idempotency keys. */
  restart(item: Item, salt: string, out: ColdEffects): void {
    this.release(item);
    this.#lifecycle.items.clearLog(item, out);
    discardStream(item, out);
    Object.assign(item.record, {
      restart: salt,
      named: true,
      spends: undefined,
      restartsOnMismatch: undefined,
    });
  }

  /**
   * Declares that the item will not repeat any of its calls, so that what is retained of its
   * callees can be deleted.
   */
  release({ key, record }: Item): void {
    if (record.leftIn === undefined) return;
    this.releaseOwner(key, record.leftIn, record.correlation);
    record.leftIn = undefined;
  }

  /**
   * `input` is the owner's `correlation`, by which the other `partitions` find records that they
   * have moved to disk.
   */
  releaseOwner(owner: string, partitions: readonly number[] = [], input?: Id): void {
    this.#releasedOwners.push([owner, partitions, input]);
  }

  /** Call when a dead letter was dropped, or an invalid record was evicted. */
  discardDeadLetter(letter: string, now: Millis, out: ColdEffects): void {
    const key = this.retained.keyForDeadLetter(letter);
    if (key === undefined) return;
    const { letter: _, ...rest } = this.retained.get(key)!;
    if (rest.owner === undefined) this.discard(key, now, out);
    else this.retained.put(key, rest, out);
    for (const id of [itemMessageId(key), rest.correlation]) {
      this.#lifecycle.waits.expire(id, now, out);
    }
  }

  /**
   * Deletes what is retained for the released callers. Call it after each input, once their callees
   * have been cancelled.
   */
  flush(now: Millis, out: ColdEffects): void {
    if (this.#releasedOwners.length === 0) return;
    for (const [owner, partitions, input] of this.#releasedOwners) {
      this.#lifecycle.cancellation.disown(owner);
      for (const to of partitions) {
        const transfer = { is: 'release-callees', owner, ...(input && { input }) } as const;
        this.#lifecycle.partition!.streams.send(to, transfer, out);
      }

      for (const key of this.retained.ownedBy(owner)) {
        const { owner: _, ...rest } = this.retained.get(key)!;
        // If the owner is the broker, its request has ended without this shard. Retrying the
        // shard's dead letter would do the work twice, so the dead letter is removed.
        const isReplaced = rest.letter !== undefined && owner.startsWith(`${BROKER_AGENT}/`);
        if (isReplaced) out.settleLetter?.(`own/${rest.letter}`);
        if (rest.letter === undefined || isReplaced) this.discard(key, now, out);
        else this.retained.put(key, rest, out);
      }
    }
    this.#releasedOwners.length = 0;
  }

  /** Deletes what is retained of an item, including its step log. */
  discard(key: string, now: Millis, out: ColdEffects): void {
    const { log, leftIn, view } = this.retained.get(key)?.progress ?? {};
    this.#lifecycle.archive.expireView(key, view, now, out);
    deleteLog(key, log, out);
    if (leftIn !== undefined) this.releaseOwner(key, leftIn, this.retained.get(key)!.correlation);
    this.retained.put(key, null, out);
  }

  /**
   * Copies the retained progress into a new item, and marks in its step log where it continues.
   * `from` is as in `retry`. `salt` gives the steps that run again new idempotency keys. An item
   * that was running its compensations (`ctx.onAbort`) continues with those.
   */
  #restoreProgress(item: Item, from: string | undefined, salt: Id, out: ColdEffects): void {
    const { items, cancellation } = this.#lifecycle;
    const { record } = item;
    const { earlierRejections, ...progress } = this.retained.get(item.key)!.progress ?? {};
    Object.assign(record, progress);
    addRejections(record, earlierRejections);
    if (record.view !== undefined) record.view = { ...record.view };
    items.setInputKey(item, record.inputKey);

    // Do not start before any cancelled callees have stopped.
    record.awaitsCallees = true;
    const step = record.compensating === true ? undefined : from;
    if (record.compensating === true) cancellation.markCancelled(item);

    const hasLog = record.log !== undefined;
    let where: string;
    if (step === undefined) {
      where = 'the failed step';
      if (hasLog) items.append(item, { is: 'resumed' }, out);
    } else if (step === '') {
      where = 'the start';
      this.restart(item, salt, out);
    } else {
      where = `step ${JSON.stringify(step)}`;
      const earlierSalt = record.repeat ?? null;
      if (hasLog) items.append(item, { is: 'resumed', from: step, earlierSalt }, out);
      record.repeat = salt;
    }

    out.audit({
      kind: 'decision',
      body: { agent: record.agent, message: item.id, type: record.type, resumed: salt, at: where },
    });
    this.#lifecycle.event(item, 'resumed', { detail: `from ${where}` }, out);
  }
}

export function handlerFailure(
  agent: string,
  type: string,
  { reason, detail }: Refusal,
): StoredError {
  return { kind: 'failed', reason, message: `${agent} failed on ${type}: ${detail}` };
}

/**
 * The details that a dead letter stores about the error, and about where a retry would resume.
 * `isMismatch` means that the handler no longer matches its step log.
 */
function diagnose({ id, record }: Item): Diagnosis {
  const { error, step, from, isMismatch } = record.failure ?? {};
  let resume: NonNullable<Diagnosis['resume']> = { message: id };
  if (step !== undefined) resume = { ...resume, step };
  if (record.compensating === true) {
    resume = { ...resume, isCompensating: true };
  } else {
    if (from !== undefined) resume = { ...resume, from };
    if (isMismatch === true) resume = { ...resume, isMismatch };
  }
  return error === undefined ? { resume } : { error, resume };
}
