/** Reads a Kafka topic in a consumer group. Partitions in this file are Kafka's. */
import type * as Kafka from '@platformatic/kafka';
import { clientOptions, loadKafka } from './kafka.ts';
import type { Deliver, KafkaTopic, ReportGap, Session, TopicRecord } from './types.ts';

const BATCH_MAX = 1_024;
const FETCH_BYTES_MAX = 1_048_576;
const [READ_UNCOMMITTED, READ_COMMITTED] = [0, 1];
/** Kafka's special timestamps for listing the first and the end offset of a partition. */
const [EARLIEST, LATEST] = [-2n, -1n];

export async function readKafka(source: KafkaTopic, session: Session, deliver: Deliver, reportGap: ReportGap): Promise<void> {
  const { Consumer } = await loadKafka();
  const { name } = session;
  // With `groupInstanceId` the consumer is a static member of its group (KIP-345). It then replaces its crashed predecessor
  // without waiting for Kafka's session timeout.
  const consumer = new Consumer({ ...clientOptions(source, name), groupId: name, groupInstanceId: name });
  let stream: Awaited<ReturnType<typeof consumer.consume>> | undefined = undefined;
  consumer.on('error', session.fail);
  session.defer(async () => {
    stream?.destroy();
    await consumer.close(true);
  });
  await commitValidOffsets(consumer, source.topic, reportGap);
  stream = await consumer.consume({
    topics: [source.topic],
    mode: 'committed',
    fallbackMode: 'fail', // a deleted offset fails this session, and the next one reports the gap
    autocommit: false,
    isolationLevel: READ_COMMITTED,
    maxBytes: FETCH_BYTES_MAX,
    maxWaitTime: 500,
  });
  session.onHealthy();
  let batch: Kafka.Message[] = [];
  for await (const message of stream) {
    if (batch.push(message) < BATCH_MAX && stream.readableLength > 0) continue;
    // If everything fetched has been consumed, commit the fetch position instead of the last record's offset plus one. A
    // transaction ends with an invisible marker that takes up an offset. If the committed offset were before the marker, its
    // later deletion would look like a gap.
    const fetched = stream.readableLength === 0 && !stream.destroyed ? stream.offsetsToFetch : null;
    const offsets = [...new Map(batch.map((one) => [one.partition, one])).values()].map(({ topic, partition, offset }) => {
      const next = fetched?.get(`${topic}:${partition}`) ?? offset;
      return { topic, partition, offset: next > offset ? next : offset + 1n, leaderEpoch: -1 };
    });
    await deliver(batch.map(toRecord));
    await consumer.commit({ offsets });
    batch = [];
  }
}

/**
 * Moves each partition without a valid offset to its earliest record, and reports any gap. An idle partition needs an offset too,
 * so that a later gap can be detected.
 */
async function commitValidOffsets(consumer: Kafka.Consumer, topic: string, reportGap: ReportGap): Promise<void> {
  const list = async (timestamp: bigint): Promise<bigint[]> =>
    (await consumer.listOffsets({ topics: [topic], timestamp, isolationLevel: READ_UNCOMMITTED })).get(topic)!;
  consumer.topics.track(topic);
  await consumer.joinGroup({});
  const topics = consumer.assignments ?? [];
  const committed = (await consumer.listCommittedOffsets({ topics })).get(topic)!;
  const [starts, ends, offsets] = [await list(EARLIEST), await list(LATEST), [] as Kafka.CommitOptionsPartition[]];
  for (const partition of topics.flatMap(({ partitions }) => partitions)) {
    const [next, start, end] = [committed[partition]!, starts[partition]!, ends[partition]!];
    if (next >= start && next <= end) continue;
    if (next > end) await reportGap(`partition ${partition} was truncated below offset ${next}, and is read again`);
    // A negative offset means that none was ever committed, which is no gap.
    else if (next >= 0n)
      await reportGap(`partition ${partition}, offsets ${next} to ${start - 1n} were deleted before they were read`);
    offsets.push({ topic, partition, offset: start, leaderEpoch: -1 });
  }
  if (offsets.length > 0) await consumer.commit({ offsets });
}

function toRecord({ partition, offset, timestamp, value, headers }: Kafka.Message): TopicRecord {
  const header = (name: string): string | undefined => [...headers].find(([key]) => String(key) === name)?.[1]?.toString();
  return {
    // Includes the time, because a recreated topic repeats its offsets.
    id: header('skein-id') || `${partition}/${offset}/${timestamp}`,
    position: `partition ${partition}, offset ${offset}`,
    value: value ?? new Uint8Array(),
    traceparent: header('traceparent'),
  };
}
