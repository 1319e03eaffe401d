/** Publishes outputs to a Kafka topic. */
import { clientOptions, loadKafka } from './kafka.ts';
import type {
  KafkaTopic,
  Outcomes,
  Partitioner,
  Publish,
  TopicConnection,
  SinkRecord,
} from './types.ts';

const PRODUCE_BYTES_MAX = 500_000; // a broker accepts batches of 1 MB by default
/**
 * The error codes that blame the records. All others, such as for a missing topic or permission,
 * apply to any record.
 */
const REFUSALS = ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE', 'INVALID_RECORD'];

export async function kafkaPublisher(
  sink: KafkaTopic,
  session: Pick<TopicConnection, 'name' | 'defer'>,
  partitioner: Partitioner,
): Promise<Publish> {
  const { Producer, stringSerializers, compatibilityPartitioner, defaultPartitioner, findErrorBy } =
    await loadKafka();
  const { topic } = sink;
  const producer = new Producer({
    ...clientOptions(sink, session.name),
    serializers: stringSerializers,
    acks: -1,
  });
  session.defer(() => producer.close());
  await producer.metadata({ topics: [topic] });
  const hash = partitioner === 'kafka' ? compatibilityPartitioner : defaultPartitioner;

  // A partition stores a batch completely or not at all. So a refused batch can be split until it
  // is a single record.
  const send = async (
    partition: number,
    batch: readonly SinkRecord[],
    outcomes: Outcomes,
  ): Promise<void> => {
    try {
      await producer.send({
        messages: batch.map(({ key, value, headers }) => ({
          topic,
          partition,
          key,
          value,
          headers,
        })),
      });
    } catch (error) {
      const code = REFUSALS.find((one) => findErrorBy(error as Error, 'apiId', one) !== null);
      if (code === undefined) throw error;
      if (batch.length === 1) {
        return outcomes.refused(
          batch[0]!,
          `Kafka refused its ${sizeOf(batch[0]!)} bytes with ${code}`,
        );
      }
      const half = Math.ceil(batch.length / 2);
      await send(partition, batch.slice(0, half), outcomes);
      return send(partition, batch.slice(half), outcomes);
    }
    for (const record of batch) outcomes.stored(record);
  };
  return async (records, outcomes) => {
    if (records.length === 0) return;
    const { partitionsCount } = (await producer.metadata({ topics: [topic] })).topics.get(topic)!;
    const partitions = Map.groupBy(
      records,
      ({ key }) => hash({ topic, key }, Buffer.from(key)) % partitionsCount,
    );
    // Waits for every partition, so that the caller knows all that was stored.
    const results = await Promise.allSettled(
      Array.from(partitions, async ([partition, own]) => {
        for (const batch of splitBySize(own)) await send(partition, batch, outcomes);
      }),
    );
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  };
}

function splitBySize(records: readonly SinkRecord[]): SinkRecord[][] {
  const batches: SinkRecord[][] = [];
  let bytes = Infinity;
  for (const record of records) {
    const size = sizeOf(record);
    if (bytes + size > PRODUCE_BYTES_MAX) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)!.push(record);
    bytes += size;
  }
  return batches;
}

function sizeOf({ key, value }: SinkRecord): number {
  return Buffer.byteLength(key) + Buffer.byteLength(value);
}
