/** Publishes outputs to a subject of a NATS JetStream stream. */
import { connect } from './jetstream.ts';
import type { JetStreamTopic, Publish, TopicConnection } from './types.ts';

// The server's `err_code` values.
const MESSAGE_TOO_LARGE = 10_054;
const STORE_FAILED = 10_077;
/** More than the size of the headers, which counts towards the server's limits. */
const HEADER_BYTES_MAX = 1_024;

export async function jetStreamPublisher(
  sink: JetStreamTopic,
  session: Pick<TopicConnection, 'name' | 'defer' | 'fail'>,
): Promise<Publish> {
  const { client, stream } = await connect(sink, session);
  const [transport, { JetStreamApiError }] = await Promise.all([
    import('@nats-io/transport-node'),
    import('@nats-io/jetstream'),
  ]);

  /** The limit that the record can never pass, or null if the error has another cause. */
  const exceededLimit = async (error: unknown, bytes: number): Promise<string | null> => {
    const exceeds = (limit = -1): boolean => limit > 0 && bytes + HEADER_BYTES_MAX > limit;
    // The client enforces this limit itself.
    if (error instanceof transport.InvalidArgumentError) {
      return exceeds(client.connection.info?.max_payload) ? "the server's max_payload" : null;
    }
    if (!(error instanceof JetStreamApiError)) return null;
    if (error.code === MESSAGE_TOO_LARGE) return `max_msg_size of the stream ${stream}`;
    if (error.code !== STORE_FAILED) return null;
    // A full stream has the same code. That passes, unless the record would not even fit into the
    // empty stream.
    const { config, state } = await client.streams.streams.info(stream);
    const neverFits =
      config.max_bytes > 0 &&
      (bytes > config.max_bytes || (state.bytes === 0 && exceeds(config.max_bytes)));
    return neverFits ? `max_bytes of the stream ${stream}` : null;
  };
  return async (records, outcomes) => {
    for (const record of records) {
      const headers = transport.headers();
      for (const [name, value] of Object.entries(record.headers)) headers.set(name, value);
      try {
        await client.records.publish(sink.subject, record.value, {
          msgID: `${session.name}/${record.headers['skein-work-id'] ?? record.id}`,
          headers,
        });
        outcomes.stored(record);
      } catch (error) {
        const bytes = Buffer.byteLength(record.value);
        const limit = await exceededLimit(error, bytes);
        if (limit === null) throw error;
        await outcomes.refused(record, `its ${bytes} bytes and headers exceed ${limit}`);
      }
    }
  };
}
