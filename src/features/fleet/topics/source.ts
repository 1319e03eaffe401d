/**
 * Moves records from a source (a Kafka topic, a NATS subject or another fleet) into a fleet. The
 * adapters find the records after the stored position. This file turns each into a message or an
 * invalid record. A gap is a range of records that were deleted before they were read.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CancelledError,
  InvalidDataError,
  errorMessage,
  getField,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import type { AgentStatus } from '../engine/core/index.ts';
import type { SendOptions } from '../engine/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { unlessAborted } from '../client/abort.ts';
import { encryptedFields } from '../cluster/security/fields.ts';
import { InvalidRecord } from '../compose.ts';
import { placeOf } from '../names.ts';
import { userFields } from '../users/methods.ts';
import { decodeRecord, hasDecoder, packRecord, recordText } from './decode.ts';
import { ErasedUsers } from './erased-users.ts';
import { readFleet } from './fleet-source.ts';
import { readJetStream } from './jetstream-source.ts';
import { readKafka } from './kafka-source.ts';
import { Positions } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import type { ConnectionContext } from './connection-context.ts';
import type { RawRecord, ReportGap, Source, TopicRecord } from './types.ts';
import { deriveWorkId } from '../engine/execution/work-ids.ts';

/** A larger invalid record is not kept in its dead letter. */
const KEPT_BYTES_MAX = 1_048_576;
const LAG_TIMEOUT_MS = 2_000;
const BUDGET_POLL_MS = 1_000;

/** A source, across its connections. */
export class SourceRunner {
  readonly #source: Source;
  readonly #onSkipped: () => void;
  #lag: { readonly measure: () => Promise<number>; readonly signal: AbortSignal } | null = null;

  constructor(source: Source, onSkipped: () => void) {
    this.#source = source;
    this.#onSkipped = onSkipped;
  }

  /**
   * Asks the broker, so the lag also grows while the source waits. It is null without a connection
   * or a timely answer.
   */
  async progress(): Promise<{ lag: number | null }> {
    if (this.#lag === null || this.#lag.signal.aborted) return { lag: null };
    return {
      lag: await unlessAborted(this.#lag.measure(), AbortSignal.timeout(LAG_TIMEOUT_MS)).catch(
        () => null,
      ),
    };
  }

  async run(connection: ConnectionContext): Promise<void> {
    const source = this.#source;
    // A stream has one sequence for all its subjects, so its position still holds if the source's
    // subject changes.
    const positions = await Positions.load(
      connection.fleet,
      `${connection.name} ${'nats' in source ? 'nats' : placeOf(source)}`,
    );
    const erased = new ErasedUsers(source.contract, connection.fleet.directory);
    const prepare = createSender(source, connection, positions, erased);
    const session: SourceSession = {
      ...connection,
      positions,
      reportGap: gapReporter(source, connection),
      measureLag: (measure) =>
        void (connection.signal.aborted || (this.#lag = { measure, signal: connection.signal })),
      deliver: async (records, after) => {
        const readAt = Date.now();
        if (records.length > 0) await waitForBudget(connection);
        await connection.waitWhileHalted();
        const sends: (Send | null)[] = [];
        for (const record of records) sends.push(await prepare(record, readAt));
        // Decoding may have taken a while. The sends then start in one turn of the event loop,
        // which keeps their order.
        if (hasDecoder(source)) await connection.waitWhileHalted();
        erased.refresh();
        const receipts = await Promise.all(
          sends.flatMap((send) => (send === null ? [] : [send()])),
        );
        await positions.save(after);
        for (const one of [...sends, ...receipts]) if (one === null) this.#onSkipped();
      },
    };
    if ('kafka' in source) return readKafka(source, session);
    return 'nats' in source ? readJetStream(source, session) : readFleet(source, session);
  }
}

/**
 * A handler that waits for a budget is suspended, and so does not fill its queue. A source would go
 * on until it had moved its whole topic into the fleet, so it waits while an agent has a queue's
 * length of such handlers.
 */
async function waitForBudget({
  definition: { agents, hasBudget },
  fleet,
  signal,
}: ConnectionContext): Promise<void> {
  if (
    !hasBudget &&
    agents.every(({ plan }) => (plan.budget ?? plan.perKey?.budget) === undefined)
  ) {
    return;
  }
  const limits = new Map(agents.map(({ plan }) => [plan.name, plan.waitingMax]));
  const isFull = ({ name, awaitingBudget = 0 }: AgentStatus): boolean =>
    awaitingBudget >= (limits.get(name) ?? Infinity);
  while ((await fleet.methods.status()).agents.some(isFull)) {
    await sleep(BUDGET_POLL_MS, undefined, { signal });
  }
}

/** Resolves with null if the record's user was erased. */
type Send = () => Promise<unknown>;

/**
 * Returns a function that decodes a record, and resolves with the function that sends it, or with
 * null if it is skipped.
 */
function createSender(
  source: Source,
  { name, label, definition, fleet }: ConnectionContext,
  positions: Positions,
  erased: ErasedUsers,
): (record: TopicRecord, readAt: number) => Promise<Send | null> {
  const { contract } = source;
  const field = source.idempotencyField ?? contract.idempotencyField;
  // An invalid record is sent as an `InvalidRecord`, which becomes a dead letter. Its content is
  // left out if any contract of the fleet has a user field or encrypted fields. Erasure and
  // encryption could not find those fields in a record that does not match its contract.
  const mayStore =
    Object.keys(userFields(definition)).length + encryptedFields(definition).length === 0;
  return async ({ id, identity, position, traceparent = '', raw }, readAt) => {
    const key = `${name}/${id}`;
    const workId = deriveWorkId('record', definition.name, name, identity);
    const unmarked: SendOptions = { traceparent, workId };
    const options: SendOptions = {
      ...unmarked,
      origin: positions.origin(raw.partition, raw.offset),
    };
    const sendInvalid = (why: string, copy: object, how: SendOptions): Promise<unknown> => {
      const invalid = {
        type: contract.type,
        problem: `${label}, ${position} is invalid: ${why}`,
        text: '',
        ...copy,
      };
      return fleet.methods.send(InvalidRecord, invalid, {
        ...how,
        key: `invalid/${key}`,
        onConflict: 'first',
      });
    };
    const reject = (error: unknown): Promise<unknown> => {
      const why = mayStore
        ? errorMessage(error).toWellFormed()
        : describeWithoutData(source, error);
      const copy =
        mayStore && (raw.value?.length ?? 0) <= KEPT_BYTES_MAX
          ? copyForRetry(source, raw, error)
          : {};
      return sendInvalid(why, copy, options);
    };
    let data: unknown;
    let accepted: unknown;
    let fieldValue: unknown;
    try {
      data = await decodeRecord(source, raw);
      if (data === undefined) return null;
      accepted = acceptPayload(data, contract.type, contract);
      // Records whose field is null are no repeats of each other.
      fieldValue = field === null ? undefined : (getField(accepted, field) ?? undefined);
    } catch (error) {
      // The record is not at fault if a service that `decode` needs is down.
      if ((Object(error) as { readonly retryable?: unknown }).retryable === true) throw error;
      return () => reject(error);
    }
    return async () => {
      // A Kafka record without a timestamp has -1.
      if (erased.covers(accepted, raw.timestamp > 0 ? Math.min(raw.timestamp, readAt) : readAt)) {
        return null;
      }
      const sendOptions = {
        ...options,
        key: fieldValue === undefined ? key : `${contract.type}/${JSON.stringify(fieldValue)}`,
      };
      // The work id then derives from the key, as it does if the same data is sent directly.
      if (fieldValue !== undefined && contract.stableKeys === true) sendOptions.workId = undefined;
      // Without a field, the key identifies the record itself, which `decode` may have read
      // differently before.
      const onConflict = fieldValue === undefined ? 'first' : 'throw';
      return fleet.methods
        .send(contract, data, { ...sendOptions, onConflict })
        .catch((error: unknown) => {
          if (getField(error, 'code') === 'idempotency-conflict') {
            // The fleet may have marked the record as read, and would then ignore a second message
            // with its origin. A copy would be delivered, because it matches the contract.
            return sendInvalid(
              `an earlier message has the same ${field}, but different data`,
              {},
              unmarked,
            );
          }
          if (error instanceof CancelledError) return null; // an erasure has withdrawn it
          return error instanceof InvalidDataError ? reject(error) : Promise.reject(error);
        });
    };
  };
}

/** An error's own message may quote the record. */
function describeWithoutData(source: Source, error: unknown): string {
  if (hasDecoder(source)) {
    return `expected decode to return data that matches ${source.contract.type}`;
  }
  return error instanceof RangeError
    ? 'it has a number that would be rounded'
    : `expected JSON that matches ${source.contract.type}`;
}

/**
 * The value stays readable as `text`, unless it needs `decode` or has an inexact number. `record`
 * has the rest.
 */
function copyForRetry(
  source: Source,
  raw: RawRecord,
  error: unknown,
): { text: string; record: string } {
  const text = hasDecoder(source) || error instanceof RangeError ? '' : recordText(raw);
  return { text, record: packRecord(source, text === '' ? raw : { ...raw, value: null }) };
}

/**
 * Returns a function that reports a gap as a dead letter, by sending an `InvalidRecord` without
 * text.
 */
function gapReporter(
  { contract }: Source,
  { name, label, fleet, waitWhileHalted, warn }: ConnectionContext,
): ReportGap {
  return async (what) => {
    const problem = `${label} has a gap: ${what}`;
    await waitWhileHalted();
    await fleet.methods.send(
      InvalidRecord,
      { type: contract.type, problem, text: '' },
      { key: `gap/${name}/${sha256Hex(what)}`, onConflict: 'first' },
    );
    warn(problem);
  };
}
