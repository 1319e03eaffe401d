/**
 * Assembles the timeline and the current state of one input message and everything that it caused,
 * for `skein explain` and the console. An item (one message at one agent) has the key
 * `<agent>/<message id>`, and a message id has 32 characters.
 */
import { basename } from 'node:path';
import { DEAD_TABLE, type DeadLetter, HOST_ACTOR, resumes } from '../../../core/contracts/host.ts';
import { canonicalJson, getField, type Json, splitScopedKey } from '../../../core/kernel/index.ts';
import { type MessageMetadata, pickMetadata } from '../../../core/structures/message-metadata.ts';
import { fromHistory } from '../../../runtime/embedded/store/history/history.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { FLOW_ACTOR, ITEM_TABLE, type ItemRecord, OUTPUT_AGENT } from '../engine/core/index.ts';
import { type Cost, Timeline, type TimelineEvent } from './events.ts';
import { Facts } from './facts.ts';
import { type MessageState, OPEN_STATES, toMessageRow } from './rows.ts';
import type { FleetSource, PartitionReader, StoredOutline } from './source.ts';
import { withoutEncrypted } from './values.ts';

/** An unfinished message at one agent. */
export interface OpenItem {
  readonly key: string;
  readonly record: ItemRecord;
  readonly partition: PartitionReader;
}

/** What identifies a message, and what its handler has published. Encrypted fields are masked. */
export interface MessageLabels extends MessageMetadata {
  readonly key: string | null;
  readonly user: string | null;
  readonly attributes: Readonly<Record<string, string | number | boolean>>;
  readonly status: unknown;
}

export interface MessageHistory extends MessageLabels {
  /** The id of the input. */
  readonly correlation: string;
  readonly type: string | null;
  readonly idempotencyKey: string | null;
  readonly traceId: string | null;
  readonly state: MessageState;
  /** The signals that handlers wait for. */
  readonly awaited: readonly string[];
  /** The dead letters that have not been retried or dropped. */
  readonly deadLetters: readonly Readonly<
    Record<'ledger' | 'key' | 'agent' | 'type' | 'detail', string> & {
      resumes: boolean;
      /**
       * The id of the step or attempt that failed, which may be in an agent that this one called.
       */
      event: string | null;
      /**
       * Whether this message was sent by a call whose caller is a dead letter too. Retrying that
       * caller continues both.
       */
      callee: boolean;
    }
  >[];
  readonly cost: Cost;
  readonly open: readonly OpenItem[];
  readonly events: readonly TimelineEvent[];
  /** Notes on what is missing from the history. */
  readonly notes: readonly string[];
}

/**
 * Builds the history of `subject`, which is a message id, a correlation id or an idempotency key.
 * Returns null if the fleet has no record of it.
 *
 * `Facts` collects the past from the journals and ledgers, and `Timeline` turns it into events. The
 * partitions' current records then tell which items are still open, and which dead letters remain.
 */
export async function readHistory(
  source: FleetSource,
  outline: StoredOutline,
  subject: string,
): Promise<MessageHistory | null> {
  const facts = new Facts(source);
  await facts.follow(subject, [OUTPUT_AGENT, ...outline.agents.map(({ name }) => name)]);
  const { events, ended, resumed, cost } = new Timeline(facts);
  if (events.length === 0) return null;
  const unfinished = new Set([
    ...[...facts.messages].flatMap(([id, { receivers }]) =>
      [...receivers].map((agent) => `${agent}/${id}`),
    ),
    ...events.flatMap(({ kind, agent, message }) =>
      kind === 'attempt' ? [`${agent}/${message}`] : [],
    ),
  ]);
  for (const item of ended) unfinished.delete(item);
  const stored = await Promise.all(
    source.partitions.map(async (partition) => {
      const keys = [...facts.letters].flatMap(([key, owner]) => (owner === partition ? [key] : []));
      return {
        partition,
        ledger: partition.ledger,
        items:
          unfinished.size === 0
            ? []
            : await partition.records({
                actor: FLOW_ACTOR,
                table: ITEM_TABLE,
                keys: [...unfinished],
              }),
        letters:
          keys.length === 0
            ? []
            : await partition.records({ actor: HOST_ACTOR, table: DEAD_TABLE, keys }),
        prunedBefore: await fromHistory<number>((done) => partition.history.prunedBefore(done)),
      };
    }),
  );
  const open = stored.flatMap(({ items }) =>
    items.flatMap(({ key, value }) => toMessageRow(key, value) ?? []),
  );
  const isOpen = ({ agent, message }: TimelineEvent): boolean =>
    open.some((row) => row.id === message && row.agent === agent);
  const isCancelled = events.some(({ kind }) => kind === 'cancel');
  // When a handler ends, its unanswered calls are withdrawn, and the history has no entry for that.
  // So if a call's message no longer has a stored item, it counts as ended. `calls` has
  // `<caller's message id> <called type>` for each call.
  const calls = new Set(
    events.flatMap(({ kind, message, name }) => (kind === 'call' ? [`${message} ${name}`] : [])),
  );
  const isCall = (id: string): boolean => {
    const { causation, type } = facts.messages.get(id)?.message ?? {};
    return calls.has(`${causation} ${type}`);
  };
  // A wait that never finished is shown as abandoned if its item has ended.
  const hasEnded = ({ agent, message }: TimelineEvent): boolean =>
    isCancelled || isCall(message) || ended.has(`${agent}/${message}`);
  for (const event of events) {
    if (event.status === 'waiting' && !isOpen(event) && hasEnded(event)) event.status = 'abandoned';
  }
  const letters = stored.flatMap((one) =>
    one.letters.map(({ value }) => ({
      ledger: one.ledger,
      letter: recordValue(DEAD_TABLE, value),
    })),
  );
  // A dead letter's `resume` names the message and the step that failed. `callerItemKey` gives the
  // item whose call sent that message, and `letterItemKey` gives the item that failed.
  const callerItemKey = ({ resume }: DeadLetter): string | undefined =>
    facts.callers.get(resume?.message ?? '')?.key;
  const letterItemKey = ({ audience, resume }: DeadLetter): string =>
    `${basename(audience)}/${resume?.message}`;
  const failures = Map.groupBy(
    events.filter(({ status }) => status === 'failed'),
    ({ agent, message }) => `${agent}/${message}`,
  );
  // Finds the event that caused a dead letter. If the failed step was a call, it follows the call
  // into the callee's dead letter.
  const findFailedEvent = (letter: DeadLetter): TimelineEvent | undefined => {
    const own = failures.get(letterItemKey(letter)) ?? [];
    const step = own.findLast(
      ({ name, position }) => position !== undefined && name === letter.resume?.step,
    );
    const callee =
      step?.kind === 'call'
        ? letters.find(
            (one) =>
              callerItemKey(one.letter) === letterItemKey(letter) && one.letter.type === step.name,
          )
        : undefined;
    return (callee && findFailedEvent(callee.letter)) ?? step ?? own.at(-1);
  };
  const failedCalls = new Set(
    letters.map(({ letter }) => `${letterItemKey(letter)} ${letter.resume?.step}`),
  );
  const deadLetters = letters.map(({ ledger, letter }) => {
    const { key, audience, type, detail } = letter;
    const cause = {
      event: findFailedEvent(letter)?.id ?? null,
      callee: failedCalls.has(`${callerItemKey(letter)} ${type}`),
    };
    return {
      ledger,
      key,
      agent: basename(audience),
      type,
      detail,
      resumes: resumes(letter),
      ...cause,
    };
  });
  const input = [...facts.correlations].find((id) => facts.messages.has(id));
  const prunedBefore = Math.max(...stored.map((one) => one.prunedBefore));
  const isPruned = prunedBefore > 0 && (input === undefined || events[0]!.at < prunedBefore);
  // An unfinished item may have no stored record, because it is in transit between two partitions
  // or has advanced since the history was read. The input then still counts as running.
  const isInProgress =
    facts.isComplete &&
    !isPruned &&
    !isCancelled &&
    [...unfinished].some((item) => !isCall(item.slice(-32)));
  // The input has failed if a dead letter remains, or if one was removed without being resumed or
  // sent again.
  const hasFailed =
    [...facts.letters.keys()].some(
      (key) => !resumed.has(key) && !facts.messages.has(key.slice(-32)),
    ) || deadLetters.length > 0;
  const fallbackState = isInProgress
    ? 'running'
    : hasFailed
      ? 'failed'
      : isCancelled
        ? 'cancelled'
        : 'completed';
  const correlation = input ?? [...facts.correlations][0]!;
  const { key } = splitScopedKey(facts.envelopes.get(correlation)?.idempotencyKey ?? correlation);
  const traced = [...facts.entries.values()].find(
    ({ body }) => 'trace_id' in body && facts.ids.has(String(body['message'])),
  );
  return {
    correlation,
    type: facts.messages.get(correlation)?.message.type ?? null,
    idempotencyKey: key === correlation ? null : key,
    traceId: traced === undefined ? null : String(traced.body['trace_id']),
    state: OPEN_STATES.find((state) => open.some((row) => row.state === state)) ?? fallbackState,
    awaited: [
      ...new Set(
        events.flatMap(({ kind, status, name }) =>
          kind === 'signal' && status === 'waiting' ? [name] : [],
        ),
      ),
    ],
    deadLetters,
    ...messageLabels(facts, facts.messages.has(subject) ? subject : correlation, outline),
    cost,
    open: stored.flatMap(({ partition, items }) =>
      items.map((one) => ({ partition, key: one.key, record: recordValue(ITEM_TABLE, one.value) })),
    ),
    events,
    notes: [
      ...source.unread,
      ...(isPruned
        ? [
            `History before ${new Date(prunedBefore).toISOString()} was pruned, so events may be missing.`,
          ]
        : []),
      ...(facts.isComplete
        ? []
        : [
            'This input caused more than one timeline can hold, so events are missing and its state may be wrong.',
          ]),
    ],
  };
}

function messageLabels(
  facts: Facts,
  id: string,
  { encrypted = [], users = {} }: StoredOutline,
): MessageLabels {
  const { orderingKey, view, status = 'null' } = facts.published.get(id) ?? {};
  const { user, data = null } = facts.messages.get(id)?.message ?? {};
  const toText = (value: Json): string =>
    typeof value === 'string' ? value : canonicalJson(value);
  const secrets = new Set(encrypted.map((name) => toText((getField(data, name) ?? null) as Json)));
  const mask = (text: string): string => (secrets.has(text) ? '[encrypted]' : text);
  return {
    key:
      orderingKey === undefined
        ? null
        : mask(view?.thread?.name ?? toText(JSON.parse(orderingKey) as Json)),
    user:
      user === undefined
        ? null
        : Object.values(users).some((field) => encrypted.includes(field))
          ? '[encrypted]'
          : user,
    ...pickMetadata(view),
    attributes: withoutEncrypted(view?.attributes ?? {}, encrypted) as MessageLabels['attributes'],
    status: withoutEncrypted(JSON.parse(status) as Json, encrypted),
  };
}
