/** Publishes outputs to a subject of a NATS JetStream stream. */
import { connect } from './jetstream.ts';
import type { JetStreamTopic, Publish, Session } from './types.ts';

export async function jetStreamPublisher(sink: JetStreamTopic, session: Session): Promise<Publish> {
  const { client } = await connect(sink, session);
  const transport = await import('@nats-io/transport-node');
  return async (records) => {
    for (const record of records) {
      const headers = transport.headers();
      for (const [name, value] of Object.entries({ ...record.headers, 'skein-id': record.id })) headers.set(name, value);
      await client.records.publish(sink.subject, record.value, { msgID: `${session.name}/${record.id}`, headers });
    }
  };
}
