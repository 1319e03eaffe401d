/**
 * Copies the positions of a Kafka source to the offsets of its consumer group, for Kafka's tools.
 * An offset's metadata has the partition's mark (see `start-mark.ts`), so the one never expires
 * without the other.
 */
import type * as Kafka from '@platformatic/kafka';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { SourceStart } from '../core/index.ts';
import { clientOptions, interceptRequests } from './kafka.ts';
import type { Position } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import { formatMark, parseMark } from './start-mark.ts';
import type { KafkaSource } from './types.ts';

export interface GroupOffset {
  readonly offset: number;
  readonly mark: SourceStart | undefined;
}

export class KafkaGroup {
  readonly #topic: string;
  readonly #session: SourceSession;
  readonly #admin: Kafka.Admin;
  /** The partitions whose position the group does not have yet. */
  readonly #uncopied = new Set<number>();
  #copying: Promise<void> | null = null;
  #hasWarned = false;

  constructor(kafka: typeof Kafka, source: KafkaSource, session: SourceSession) {
    this.#topic = source.topic;
    this.#session = session;
    this.#admin = new kafka.Admin(clientOptions(source, session.name));
    this.#admin.on('error', session.fail);
    session.defer(() => this.#admin.close());
    // The client has no option for an offset's metadata.
    interceptRequests(kafka, this.#admin, 'OffsetCommit', (send, args) => {
      for (const one of (args.at(-2) as Kafka.offsetCommitV9.OffsetCommitRequestTopic[])[0]!
        .partitions) {
        const start = session.positions.get(one.partitionIndex)?.start;
        one.committedMetadata = start === undefined ? null : formatMark(start);
      }
      send(...args);
    });
  }

  /** The group's offsets, by partition. */
  async read(): Promise<Map<number, GroupOffset>> {
    const [group] = await this.#admin.listConsumerGroupOffsets({ groups: [this.#session.name] });
    const partitions = group?.topics.find(({ name }) => name === this.#topic)?.partitions ?? [];
    return new Map(
      partitions
        .filter(({ committedOffset }) => committedOffset >= 0n)
        .map((one) => [
          one.partitionIndex,
          { offset: Number(one.committedOffset), mark: parseMark(one.metadata) },
        ]),
    );
  }

  /** Never rejects. Kafka refuses the offsets while the group has a member. */
  async copy(changed: readonly Position[]): Promise<void> {
    for (const { partition, isPending } of changed) {
      if (isPending !== true) this.#uncopied.add(partition);
    }
    if (this.#uncopied.size > 0) this.#copying ??= this.#copyAll();
    await this.#copying;
  }

  async #copyAll(): Promise<void> {
    const { name, label, positions, signal, warn } = this.#session;
    let copying: number[] = [];
    try {
      while (this.#uncopied.size > 0) {
        copying = [...this.#uncopied];
        this.#uncopied.clear();
        const partitionOffsets = copying.map((partition) => ({
          partition,
          offset: BigInt(positions.get(partition)!.next),
        }));
        await this.#admin.alterConsumerGroupOffsets({
          groupId: name,
          topics: [{ name: this.#topic, partitionOffsets }],
        });
      }
    } catch (error) {
      for (const partition of copying) this.#uncopied.add(partition);
      if (!this.#hasWarned && !signal.aborted) {
        warn(
          `${label} continues, but cannot update the offsets of the consumer group ${name}: ${errorMessage(error)}`,
        );
      }
      this.#hasWarned = true;
    }
    this.#copying = null;
  }
}
