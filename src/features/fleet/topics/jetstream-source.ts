/**
 * Reads a subject of a NATS JetStream stream from the position that the fleet stores.
 *
 * New messages come through a durable consumer, whose acknowledgements follow the position. A
 * consumer cannot be moved back, so the messages between the position and the consumer, as after a
 * crash or a restore, are read directly from the stream.
 */
import type { JsMsg } from '@nats-io/jetstream';
import { createGapCheck } from './jetstream-gaps.ts';
import { logName, prepareSource } from './jetstream-start.ts';
import { connect } from './jetstream.ts';
import type { SourceSession } from './source-session.ts';
import type { JetStreamSource, TopicRecord } from './types.ts';

const BATCH_MAX = 256;
const POLL_MS = 1_000;
const STALL_MS = 30_000;

export async function readJetStream(
  source: JetStreamSource,
  session: SourceSession,
): Promise<void> {
  const { name, signal } = session;
  const { subject } = source;
  const { client, stream } = await connect(source, session);
  const { streams } = client.streams;
  let position = await prepareSource(client.streams, stream, source, session);
  const consumer = await client.records.consumers.get(stream, name);
  const { delivered, config } = await consumer.info();
  const checkGap = createGapCheck(streams, stream, subject, session.reportGap);
  session.measureLag(async () => {
    const [{ num_pending: pending, delivered: now }, { state }] = await Promise.all([
      consumer.info(),
      streams.info(stream),
    ]);
    // Sequence numbers also count other subjects, so they are used only for what the consumer has
    // already passed.
    const passed = Math.max(0, now.stream_seq + 1 - position.next);
    return Math.max(0, Math.min(pending + passed, state.last_seq + 1 - position.next));
  });

  /** Delivers the records, which are all that the subject has up to the sequence number `until`. */
  const advance = async (records: readonly TopicRecord[], until: number): Promise<void> => {
    if (until < position.next) return;
    const unread = records.filter(({ raw }) => raw.offset >= position.next);
    await checkGap(position.next - 1, until, new Set(unread.map(({ raw }) => raw.offset)));
    const after = {
      ...position,
      next: until + 1,
      time: Math.max(position.time, unread.at(-1)?.raw.timestamp ?? 0),
    };
    await session.deliver(unread, [after]);
    position = after;
    session.onHealthy();
  };
  const find = async (seq: number): Promise<TopicRecord | null> => {
    const query = { seq, next_by_subj: subject };
    const found = await streams.getMessage(stream, query);
    return (
      found &&
      toRecord(
        { seq: found.seq, subject: found.subject, data: found.data, headers: found.header },
        Date.parse(found.timestamp),
      )
    );
  };
  /**
   * Reads the messages that the consumer had passed before this session. It redelivers some, but
   * too late to keep the order.
   */
  const catchUp = async (): Promise<void> => {
    while (position.next <= delivered.stream_seq) {
      const records: TopicRecord[] = [];
      for (let seq = position.next; seq <= delivered.stream_seq && records.length < BATCH_MAX;) {
        const record = await find(seq);
        if (record === null) break;
        records.push(record);
        seq = record.raw.offset + 1;
      }
      if (records.length === 0) return;
      await advance(records, records.at(-1)!.raw.offset);
    }
  };

  // An operator's consumer may limit the size of a request, and a request beyond `max_ack_pending`
  // would wait until it expires.
  const limits = [config.max_batch ?? 0, config.max_ack_pending ?? 0].filter((limit) => limit > 0);
  const moreMax = Math.min(BATCH_MAX, ...limits.map((limit) => limit - 1));
  for (let last = delivered.consumer_seq; !signal.aborted;) {
    await catchUp();
    const cancelStallTimer = failIfStalled(session);
    const first = await consumer.next({ expires: POLL_MS });
    const batch = first === null ? [] : [first];
    const more = Math.min(first?.info.pending ?? 0, moreMax);
    if (more > 0) {
      for await (const one of await consumer.fetch({ max_messages: more, expires: POLL_MS })) {
        batch.push(one);
      }
    }
    cancelStallTimer();
    if (first === null) {
      const info = await streams.info(stream);
      const end = info.state.last_seq;
      // The next session finds out what has happened to the stream.
      if (logName(info) !== position.log || end + 1 < position.next) return;
      if (end >= position.next && (await find(position.next)) !== null) {
        // A message waits. If it was delivered elsewhere, it may never come again, so the next
        // session reads it directly.
        if ((await consumer.info()).delivered.consumer_seq !== last) return;
        continue; // without `onHealthy`, so that a consumer that withholds it counts as a stall
      }
      await advance([], end);
      session.onHealthy();
      continue;
    }
    last += batch.length;
    // A delivery was lost on the way. End this session, so that the next session reads the lost
    // message first.
    if (batch.at(-1)!.info.deliverySequence !== last) return;
    await catchUp(); // the consumer of a truncated stream can be ahead of its end
    const records = batch.map((one) => toRecord(one, Number(one.timestampNanos / 1_000_000n)));
    await advance(records, Math.max(...batch.map(({ seq }) => seq)));
    for (const one of batch) one.ack();
  }
}

/**
 * Fails the session after `STALL_MS`, because the client waits forever for a pull request that the
 * server has lost. Returns a function that cancels the timer.
 */
function failIfStalled(session: SourceSession): () => void {
  const timer = setTimeout(
    () => session.fail(new Error('JetStream does not answer')),
    STALL_MS,
  ).unref();
  return () => clearTimeout(timer);
}

function toRecord(
  { seq, subject, data, headers }: Pick<JsMsg, 'seq' | 'subject' | 'data' | 'headers'>,
  timestamp: number,
): TopicRecord {
  // A key-value bucket marks a deletion with an empty message and one of these headers.
  const isTombstone =
    data.length === 0 &&
    (headers?.has('KV-Operation') === true || headers?.has('Nats-Marker-Reason') === true);
  const entries =
    headers?.keys().map((name) => [name, Buffer.from(headers.last(name))] as const) ?? [];
  const value = isTombstone ? null : data;
  return {
    // Includes the time, because a recreated stream repeats its sequence numbers.
    id: headers?.get('skein-work-id') || headers?.get('skein-id') || `${seq}/${timestamp}`,
    identity: headers?.get('skein-work-id') || `${subject}/${seq}/${timestamp}`,
    position: `sequence ${seq}`,
    traceparent: headers?.get('traceparent'),
    raw: {
      topic: subject,
      partition: 0,
      offset: seq,
      timestamp,
      key: null,
      headers: Object.fromEntries(entries),
      value,
    },
  };
}
