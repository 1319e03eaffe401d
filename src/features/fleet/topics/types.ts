/**
 * The types of a fleet's sources, from which it reads inputs, and its sinks, to which it publishes outputs. Also the interfaces
 * between the fleet and the adapters for Kafka and NATS.
 */
import type { NatsPlace } from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';

/** An existing Kafka topic with JSON records. Requires the package `@platformatic/kafka`. */
export interface KafkaTopic {
  /** The contract of its records. */
  readonly contract: Contract;
  /** The brokers as `host:port`. `tls` takes the options of `tls.connect`, and `sasl` those of the client. */
  readonly kafka: { readonly brokers: readonly string[]; readonly tls?: object; readonly sasl?: object };
  /** The topic's name. */
  readonly topic: string;
  /** The name of the consumer group, or of a sink's cursor. Default: derived from the fleet, the topic and the contract. */
  readonly name?: string;
}

/** A subject of an existing JetStream stream with JSON messages. */
export interface JetStreamTopic {
  /** The contract of its messages. */
  readonly contract: Contract;
  /** The server's URL, or its address with credentials. */
  readonly nats: string | NatsPlace;
  /** The subject. That of a source may have wildcards. */
  readonly subject: string;
  /** The name of the durable consumer, or of a sink's cursor. Default: derived from the fleet, the subject and the contract. */
  readonly name?: string;
}

/** An output of another fleet in the same state directory or, in a cluster, the same database. */
export interface FleetTopic {
  /** The output's contract. */
  readonly contract: Contract;
  /** The other fleet's name. */
  readonly fleet: string;
  /** The name of the subscription. Default: derived from both fleets and the contract. */
  readonly name?: string;
}

export type Sink = KafkaTopic | JetStreamTopic;
export type Source = Sink | FleetTopic;

export interface TopicRecord {
  /** The same for every delivery of the record. */
  readonly id: string;
  /** Where an operator can find the record, such as its partition and offset. */
  readonly position: string;
  readonly value: Uint8Array;
  readonly traceparent: string | undefined;
}

/** One connection of a source or sink. After an error it is replaced, and continues at the stored position. */
export interface Session {
  readonly name: string;
  readonly signal: AbortSignal;
  readonly onHealthy: () => void;
  readonly fail: (error: Error) => void;
  /** Registers what to close when the session ends. */
  readonly defer: (close: () => Promise<unknown>) => void;
}

/** Resolves once the loss of unread records is durably reported. `what` names them. */
export type ReportGap = (what: string) => Promise<void>;

/** The read positions of sources, which the fleet stores. They never decrease. */
export interface Positions {
  get(key: string): Promise<number | null>;
  advance(key: string, position: number): Promise<void>;
}

/** Resolves once every record is durable. */
export type Deliver = (records: readonly TopicRecord[]) => Promise<void>;

/** Resolves once the broker has stored every record. */
export type Publish = (
  records: readonly { id: string; key: string; value: string; headers: Record<string, string> }[],
) => Promise<void>;
