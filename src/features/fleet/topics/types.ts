/**
 * The types of a fleet's sources, from which it reads inputs, and its sinks, to which it publishes
 * outputs. Also the interfaces between the fleet and the adapters for Kafka and NATS.
 */
import type { NatsPlace } from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';

/** An existing Kafka topic with JSON records. Requires the package `@platformatic/kafka`. */
export interface KafkaTopic {
  /** The contract of its records. */
  readonly contract: Contract;
  /**
   * The brokers as `host:port`. `tls` takes the options of `tls.connect`, and `sasl` those of the
   * client.
   */
  readonly kafka: {
    readonly brokers: readonly string[];
    readonly tls?: object;
    readonly sasl?: object;
  };
  /** The topic's name. */
  readonly topic: string;
  /**
   * Identifies the position, and names a source's consumer group. Default: derived from the fleet,
   * the topic and the contract.
   */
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
  /**
   * Identifies the position, and names a source's durable consumer, which may already exist.
   * Default: derived from the fleet, the subject and the contract.
   */
  readonly name?: string;
}

/** A record of a topic or stream, as `decode` receives it. */
export interface SourceRecord {
  /** The Kafka topic, or the message's own NATS subject. */
  readonly topic: string;
  /** The Kafka partition. 0 in JetStream. */
  readonly partition: number;
  /** The Kafka offset, or the sequence number in the stream. */
  readonly offset: number;
  /** In milliseconds since the epoch. */
  readonly timestamp: number;
  /** Null if the record has no key, and always in JetStream. */
  readonly key: Uint8Array | null;
  /** A repeated header has its last value. */
  readonly headers: Readonly<Record<string, Uint8Array>>;
  /** Null for a tombstone, which marks the deletion of a key. */
  readonly value: Uint8Array | null;
  /**
   * Parses the value as JSON. Unlike `JSON.parse`, it throws for an integer that would be rounded.
   */
  readonly json: () => unknown;
}

export type RawRecord = Omit<SourceRecord, 'json'>;
export type Decoder = (record: SourceRecord) => unknown;

/** What a Kafka or JetStream source accepts besides its topic. */
export interface SourceOptions {
  /**
   * Where a new source starts. A source that has a position continues there. In a fleet that has
   * run before, `latest` reports the skipped records as a gap, because a restore may have undone
   * the position. Default: `earliest`.
   */
  readonly from?: 'earliest' | 'latest' | Date;
  /**
   * Returns the contract's data or a promise of it, or undefined to skip the record. If it throws,
   * the record is invalid, unless the error has `retryable: true`: then the source tries again
   * later. Default: parses JSON, and skips tombstones.
   *
   * @example
   * decode: (record) => (record.value === null ? { deleted: new TextDecoder().decode(record.key!) } : record.json())
   */
  readonly decode?: (record: SourceRecord) => unknown;
  /**
   * The field of the data by which repeats are dropped for a day. Default: the contract's
   * `idempotency` field.
   */
  readonly idempotencyField?: string;
}

export type KafkaSource = KafkaTopic & SourceOptions;
export type JetStreamSource = JetStreamTopic & SourceOptions;

/** An output of another fleet in the same state directory or, in a cluster, the same database. */
export interface FleetTopic {
  /** The output's contract. */
  readonly contract: Contract;
  /** The other fleet's name. */
  readonly fleet: string;
  /** The name of the subscription. Default: derived from both fleets and the contract. */
  readonly name?: string;
  /** Where a new source starts, as in `SourceOptions`. Default: `earliest`. */
  readonly from?: 'earliest' | 'latest';
  /** As in `SourceOptions`. */
  readonly idempotencyField?: string;
}

/** What a Kafka sink accepts besides its topic. */
export interface KafkaSinkOptions {
  /**
   * Only for a sink that warns of its mapping of keys to partitions. `kafka` changes to that of
   * Kafka's own producer, which moves keys, and `legacy` keeps it. Any other sink maps keys as
   * Kafka does, and refuses `legacy`.
   */
  readonly partitioner?: 'kafka' | 'legacy';
}

export type Partitioner = NonNullable<KafkaSinkOptions['partitioner']>;
export type KafkaSink = KafkaTopic & KafkaSinkOptions;
export type Sink = KafkaSink | JetStreamTopic;
export type Source = KafkaSource | JetStreamSource | FleetTopic;

export interface TopicRecord {
  /** The same for every delivery of the record. */
  readonly id: string;
  /**
   * Tells the record from all others of its source for good, whereas a producer may reuse an `id`.
   */
  readonly identity: string;
  /** Where an operator can find the record, such as its partition and offset. */
  readonly position: string;
  readonly traceparent: string | undefined;
  readonly raw: RawRecord;
}

/**
 * One connection of a source or sink. After an error it is replaced, and continues at the stored
 * position.
 */
export interface TopicConnection {
  readonly name: string;
  readonly signal: AbortSignal;
  readonly onHealthy: () => void;
  /** Flags it as failing until `onHealthy`, while the connection goes on with what still works. */
  readonly onFailing: (error: Error) => void;
  readonly fail: (error: Error) => void;
  /** Registers what to close when the session ends. */
  readonly defer: (close: () => Promise<unknown>) => void;
}

/** Resolves once the loss of unread records is durably reported. `what` names them. */
export type ReportGap = (what: string) => Promise<void>;

export interface SinkRecord {
  /** The id of the output. */
  readonly id: string;
  readonly key: string;
  readonly value: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface Outcomes {
  readonly stored: (record: SinkRecord) => void;
  /**
   * The broker would refuse this record again, but not the others. Those that follow it wait for
   * the promise.
   */
  readonly refused: (record: SinkRecord, reason: string) => Promise<void>;
}

/**
 * Publishes records in the order of their key, and reports the outcome of each. If it rejects,
 * those without one remain.
 */
export type Publish = (records: readonly SinkRecord[], outcomes: Outcomes) => Promise<void>;
