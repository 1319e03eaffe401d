/** Loads and configures the Kafka client, for sources and sinks. */
import type * as Kafka from '@platformatic/kafka';
import { getField, SkeinError } from '../../../core/kernel/index.ts';
import type { KafkaTopic } from './types.ts';

export function loadKafka(): Promise<typeof Kafka> {
  return import('@platformatic/kafka').catch((cause: unknown) => {
    throw new SkeinError(
      'unavailable',
      'Kafka requires an optional package: run npm install @platformatic/kafka@2.15.0',
      {
        cause,
      },
    );
  });
}

/** The client's options. It retries only a few times, so that an outage is reported. */
export function clientOptions(
  { kafka: { brokers, ...security } }: KafkaTopic,
  clientId: string,
): Kafka.BaseOptions {
  return {
    ...(security as Pick<Kafka.BaseOptions, 'tls' | 'sasl'>),
    clientId,
    bootstrapBrokers: [...brokers],
    retries: 3,
    retryDelay: 250,
  };
}

type Method = (...args: unknown[]) => void;

/**
 * Replaces the requests of one API of Kafka's protocol that a client makes. The last argument is
 * the callback.
 */
export function interceptRequests(
  kafka: typeof Kafka,
  client: object,
  name: string,
  intercept: (send: Method, args: unknown[]) => void,
): void {
  const methods = client as Record<symbol, Method>;
  const getApi = methods[kafka.kGetApi]!.bind(client);
  methods[kafka.kGetApi] = (asked, callback) =>
    getApi(asked, (error: unknown, api?: Method) => {
      const wrap = (send: Method): Method =>
        Object.assign((...args: unknown[]) => intercept(send, args), send);
      (callback as Method)(error, asked === name && api !== undefined ? wrap(api) : api);
    });
}

/**
 * The client rejects a topic's metadata if any partition has an error, and then can read none of
 * them. This makes it accept that metadata, in which such a partition has the leader -1, and fail
 * only the requests for that partition.
 */
export function tolerateOfflinePartitions(kafka: typeof Kafka, client: Kafka.Consumer): void {
  interceptRequests(kafka, client, 'Metadata', (send, args) => {
    const callback = args.at(-1) as Method;
    send(...args.slice(0, -1), (error: unknown, response: unknown) => {
      const partial = getField(error, 'response') as Kafka.metadataV12.MetadataResponse | undefined;
      if (partial?.topics.every(({ errorCode }) => errorCode === 0) === true) {
        callback(null, partial);
      } else {
        callback(error, response);
      }
    });
  });
  const methods = client as unknown as Record<symbol, Method>;
  const getConnection = methods[kafka.kGetConnection]!.bind(client);
  methods[kafka.kGetConnection] = (broker, callback) =>
    broker === undefined
      ? (callback as Method)(new Error('a partition has no leader'))
      : getConnection(broker, callback);
}
