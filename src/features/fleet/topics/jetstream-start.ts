/** Finds where a JetStream source continues, and gives it a durable consumer. */
import type { ConsumerInfo, JetStreamManager, StreamAPI, StreamInfo } from '@nats-io/jetstream';
import { readUnstoredSequence } from '../../../migrations/features/fleet/topics/positions.ts';
import type { SourcePosition } from '../core/index.ts';
import type { Position } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import { describeInheritedGap, formatMark, parseMark, reportSkipToLatest } from './start-mark.ts';
import type { JetStreamSource } from './types.ts';

const CONSUMER_NOT_FOUND = 10_014;

/** Stores a valid position, reports what the stream has lost, and returns the position. */
export async function prepareSource(
  { streams, consumers }: JetStreamManager,
  stream: string,
  source: JetStreamSource,
  session: SourceSession,
): Promise<Position> {
  const { name, positions, reportGap } = session;
  const { subject, from = 'earliest' } = source;
  const existing = await consumers.info(stream, name).catch((error: unknown) => {
    if ((error as { readonly code?: unknown }).code === CONSUMER_NOT_FOUND) return null;
    throw error;
  });
  const info = await streams.info(stream);
  const { first_seq: first, last_seq: last, last_ts: lastTime } = info.state;
  const needsFilter = existing !== null && checkConsumer(existing, info, subject);
  const stored = positions.get(0);
  const log = logName(info);
  let position: Position = {
    partition: 0,
    log,
    epoch: 0,
    next: 1,
    time: Math.max(0, Date.parse(lastTime) || 0),
  };
  if (stored !== undefined && isRecreated(stored, info)) {
    await reportGap(
      `the stream was deleted and created again at ${info.created}, and is read from its start`,
    );
    position = { ...position, epoch: stored.epoch + 1 };
  } else if (stored !== undefined && stored.next > last + 1) {
    const next = await firstSequenceFrom(streams, info, subject, stored.time + 1);
    await reportGap(
      `the stream was truncated below sequence ${stored.next - 1}, and is read from sequence ${next}`,
    );
    position = { ...stored, log, epoch: stored.epoch + 1, next };
  } else if (stored !== undefined) {
    position = { ...stored, log };
  }

  const lastRead = await readUnstoredSequence(session, stored, log);
  const mark = parseMark(existing?.config.description);
  const startAt = (offset: number, isInherited = false): Position => ({
    ...position,
    next: offset,
    start: { offset, isInherited },
  });
  if (lastRead !== null) {
    if (lastRead <= last && lastRead >= position.next) {
      position = { ...position, next: lastRead + 1 };
    }
  } else if (stored === undefined && mark !== undefined) {
    if (mark.isInherited && mark.offset > 1) {
      await reportGap(describeInheritedGap(`sequence ${mark.offset}`));
    }
    position = startAt(mark.offset, mark.isInherited);
  } else if (stored === undefined && existing !== null && source.name === undefined) {
    // The consumer is this source's own, so the fleet was restored from before its first
    // connection, and has read nothing.
    position = startAt(existing.config.opt_start_seq ?? Math.max(1, first));
  } else if (stored === undefined && existing !== null) {
    const done = existing.num_ack_pending > 0 ? existing.ack_floor : existing.delivered;
    position = startAt(
      done.stream_seq > 0 ? done.stream_seq + 1 : Math.max(1, first),
      done.consumer_seq > 0,
    );
    // Skein does not mark a consumer that it has not created, so it cannot tell who has
    // acknowledged those messages.
    if (done.consumer_seq > 0) {
      await reportGap(
        `the fleet has no position, and continues at sequence ${position.next}, where the consumer ${name} is. If it was restored from a backup, the messages that it had read before that sequence are missing`,
      );
    }
  } else if (stored === undefined) {
    if (from !== 'earliest' && info.config.retention === 'workqueue') {
      throw new Error(
        `the stream ${stream} is a work queue, which can only be read from its start: remove "from"`,
      );
    }
    if (from === 'latest' && last > 0) await reportSkipToLatest(session);
    const start =
      from === 'earliest'
        ? first
        : from === 'latest'
          ? last + 1
          : await firstSequenceFrom(streams, info, subject, +from);
    position = startAt(Math.max(1, start));
  }
  // Saved before the consumer exists, so that a crash in between does not turn a new source into
  // one that binds to a consumer.
  await positions.save([position]);

  if (needsFilter) await consumers.update(stream, name, { filter_subject: subject });
  if (existing !== null) return position;
  // A work queue refuses a consumer that does not start at the beginning. The source then skips
  // what it has read.
  const seeks = position.next > Math.max(1, first) && info.config.retention !== 'workqueue';
  const savedStart = positions.get(0)?.start;
  await consumers.add(stream, {
    durable_name: name,
    filter_subject: subject,
    ack_policy: 'explicit',
    max_ack_pending: -1,
    ...(savedStart && { description: formatMark(savedStart) }),
    ...(seeks && { deliver_policy: 'by_start_sequence', opt_start_seq: position.next }),
  });
  return position;
}

/** A recreated stream repeats its name and its sequence numbers. */
export function logName({ config, created }: StreamInfo): string {
  return `${config.name} ${created}`;
}

/**
 * Restoring a stream can change its creation time too. It is the same stream if it has a message
 * from before the position.
 */
function isRecreated(stored: SourcePosition, info: StreamInfo): boolean {
  const { messages, first_ts: firstTime } = info.state;
  const isRestored =
    stored.log.startsWith(`${info.config.name} `) &&
    messages > 0 &&
    Date.parse(firstTime) <= stored.time;
  return stored.log !== logName(info) && !isRestored;
}

/**
 * Throws if the source would miss records through this consumer. Returns true if the consumer has
 * the settings that Skein gives its own, and only needs the source's new subject.
 */
function checkConsumer(
  { name, config }: ConsumerInfo,
  { config: stream }: StreamInfo,
  subject: string,
): boolean {
  const filter = (
    config.filter_subjects ??
    (config.filter_subject ? [config.filter_subject] : stream.subjects) ??
    []
  ).join(', ');
  const isOwn = config.ack_policy === 'explicit' && config.max_ack_pending === -1;
  const problems = [
    config.deliver_subject && 'is a push consumer',
    config.headers_only === true && 'delivers only headers',
    config.deliver_policy === 'last_per_subject' &&
      'delivers only the last message of each subject',
    filter !== subject && !isOwn && `reads ${filter || 'every subject'} instead of ${subject}`,
  ].filter(Boolean);
  if (problems.length > 0) {
    throw new Error(
      `the consumer ${name} ${problems.join(' and ')}: give the source another "name"`,
    );
  }
  return filter !== subject;
}

/**
 * Finds by bisection the sequence number from which the subject's messages are not older than
 * `time`.
 */
async function firstSequenceFrom(
  streams: StreamAPI,
  { config, state }: StreamInfo,
  subject: string,
  time: number,
): Promise<number> {
  let low = Math.max(1, state.first_seq);
  let high = state.last_seq + 1;
  while (low < high) {
    const query = { seq: Math.floor((low + high) / 2), next_by_subj: subject };
    const found = await streams.getMessage(config.name, query);
    if (found === null || Date.parse(found.timestamp) >= time) high = query.seq;
    else low = found.seq + 1;
  }
  return low;
}
