/** Loads and configures the Kafka client, for sources and sinks. */
import type * as Kafka from '@platformatic/kafka';
import { SkeinError } from '../../../core/kernel/index.ts';
import type { KafkaTopic } from './types.ts';

export function loadKafka(): Promise<typeof Kafka> {
  return import('@platformatic/kafka').catch((cause: unknown) => {
    throw new SkeinError('unavailable', 'Kafka requires an optional package: run npm install @platformatic/kafka@2.15.0', {
      cause,
    });
  });
}

/** The client's options. It retries only a few times, so that an outage is reported. */
export function clientOptions({ kafka: { brokers, ...security } }: KafkaTopic, clientId: string): Kafka.BaseOptions {
  return {
    ...(security as Pick<Kafka.BaseOptions, 'tls' | 'sasl'>),
    clientId,
    bootstrapBrokers: [...brokers],
    retries: 3,
    retryDelay: 250,
  };
}
