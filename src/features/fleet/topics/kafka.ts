/** Reads and writes Kafka topics. */
import type * as Kafka from '@platformatic/kafka';
import { SkeinError } from '../../../core/kernel/index.ts';
import type { Deliver, KafkaTopic, Publish, Session, TopicRecord } from './types.ts';

const BATCH_MAX = 1_024;
const FETCH_BYTES_MAX = 1_048_576;
const PRODUCE_BYTES_MAX = 500_000; // a broker accepts batches of 1 MB by default
const READ_COMMITTED = 1;

export function loadKafka(): Promise<typeof Kafka> {
  return import('@platformatic/kafka').catch((cause: unknown) => {
    throw new SkeinError('unavailable', 'Kafka requires an optional package: run npm install @platformatic/kafka@2.15.0', {
      cause,
    });
  });
}

export async function readKafka(source: KafkaTopic, session: Session, deliver: Deliver): Promise<void> {
  const { Consumer } = await loadKafka();
  const { name } = session;
  // A static member replaces its crashed predecessor without waiting for the session timeout (KIP-345).
  const consumer = new Consumer({ ...clientOptions(source, name), groupId: name, groupInstanceId: name });
  let stream: Awaited<ReturnType<typeof consumer.consume>> | undefined = undefined;
  consumer.on('error', session.fail);
  session.defer(async () => {
    stream?.destroy();
    await consumer.close(true);
  });
  stream = await consumer.consume({
    topics: [source.topic],
    mode: 'committed',
    fallbackMode: 'earliest',
    autocommit: false,
    isolationLevel: READ_COMMITTED,
    maxBytes: FETCH_BYTES_MAX,
    maxWaitTime: 500,
  });
  session.onHealthy();
  let batch: Kafka.Message[] = [];
  for await (const message of stream) {
    if (batch.push(message) < BATCH_MAX && stream.readableLength > 0) continue;
    await deliver(batch.map(toRecord));
    const last = [...new Map(batch.map((one) => [one.partition, one])).values()];
    await consumer.commit({
      offsets: last.map(({ topic, partition, offset }) => ({ topic, partition, offset: offset + 1n, leaderEpoch: -1 })),
    });
    batch = [];
  }
}

export async function kafkaPublisher(sink: KafkaTopic, session: Session): Promise<Publish> {
  const { Producer, stringSerializers } = await loadKafka();
  const { topic } = sink;
  const producer = new Producer({ ...clientOptions(sink, session.name), serializers: stringSerializers, acks: -1 });
  session.defer(() => producer.close());
  await producer.metadata({ topics: [topic] });
  return async (records) => {
    const messages = [];
    let bytes = 0;
    for (const { id, key, value, headers } of records) {
      const size = Buffer.byteLength(key + value);
      if (bytes > 0 && bytes + size > PRODUCE_BYTES_MAX) {
        await producer.send({ messages: messages.splice(0) });
        bytes = 0;
      }
      messages.push({ topic, key, value, headers: { ...headers, 'skein-id': id } });
      bytes += size;
    }
    await producer.send({ messages });
  };
}

/** Few retries, so that an outage is reported. */
function clientOptions({ kafka: { brokers, ...security } }: KafkaTopic, clientId: string): Kafka.BaseOptions {
  return {
    ...(security as Pick<Kafka.BaseOptions, 'tls' | 'sasl'>),
    clientId,
    bootstrapBrokers: [...brokers],
    retries: 3,
    retryDelay: 250,
  };
}

function toRecord({ partition, offset, timestamp, value, headers }: Kafka.Message): TopicRecord {
  const header = (name: string): string | undefined => [...headers].find(([key]) => String(key) === name)?.[1]?.toString();
  return {
    id: header('skein-id') || `${partition}/${offset}/${timestamp}`, // a recreated topic repeats its offsets
    position: `partition ${partition}, offset ${offset}`,
    value: value ?? new Uint8Array(),
    traceparent: header('traceparent'),
  };
}
