/** Publishes outputs to a Kafka topic. */
import { clientOptions, loadKafka } from './kafka.ts';
import type { KafkaTopic, Publish, Session } from './types.ts';

const PRODUCE_BYTES_MAX = 500_000; // a broker accepts batches of 1 MB by default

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
