/** Reads a subject of a NATS JetStream stream with a durable consumer. */
import type { JsMsg } from '@nats-io/jetstream';
import { watchGaps } from './jetstream-gaps.ts';
import { connect } from './jetstream.ts';
import type { Deliver, JetStreamTopic, Positions, ReportGap, Session, TopicRecord } from './types.ts';

const BATCH_MAX = 256;
const POLL_MS = 1_000;
const STALL_MS = 30_000;

export async function readJetStream(
  source: JetStreamTopic,
  session: Session,
  deliver: Deliver,
  reportGap: ReportGap,
  positions: Positions,
): Promise<void> {
  const [{ name, signal }, { subject }] = [session, source];
  const { client, stream } = await connect(source, session);
  const config = { durable_name: name, filter_subject: subject, ack_policy: 'explicit', max_ack_pending: -1 } as const;
  await client.streams.consumers.add(stream, config);
  const consumer = await client.records.consumers.get(stream, name);
  const { ack_floor: floor, delivered, num_ack_pending: pending } = await consumer.info();
  // `gaps.pass` checks for a gap before the given messages, and `gaps.idle` for one at the end of the stream.
  const gaps = await watchGaps(client.streams.streams, { stream, subject, floor: floor.stream_seq }, reportGap, positions);
  // First read the messages that an earlier session left unacknowledged, directly from the stream. The server would redeliver
  // them only after a timeout, and by then later messages would have overtaken them.
  for (let seq = pending > 0 ? floor.stream_seq + 1 : Infinity; seq <= delivered.stream_seq;) {
    const query = { seq, next_by_subj: subject };
    const stored = await client.streams.streams.getMessage(stream, query);
    if (stored === null) break;
    await deliver([toRecord({ seq: stored.seq, data: stored.data, headers: stored.header }, Date.parse(stored.timestamp))]);
    await gaps.pass([stored.seq]);
    seq = stored.seq + 1;
  }
  for (let last = delivered.consumer_seq; !signal.aborted;) {
    session.onHealthy();
    const cancelStallTimer = failIfStalled(session);
    const first = await consumer.next({ expires: POLL_MS });
    const [batch, more] = [first === null ? [] : [first], Math.min(first?.info.pending ?? 0, BATCH_MAX)];
    if (more > 0) for await (const one of await consumer.fetch({ max_messages: more, expires: POLL_MS })) batch.push(one);
    cancelStallTimer();
    if (first === null) {
      await gaps.idle();
      continue;
    }
    last += batch.length;
    // A delivery was lost on the way. End this session, so that the next session reads the lost message first.
    if (batch.at(-1)!.info.deliverySequence !== last) return;
    await deliver(batch.map((one) => toRecord(one, Number(one.timestampNanos / 1_000_000n))));
    await gaps.pass(batch.map(({ seq }) => seq));
    for (const one of batch) one.ack();
  }
}

/**
 * Fails the session after `STALL_MS`, because the client waits forever for a pull request that the server has lost. Returns a
 * function that cancels the timer.
 */
function failIfStalled(session: Session): () => void {
  const timer = setTimeout(() => session.fail(new Error('JetStream does not answer')), STALL_MS).unref();
  return () => clearTimeout(timer);
}

/** A recreated stream repeats its sequence numbers, so the id includes the time. */
function toRecord({ seq, data, headers }: Pick<JsMsg, 'seq' | 'data' | 'headers'>, timeMs: number): TopicRecord {
  return {
    id: headers?.get('skein-id') || `${seq}/${timeMs}`,
    position: `sequence ${seq}`,
    value: data,
    traceparent: headers?.get('traceparent'),
  };
}
