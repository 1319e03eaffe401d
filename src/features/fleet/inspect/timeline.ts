/** The history and the present state of one input and everything that it caused. */
import { basename } from 'node:path';
import { DEAD_TABLE, type DeadLetter, HOST_ROOM, resumes } from '../../../core/contracts/host.ts';
import { fromHistory } from '../../../runtime/embedded/store/history.ts';
import { FLOW_ROOM, ITEM_TABLE, OUTPUT_AGENT } from '../../flow/core/index.ts';
import { Timeline, type TimelineEvent } from './events.ts';
import { Facts } from './facts.ts';
import { type MessageState, OPEN_STATES, rowOfItem } from './rows.ts';
import type { FleetSource, StoredOutline } from './source.ts';

export interface MessageHistory {
  /** The id of the input. */
  readonly correlation: string;
  readonly type: string | null;
  readonly idempotencyKey: string | null;
  readonly traceId: string | null;
  readonly state: MessageState;
  /** The signals that handlers wait for. */
  readonly awaited: readonly string[];
  /** Those that nobody has retried or dropped. */
  readonly deadLetters: readonly Readonly<
    Record<'ledger' | 'key' | 'agent' | 'type' | 'detail', string> & { resumes: boolean }
  >[];
  readonly events: readonly TimelineEvent[];
  /** What is missing, in sentences. */
  readonly notes: readonly string[];
}

/** `subject` is a message id, a correlation id or an idempotency key. Null if the fleet has no record of it. */
export async function readHistory(source: FleetSource, outline: StoredOutline, subject: string): Promise<MessageHistory | null> {
  const facts = new Facts(source);
  await facts.follow(subject, [OUTPUT_AGENT, ...outline.agents.map(({ name }) => name)]);
  const { events, ended, resumed } = new Timeline(facts);
  if (events.length === 0) return null;
  const unfinished = new Set([
    ...[...facts.messages].flatMap(([id, { receivers }]) => [...receivers].map((agent) => `${agent}/${id}`)),
    ...events.flatMap(({ kind, agent, message }) => (kind === 'attempt' ? [`${agent}/${message}`] : [])),
  ]);
  for (const item of ended) unfinished.delete(item);
  const stored = await Promise.all(
    source.partitions.map(async (partition) => {
      const keys = [...facts.letters].flatMap(([key, owner]) => (owner === partition ? [key] : []));
      return {
        ledger: partition.ledger,
        items:
          unfinished.size === 0 ? [] : await partition.records({ room: FLOW_ROOM, table: ITEM_TABLE, keys: [...unfinished] }),
        letters: keys.length === 0 ? [] : await partition.records({ room: HOST_ROOM, table: DEAD_TABLE, keys }),
        prunedBefore: await fromHistory<number>((done) => partition.history.prunedBefore(done)),
      };
    }),
  );
  const open = stored.flatMap(({ items }) => items.flatMap(({ key, value }) => rowOfItem(key, value) ?? []));
  const isOpen = ({ agent, message }: TimelineEvent): boolean => open.some((row) => row.id === message && row.agent === agent);
  const isCancelled = events.some(({ kind }) => kind === 'cancel');
  // A call whose caller ends is withdrawn without a record.
  const calls = new Set(events.flatMap(({ kind, message, name }) => (kind === 'call' ? [`${message} ${name}`] : [])));
  const isCall = (id: string): boolean => {
    const { causation, type } = facts.messages.get(id)?.message ?? {};
    return calls.has(`${causation} ${type}`);
  };
  const hasEnded = ({ agent, message }: TimelineEvent): boolean =>
    isCancelled || isCall(message) || ended.has(`${agent}/${message}`);
  for (const event of events) if (event.status === 'waiting' && !isOpen(event) && hasEnded(event)) event.status = 'abandoned';
  const deadLetters = stored.flatMap(({ ledger, letters }) =>
    letters.map(({ value }) => {
      const { key, audience, type, detail } = value as unknown as DeadLetter;
      return { ledger, key, agent: basename(audience), type, detail, resumes: resumes(value as unknown as DeadLetter) };
    }),
  );
  const input = [...facts.correlations].find((id) => facts.messages.has(id));
  const prunedBefore = Math.max(...stored.map((one) => one.prunedBefore));
  const isPruned = prunedBefore > 0 && (input === undefined || events[0]!.at < prunedBefore);
  // A message may be between two partitions, or have moved on since the history was read.
  const isMoving = facts.isComplete && !isPruned && !isCancelled && [...unfinished].some((item) => !isCall(item.slice(-32)));
  const hasFailed =
    [...facts.letters.keys()].some((key) => !resumed.has(key) && !facts.messages.has(key.slice(-32))) || deadLetters.length > 0;
  const final = isMoving ? 'running' : hasFailed ? 'failed' : isCancelled ? 'cancelled' : 'completed';
  const correlation = input ?? [...facts.correlations][0]!;
  const key = facts.envelopes.get(correlation)?.idempotencyKey ?? correlation;
  const traced = [...facts.entries.values()].find(({ body }) => 'trace_id' in body && facts.ids.has(String(body['message'])));
  return {
    correlation,
    type: facts.messages.get(correlation)?.message.type ?? null,
    idempotencyKey: key === correlation ? null : key,
    traceId: traced === undefined ? null : String(traced.body['trace_id']),
    state: OPEN_STATES.find((state) => open.some((row) => row.state === state)) ?? final,
    awaited: [...new Set(events.flatMap(({ kind, status, name }) => (kind === 'signal' && status === 'waiting' ? [name] : [])))],
    deadLetters,
    events,
    notes: [
      ...source.unread,
      ...(isPruned ? [`History before ${new Date(prunedBefore).toISOString()} was pruned, so events may be missing.`] : []),
      ...(facts.isComplete
        ? []
        : ['This input caused more than one timeline can hold, so events are missing and its state may be wrong.']),
    ],
  };
}
