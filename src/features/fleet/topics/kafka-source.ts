/**
 * Reads every partition of a Kafka topic from the positions that the fleet stores. Partitions in this file are Kafka's.
 *
 * The source joins no consumer group, because a group would own the positions and would have to rebalance for each new partition.
 * It only copies its positions to the group's offsets, for Kafka's tools and for nodes of Skein 0.3.0.
 *
 * A fleet that is restored from before the source's first connection has no position, and that group's offsets are ahead of its
 * data. So a new source without a `name` also leaves its first offsets in a second group.
 */
import type * as Kafka from '@platformatic/kafka';
import { errorMessage } from '../../../core/kernel/index.ts';
import { clientOptions, loadKafka } from './kafka.ts';
import type { Position } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import type { KafkaSource, TopicRecord } from './types.ts';

const BATCH_MAX = 1_024;
const FETCH_BYTES_MAX = 1_048_576;
const FETCH_WAIT_MS = 2_000;
const CHECK_MS = 5_000;
const START_GROUP = '-start';
const [READ_UNCOMMITTED, READ_COMMITTED] = [0, 1];
/** Kafka's special timestamps for listing the first and the end offset of a partition. */
const [EARLIEST, LATEST] = [-2, -1];
/** Bits in the attributes of a record batch. */
const [LOG_APPEND_TIME, CONTROL_BATCH] = [0x08, 0x20];

type FetchResponse = Kafka.fetchV17.FetchResponse;
type Fetched = { readonly node: number; readonly from: readonly Position[]; readonly response: FetchResponse };

export async function readKafka(source: KafkaSource, session: SourceSession): Promise<void> {
  await new KafkaReader(await loadKafka(), source, session).run();
}

class KafkaReader {
  readonly #source: KafkaSource;
  readonly #session: SourceSession;
  /** A waiting fetch blocks its connection, so the other requests have a client of their own. */
  readonly #fetcher: Kafka.Consumer;
  readonly #lister: Kafka.Consumer;
  readonly #admin: Kafka.Admin;
  #count = 0;
  /** The partitions whose position the group's offsets do not have yet. */
  readonly #uncopied = new Set<number>();
  #isCopying = false;
  #hasWarned = false;

  constructor({ Admin, Consumer }: typeof Kafka, source: KafkaSource, session: SourceSession) {
    this.#source = source;
    this.#session = session;
    const options = clientOptions(source, session.name);
    this.#fetcher = new Consumer({ ...options, groupId: session.name });
    this.#lister = new Consumer({ ...options, groupId: session.name });
    this.#admin = new Admin(options);
    for (const client of [this.#fetcher, this.#lister, this.#admin]) client.on('error', session.fail);
    session.defer(() => Promise.all([this.#fetcher.close(true), this.#lister.close(true), this.#admin.close()]));
    this.#fetcher.topics.track(source.topic);
  }

  async run(): Promise<void> {
    const session = this.#session;
    await this.#checkTopic();
    session.measureLag(async () => {
      const ends = await this.#list(LATEST, READ_COMMITTED);
      return ends.reduce((sum, end, partition) => sum + Math.max(0, end - (session.positions.get(partition)?.next ?? 0)), 0);
    });
    // Each broker has one fetch in flight, so that an idle broker does not delay the others.
    const fetches = new Map<number, Promise<void>>();
    const arrived: Fetched[] = [];
    let wake: (() => void) | undefined = undefined;
    for (let checkedAt = performance.now(); !session.signal.aborted;) {
      const { topic } = this.#source;
      const { partitions } = (await this.#fetcher.metadata({ topics: [topic] })).topics.get(topic)!;
      for (const [node, from] of Map.groupBy(this.#positions(), ({ partition }) => partitions[partition]?.leader ?? -1)) {
        // A partition without a leader is read once it has one. Until then `#checkTopic` fails, which reports it.
        if (node < 0 || fetches.has(node)) continue;
        const onFetched = (response: FetchResponse): void => void arrived.push({ node, from, response });
        fetches.set(
          node,
          this.#fetch(node, from)
            .then(onFetched, session.fail)
            .finally(() => wake?.()),
        );
      }
      if (arrived.length === 0)
        await new Promise<void>((resolve) => {
          const timer = setTimeout(resolve, CHECK_MS).unref();
          wake = () => {
            clearTimeout(timer);
            resolve();
          };
        });
      for (const fetched of arrived.splice(0)) {
        await this.#deliver(fetched);
        fetches.delete(fetched.node);
        session.onHealthy();
      }
      if (performance.now() - checkedAt < CHECK_MS) continue;
      await this.#checkTopic();
      checkedAt = performance.now();
    }
  }

  #positions(): Position[] {
    return Array.from({ length: this.#count }, (_, partition) => this.#session.positions.get(partition)!);
  }

  /** Gives each partition a valid position, and reports what the topic has lost. */
  async #checkTopic(): Promise<void> {
    const [{ topic }, { positions, reportGap }] = [this.#source, this.#session];
    const describe = async (): Promise<Kafka.ClusterTopicMetadata> =>
      (await this.#lister.metadata({ topics: [topic], forceUpdate: true })).topics.get(topic)!;
    const { id: log, partitionsCount: count } = await describe();
    const [starts, ends] = [await this.#list(EARLIEST), await this.#list(LATEST)];
    const first = positions.get(0);
    // A broker before Kafka 2.8 has no topic ids. The client then gives the name or zeros, which prove nothing.
    const isOther = (old: string): boolean => old !== log && ![old, log].some((id) => id === topic || /^[0-]*$/.test(id));
    const isRecreated = first !== undefined && isOther(first.log);
    if (isRecreated) await reportGap(`the topic was deleted and created again, with the id ${log}, and is read from its start`);
    const isFirstCheck = this.#count === 0;
    const recorded = first === undefined ? await this.#recordedStart() : null;
    const asksGroup = first === undefined || (isFirstCheck && first.isShared);
    const committed = recorded ?? (asksGroup ? await this.#committed(this.#session.name) : new Map<number, number>());
    const initial = first === undefined && committed.size === 0 ? await this.#initial(starts) : null;
    if (initial !== null) await this.#recordStart(initial.offsets);
    if (first === undefined && recorded === null && committed.size > 0)
      this.#session.warn(`${this.#session.label} has no stored position, and continues at the offsets of its consumer group`);
    const checked: Position[] = [];
    for (let partition = 0; partition < count; partition++) {
      const [old, start, end] = [positions.get(partition), starts[partition]!, ends[partition]!];
      const isKnown = old !== undefined && !isOther(old.log);
      // A partition that is new to a source that has a position is read from offset 0, so that a gap at its start is noticed.
      const fallback = first === undefined ? (initial?.offsets[partition] ?? committed.get(partition) ?? start) : 0;
      let next = Math.max(isKnown ? old.next : fallback, committed.get(partition) ?? 0);
      let epoch = (old?.epoch ?? 0) + Number(old !== undefined && !isKnown);
      const time = isKnown ? old.time : (initial?.time ?? 0);
      // `ends` is older than `initial`, so the partition may have grown since.
      if (next > end && initial === null) {
        const later = (await this.#list(time + 1))[partition]!;
        const resumed = later < 0 ? end : later;
        await reportGap(`partition ${partition} was truncated below offset ${next}, and is read from offset ${resumed}`);
        [next, epoch] = [resumed, epoch + 1];
      } else if (next < start) {
        await reportGap(`partition ${partition}, offsets ${next} to ${start - 1} were deleted before they were read`);
        next = start;
      }
      checked.push({ partition, log, epoch, next, time });
    }
    const changed = await positions.save(checked);
    this.#count = count;
    void this.#copyToGroup(isFirstCheck ? checked : changed);
  }

  /** Where a new source starts. */
  async #initial(starts: readonly number[]): Promise<{ offsets: readonly number[]; time: number }> {
    const { from = 'earliest' } = this.#source;
    if (from === 'earliest') return { offsets: starts, time: 0 };
    const ends = await this.#list(LATEST, READ_COMMITTED);
    if (from === 'latest') return { offsets: ends, time: Date.now() };
    const found = await this.#list(from.getTime(), READ_COMMITTED);
    return { offsets: found.map((offset, i) => (offset < 0 ? (ends[i] ?? 0) : offset)), time: from.getTime() };
  }

  /** For each partition, the first offset at or after the timestamp, or -1 if it has none. */
  async #list(timestamp: number, isolationLevel = READ_UNCOMMITTED): Promise<number[]> {
    const { topic } = this.#source;
    const offsets = await this.#lister.listOffsets({ topics: [topic], timestamp: BigInt(timestamp), isolationLevel });
    return offsets.get(topic)!.map(Number);
  }

  /** Never fails the source, because its login may be limited to one group. */
  async #recordStart(offsets: readonly number[]): Promise<void> {
    if (this.#source.name !== undefined) return;
    const [groupId, { label, warn }] = [this.#session.name + START_GROUP, this.#session];
    const partitionOffsets = offsets.map((offset, partition) => ({ partition, offset: BigInt(offset) }));
    await this.#admin
      .alterConsumerGroupOffsets({ groupId, topics: [{ name: this.#source.topic, partitionOffsets }] })
      .catch((error: unknown) =>
        warn(`${label} continues, but cannot record its start in the group ${groupId}: ${errorMessage(error)}`),
      );
  }

  async #recordedStart(): Promise<Map<number, number> | null> {
    if (this.#source.name !== undefined) return null;
    try {
      const offsets = await this.#committed(this.#session.name + START_GROUP);
      return offsets.size === 0 ? null : offsets;
    } catch (error) {
      if ((await loadKafka()).findErrorBy(error as Error, 'apiId', 'GROUP_AUTHORIZATION_FAILED') !== null) return null;
      throw error;
    }
  }

  async #committed(groupId: string): Promise<Map<number, number>> {
    const [group] = await this.#admin.listConsumerGroupOffsets({ groups: [groupId] });
    const partitions = group?.topics.find(({ name }) => name === this.#source.topic)?.partitions ?? [];
    return new Map(
      partitions.filter((one) => one.committedOffset >= 0n).map((one) => [one.partitionIndex, Number(one.committedOffset)]),
    );
  }

  /** The request names the topic by its id, so it fails instead of reading a recreated topic at the old offsets. */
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

  async #deliver({ from, response }: Fetched): Promise<void> {
    const session = this.#session;
    let records: TopicRecord[] = [];
    const moved = new Map<number, Position>();
    const flush = async (): Promise<void> => {
      const after = [...moved.values()];
      await session.deliver(records, after);
      void this.#copyToGroup(after);
      records = [];
      moved.clear();
    };
    for (const { partitionIndex: partition, records: batches } of response.responses.flatMap((one) => one.partitions)) {
      const asked = from.find((one) => one.partition === partition);
      let position: Position | undefined = session.positions.get(partition);
      // The position may have moved while the request was in flight.
      if (position === undefined || position.epoch !== asked?.epoch || position.next !== asked.next) continue;
      for (const batch of batches ?? []) {
        const isMarker = (batch.attributes & CONTROL_BATCH) !== 0;
        for (const record of isMarker ? [] : batch.records) {
          const offset = Number(batch.firstOffset) + record.offsetDelta;
          if (offset < position.next) continue; // a fetch returns whole batches
          const read = toRecord(this.#source.topic, partition, offset, batch, record);
          position = { ...position, next: offset + 1, time: Math.max(position.time, read.raw.timestamp) };
          moved.set(partition, position);
          if (records.push(read) === BATCH_MAX) await flush();
        }
        // Transaction markers, aborted records and compacted records take up offsets too. Their deletion is no gap.
        const next = Number(batch.firstOffset) + batch.lastOffsetDelta + 1;
        if (next > position.next) moved.set(partition, (position = { ...position, next }));
      }
    }
    if (moved.size > 0) await flush();
  }

  /** Never fails the source. Kafka refuses the offsets while the group has a member, such as a crashed node of Skein 0.3.0. */
  async #copyToGroup(changed: readonly Position[]): Promise<void> {
    const { name, label, positions, signal, warn } = this.#session;
    for (const { partition } of changed) this.#uncopied.add(partition);
    if (this.#isCopying) return;
    this.#isCopying = true;
    let copying: number[] = [];
    try {
      while (this.#uncopied.size > 0) {
        copying = [...this.#uncopied];
        this.#uncopied.clear();
        const partitionOffsets = copying.map((partition) => ({ partition, offset: BigInt(positions.get(partition)!.next) }));
        await this.#admin.alterConsumerGroupOffsets({ groupId: name, topics: [{ name: this.#source.topic, partitionOffsets }] });
      }
    } catch (error) {
      for (const partition of copying) this.#uncopied.add(partition);
      if (!this.#hasWarned && !signal.aborted)
        warn(`${label} continues, but cannot update the offsets of the consumer group ${name}: ${errorMessage(error)}`);
      this.#hasWarned = true;
    }
    this.#isCopying = false;
  }
}

function toRecord(
  topic: string,
  partition: number,
  offset: number,
  batch: Kafka.RecordsBatch,
  record: Kafka.KafkaRecord,
): TopicRecord {
  const created = batch.firstTimestamp + record.timestampDelta;
  const timestamp = Number((batch.attributes & LOG_APPEND_TIME) === 0 ? created : batch.maxTimestamp);
  const header = (name: string): string | undefined => record.headers.find(([key]) => String(key) === name)?.[1]?.toString();
  const headers = Object.fromEntries(record.headers.map(([name, value]) => [String(name), value ?? new Uint8Array()]));
  return {
    // Includes the time, because a recreated topic repeats its offsets.
    id: header('skein-id') || `${partition}/${offset}/${created}`,
    position: `partition ${partition}, offset ${offset}`,
    traceparent: header('traceparent'),
    raw: { topic, partition, offset, timestamp, key: record.key, headers, value: record.value },
  };
}
