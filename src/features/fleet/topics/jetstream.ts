/** Connects a source or sink to NATS, and finds the JetStream stream of its subject. */
import { NatsClient } from '../../../runtime/nats/index.ts';
import type { JetStreamTopic, TopicConnection } from './types.ts';

export async function connect(
  { nats, subject }: JetStreamTopic,
  session: Pick<TopicConnection, 'defer' | 'fail'>,
): Promise<{ client: NatsClient; stream: string }> {
  const client = await NatsClient.open(nats);
  session.defer(() => client.close());
  client.follow(() => session.fail(new Error(`the connection to ${client.name} is lost`)));
  return { client, stream: await client.streams.streams.find(subject) };
}
