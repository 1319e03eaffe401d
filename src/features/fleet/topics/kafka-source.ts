/**
 * Reads every partition of a Kafka topic from the positions that the fleet stores. Partitions in
 * this file are Kafka's.
 *
 * The source joins no consumer group, because a group would own the positions and would have to
 * rebalance for each new partition.
 *
 * Each broker has one request in flight, so that an idle or failed broker does not delay the
 * others. The answers are applied one at a time.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Kafka from '@platformatic/kafka';
import { KafkaGroup } from './kafka-group.ts';
import {
  checkPosition,
  LATEST,
  type ListOffsets,
  placePartitions,
  READ_COMMITTED,
} from './kafka-start.ts';
import { clientOptions, loadKafka, tolerateOfflinePartitions } from './kafka.ts';
import type { Position } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import type { KafkaSource, TopicRecord } from './types.ts';

const BATCH_MAX = 1_024;
const FETCH_BYTES_MAX = 1_048_576;
const FETCH_WAIT_MS = 2_000;
const REFRESH_MS = 5_000;
const RETRY_MS = 1_000;
/** The broker expires an offset that is not committed again, by default after seven days. */
const RECOMMIT_MS = 3_600_000;
/** Bits in the attributes of a record batch. */
const LOG_APPEND_TIME = 0x08;
const CONTROL_BATCH = 0x20;

type FetchResponse = Kafka.fetchV17.FetchResponse;
/** Applies a broker's answer. */
type Apply = () => Promise<void>;

export async function readKafka(source: KafkaSource, session: SourceSession): Promise<void> {
  await new KafkaReader(await loadKafka(), source, session).run();
}

class KafkaReader {
  readonly #source: KafkaSource;
  readonly #session: SourceSession;
  /** A waiting fetch blocks its connection, so the other requests have a client of their own. */
  readonly #fetcher: Kafka.Consumer;
  readonly #lister: Kafka.Consumer;
  readonly #group: KafkaGroup;
  /** The leader of each partition, or -1. */
  #leaders: readonly number[] = [];
  /**
   * The partitions whose position was compared with their offsets. A later mismatch fails the
   * fetch.
   */
  readonly #checked = new Set<number>();
  /**
   * The partitions that this connection has yet to read (null), or has failed to read since it last
   * did.
   */
  readonly #unread = new Map<number, Error | null>();
  /**
   * The partitions that start at their end. After a delay they start by the time instead, to miss
   * nothing since.
   */
  readonly #atEnd = new Set<number>();
  #refreshedAt = -Infinity;
  #recommittedAt = -Infinity;

  constructor(kafka: typeof Kafka, source: KafkaSource, session: SourceSession) {
    this.#source = source;
    this.#session = session;
    const options = { ...clientOptions(source, session.name), groupId: session.name };
    this.#fetcher = new kafka.Consumer(options);
    this.#lister = new kafka.Consumer(options);
    for (const client of [this.#fetcher, this.#lister]) {
      client.on('error', session.fail);
      tolerateOfflinePartitions(kafka, client);
    }
    session.defer(() => Promise.all([this.#fetcher.close(true), this.#lister.close(true)]));
    this.#group = new KafkaGroup(kafka, source, session);
    this.#fetcher.topics.track(source.topic);
  }

  async run(): Promise<void> {
    await this.#refresh();
    this.#session.measureLag(() => this.#lag());
    const busy = new Set<number>();
    const arrived: (readonly [node: number, apply: Apply])[] = [];
    let wake: (() => void) | undefined = undefined;
    const ask = async (node: number, from: readonly Position[]): Promise<void> => {
      busy.add(node);
      arrived.push([node, await this.#request(node, from)]);
      wake?.();
    };
    while (!this.#session.signal.aborted) {
      for (const [node, from] of Map.groupBy(
        this.#positions(),
        ({ partition }) => this.#leaders[partition]!,
      )) {
        if (node >= 0 && !busy.has(node)) void ask(node, from);
      }
      if (arrived.length === 0) {
        await new Promise<void>((resolve) => {
          const timer = setTimeout(resolve, REFRESH_MS).unref();
          wake = () => {
            clearTimeout(timer);
            resolve();
          };
        });
      }
      for (const [node, apply] of arrived.splice(0)) {
        await apply();
        busy.delete(node);
      }
      if (performance.now() - this.#refreshedAt >= REFRESH_MS) await this.#refresh();
    }
  }

  #positions(): Position[] {
    return this.#leaders.map((_, partition) => this.#session.positions.get(partition)!);
  }

  /** Rejects unless it can count every partition. */
  async #lag(): Promise<number> {
    const positions = this.#positions();
    if (positions.some(({ isPending }) => isPending === true)) {
      throw new Error('a partition has no position yet');
    }
    const ends = await this.#lists(positions)(LATEST, READ_COMMITTED);
    return this.#positions().reduce(
      (sum, { partition, next }) => sum + Math.max(0, (ends[partition] ?? 0) - next),
      0,
    );
  }

  /** Finds the topic's partitions and their leaders, and gives each partition a position. */
  async #refresh(): Promise<void> {
    const { topic, from } = this.#source;
    const { positions } = this.#session;
    const describe = async (client: Kafka.Consumer): Promise<Kafka.ClusterTopicMetadata> =>
      (await client.metadata({ topics: [topic], forceUpdate: true })).topics.get(topic)!;
    const { id: log, partitionsCount: count, partitions } = await describe(this.#lister);
    const before = this.#leaders;
    const isNew = positions.get(0) === undefined;
    const list = this.#lists(Array.from({ length: count }, (_, partition) => ({ partition })));
    const look = { log, count, isFirstLook: before.length === 0, list };
    const placed = await placePartitions(this.#source, this.#session, this.#group, look);
    const changed = await positions.save(placed);
    if (partitions.map(({ leader }) => leader).join() !== before.join()) {
      const known = (await describe(this.#fetcher)).partitions;
      this.#leaders = placed.map(({ partition }) => known[partition]?.leader ?? -1);
    }
    for (const partition of this.#unread.keys()) {
      if (partition >= count) this.#unread.delete(partition);
    }
    for (const { partition } of changed) this.#checked.delete(partition);
    for (const { partition, time } of placed) {
      if (partition >= before.length) this.#unread.set(partition, null);
      if (isNew && from === 'latest' && time > 0 && this.#leaders[partition]! >= 0) {
        this.#atEnd.add(partition);
      }
    }
    const leaderless = placed.filter(({ partition }) => this.#leaders[partition]! < 0);
    if (leaderless.length > 0) this.#markFailed(leaderless, new Error('no broker is the leader'));
    this.#refreshedAt = performance.now();
    const isDue = this.#refreshedAt - this.#recommittedAt >= RECOMMIT_MS;
    if (isDue) this.#recommittedAt = this.#refreshedAt;
    void this.#group.copy(isDue ? placed : changed);
  }

  /**
   * Checks the broker's partitions, or fetches their records. Never rejects, because the other
   * brokers go on.
   */
  async #request(node: number, from: readonly Position[]): Promise<Apply> {
    const unchecked = from.filter(({ partition }) => !this.#checked.has(partition));
    try {
      if (unchecked.length > 0) return await this.#check(unchecked);
      const response = await this.#fetch(node, from);
      return () => this.#deliver(from, response);
    } catch (error) {
      this.#markFailed(from, error as Error);
      await sleep(RETRY_MS, undefined, { ref: false });
      return () => this.#refresh();
    }
  }

  async #check(from: readonly Position[]): Promise<Apply> {
    const list = this.#lists(from);
    const results = await Promise.all(
      from.map((one) => checkPosition(one, list, this.#atEnd.has(one.partition))),
    );
    return async () => {
      const current = results.filter((_, i) => this.#isCurrent(from[i]!));
      for (const { gap } of current) if (gap !== undefined) await this.#session.reportGap(gap);
      const changed = await this.#session.positions.save(current.map(({ position }) => position));
      for (const { position } of current) this.#checked.add(position.partition);
      const copied = this.#group.copy(changed);
      // A new source leaves its marks before it reads a record.
      if (from.some(({ isPending }) => isPending === true)) await copied;
    };
  }

  /** A position may move while a request is in flight. */
  #isCurrent({ partition, epoch, next, isPending }: Position): boolean {
    const stored = this.#session.positions.get(partition);
    return stored?.epoch === epoch && stored.next === next && stored.isPending === isPending;
  }

  #markFailed(positions: readonly Position[], error: Error): void {
    for (const { partition } of positions) {
      this.#unread.set(partition, error);
      this.#checked.delete(partition);
      this.#atEnd.delete(partition);
    }
    this.#reportHealth();
  }

  #markRead(positions: readonly Position[]): void {
    for (const { partition } of positions) {
      if (this.#checked.has(partition)) this.#unread.delete(partition);
    }
    this.#reportHealth();
  }

  /**
   * The source is healthy only once every partition has been read, so one broker's records do not
   * hide another's failure.
   */
  #reportHealth(): void {
    if (this.#unread.size === 0) return this.#session.onHealthy();
    const failed = [...this.#unread]
      .filter(([, error]) => error !== null)
      .toSorted(([a], [b]) => a - b);
    if (failed.length === 0) return;
    const which = `${failed.length === 1 ? 'partition' : 'partitions'} ${failed.map(([partition]) => partition).join(', ')}`;
    this.#session.onFailing(new Error(`${which} cannot be read`, { cause: failed[0]![1] }));
  }

  /** Lists the offsets of these partitions, and asks the brokers each question only once. */
  #lists(positions: readonly Pick<Position, 'partition'>[]): ListOffsets {
    const { topic } = this.#source;
    const partitions = { [topic]: positions.map(({ partition }) => partition) };
    const answers = new Map<string, Promise<number[]>>();
    return (timestamp, isolationLevel) => {
      const key = `${timestamp} ${isolationLevel}`;
      const answer =
        answers.get(key) ??
        this.#lister
          .listOffsets({
            topics: [topic],
            partitions,
            timestamp: BigInt(timestamp),
            isolationLevel,
          })
          .then((offsets) => offsets.get(topic)!.map(Number));
      answers.set(key, answer);
      return answer;
    };
  }

  /**
   * The request names the topic by its id, so it fails instead of reading a recreated topic at the
   * old offsets.
   */
  #fetch(node: number, from: readonly Position[]): Promise<FetchResponse> {
    const partitions = from.map(({ partition, next }) => ({
      partition,
      fetchOffset: BigInt(next),
      partitionMaxBytes: FETCH_BYTES_MAX,
      currentLeaderEpoch: -1,
      lastFetchedEpoch: -1,
    }));
    const topics = [{ topicId: from[0]!.log, partitions }];
    return this.#fetcher.fetch({
      node,
      topics,
      isolationLevel: READ_COMMITTED,
      maxBytes: FETCH_BYTES_MAX,
      maxWaitTime: FETCH_WAIT_MS,
    });
  }

  async #deliver(from: readonly Position[], response: FetchResponse): Promise<void> {
    const session = this.#session;
    let records: TopicRecord[] = [];
    const moved = new Map<number, Position>();
    const flush = async (): Promise<void> => {
      const after = [...moved.values()];
      await session.deliver(records, after);
      void this.#group.copy(after);
      this.#markRead(from);
      records = [];
      moved.clear();
    };
    for (const { partitionIndex: partition, records: batches } of response.responses.flatMap(
      (one) => one.partitions,
    )) {
      const asked = from.find((one) => one.partition === partition);
      if (asked === undefined || !this.#isCurrent(asked)) continue;
      let position: Position = asked;
      for (const batch of batches ?? []) {
        const isMarker = (batch.attributes & CONTROL_BATCH) !== 0;
        for (const record of isMarker ? [] : batch.records) {
          const offset = Number(batch.firstOffset) + record.offsetDelta;
          if (offset < position.next) continue; // a fetch returns whole batches
          const read = toRecord(this.#source.topic, asked, offset, batch, record);
          position = {
            ...position,
            next: offset + 1,
            time: Math.max(position.time, read.raw.timestamp),
          };
          moved.set(partition, position);
          if (records.push(read) === BATCH_MAX) await flush();
        }
        // Transaction markers, aborted records and compacted records take up offsets too. Their
        // deletion is no gap.
        const next = Number(batch.firstOffset) + batch.lastOffsetDelta + 1;
        if (next > position.next) moved.set(partition, (position = { ...position, next }));
      }
    }
    if (moved.size > 0) await flush();
    else this.#markRead(from);
  }
}

function toRecord(
  topic: string,
  { log, partition, isRecreated }: Position,
  offset: number,
  batch: Kafka.RecordsBatch,
  record: Kafka.KafkaRecord,
): TopicRecord {
  const created = batch.firstTimestamp + record.timestampDelta;
  const timestamp = Number(
    (batch.attributes & LOG_APPEND_TIME) === 0 ? created : batch.maxTimestamp,
  );
  const header = (name: string): string | undefined =>
    record.headers.find(([key]) => String(key) === name)?.[1]?.toString();
  const headers = Object.fromEntries(
    record.headers.map(([name, value]) => [String(name), value ?? new Uint8Array()]),
  );
  // A recreated topic repeats its offsets, and a producer chooses the time, so only the topic's id
  // is sure to differ.
  const place = `${partition}/${offset}/${created}`;
  return {
    // Keys without the topic's id are stored, and a batch that is read again must keep them.
    id:
      header('skein-work-id') ||
      header('skein-id') ||
      (isRecreated === true ? `${log}/${place}` : place),
    identity: header('skein-work-id') || `${log}/${place}`,
    position: `partition ${partition}, offset ${offset}`,
    traceparent: header('traceparent'),
    raw: { topic, partition, offset, timestamp, key: record.key, headers, value: record.value },
  };
}
