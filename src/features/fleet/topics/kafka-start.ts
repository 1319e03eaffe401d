/**
 * Finds where a Kafka source continues in each partition, and what the topic has lost. Partitions
 * in this file are Kafka's.
 */
import { mayHaveReadFurther } from '../../../migrations/features/fleet/topics/positions.ts';
import type { KafkaGroup, GroupOffset } from './kafka-group.ts';
import type { Position } from './positions.ts';
import type { SourceSession } from './source-session.ts';
import { describeInheritedGap, reportSkipToLatest } from './start-mark.ts';
import type { KafkaSource } from './types.ts';

const READ_UNCOMMITTED = 0;
export const READ_COMMITTED = 1;
/** Kafka's special timestamps for listing the first and the end offset of a partition. */
const EARLIEST = -2;
export const LATEST = -1;

/** By partition, the first offset at or after the timestamp, or -1 if there is none. */
export type ListOffsets = (timestamp: number, isolationLevel: number) => Promise<readonly number[]>;

/**
 * Returns a position for each partition of the topic, whose id is `log`. It needs no partition's
 * leader: the positions of a new source are pending. `isFirstLook` is true once for each
 * connection.
 */
export async function placePartitions(
  { topic, from = 'earliest' }: KafkaSource,
  session: SourceSession,
  group: KafkaGroup,
  {
    log,
    count,
    isFirstLook,
    list,
  }: {
    readonly log: string;
    readonly count: number;
    readonly isFirstLook: boolean;
    readonly list: ListOffsets;
  },
): Promise<Position[]> {
  const { positions, reportGap, label, warn } = session;
  const first = positions.get(0);
  // A broker before Kafka 2.8 has no topic ids. The client then gives the name or zeros, which
  // prove nothing.
  const isOther = (old: string): boolean =>
    old !== log && ![old, log].some((id) => id === topic || /^[0-]*$/.test(id));
  const isReplaced = first !== undefined && isOther(first.log);
  const isRecreated = isReplaced || first?.isRecreated === true;
  if (isReplaced) {
    await reportGap(
      `the topic was deleted and created again, with the id ${log}, and is read from its start`,
    );
  }
  const asksGroup = first === undefined || (isFirstLook && mayHaveReadFurther(first));
  const committed = asksGroup ? await group.read() : new Map<number, GroupOffset>();
  if (first === undefined && [...committed.values()].some(({ mark }) => mark === undefined)) {
    warn(`${label} has no stored position, and continues at the offsets of its consumer group`);
  }
  const startTime =
    from === 'earliest' || committed.size > 0
      ? 0
      : Math.max(0, from === 'latest' ? Date.now() : from.getTime());
  if (first === undefined && committed.size === 0 && from === 'latest') {
    // A partition without a leader may have records.
    const ends = await list(LATEST, READ_UNCOMMITTED).catch(() => []);
    if (ends.filter((end) => end === 0).length < count) await reportSkipToLatest(session);
  }
  const placed: Position[] = [];
  for (let partition = 0; partition < count; partition++) {
    const old = positions.get(partition);
    const given = committed.get(partition);
    const known = old === undefined || isOther(old.log) ? undefined : old;
    const epoch = (old?.epoch ?? 0) + Number(old !== known);
    const base = {
      partition,
      log,
      epoch,
      next: known?.next ?? 0,
      time: known?.time ?? 0,
      ...(isRecreated && { isRecreated }),
    };
    if (given !== undefined) {
      // A mark means that the group's offset is this fleet's own, and may be from after the backup
      // that it was restored from.
      const start = given.mark ?? { offset: given.offset, isInherited: true };
      if (given.mark?.isInherited === true && start.offset > base.next) {
        await reportGap(describeInheritedGap(`partition ${partition}, offset ${start.offset}`));
      }
      placed.push({ ...base, next: Math.max(base.next, start.offset), start });
    } else if (known !== undefined) {
      placed.push({ ...known, log });
    } else if (first === undefined) {
      placed.push({ ...base, time: startTime, isPending: true });
    }
    // A partition that is new to a source that has a position is read from offset 0, so that a gap
    // at its start is noticed.
    else {
      placed.push({ ...base, start: { offset: 0, isInherited: false } });
    }
  }
  return placed;
}

/**
 * Compares a position with the offsets that its partition has, and returns the position to read
 * from. With `isAtEnd`, a pending position goes to the partition's end.
 */
export async function checkPosition(
  position: Position,
  list: ListOffsets,
  isAtEnd: boolean,
): Promise<{ readonly position: Position; readonly gap?: string }> {
  const { isPending, ...settled } = position;
  const { partition, epoch, next, time } = settled;
  const offsetAt = async (
    timestamp: number,
    isolationLevel: number = READ_UNCOMMITTED,
  ): Promise<number> => (await list(timestamp, isolationLevel))[partition]!;
  if (isPending === true) {
    const end = await offsetAt(LATEST, READ_COMMITTED);
    const found = isAtEnd ? end : await offsetAt(time === 0 ? EARLIEST : time, READ_COMMITTED);
    const offset = found < 0 ? end : found;
    return { position: { ...settled, next: offset, start: { offset, isInherited: false } } };
  }
  const first = await offsetAt(EARLIEST);
  const end = await offsetAt(LATEST);
  if (next < first) {
    const gap = `partition ${partition}, offsets ${next} to ${first - 1} were deleted before they were read`;
    return { position: { ...position, next: first }, gap };
  }
  if (next <= end) return { position };
  const later = await offsetAt(time + 1);
  const resumed = later < 0 ? end : later;
  const gap = `partition ${partition} was truncated below offset ${next}, and is read from offset ${resumed}`;
  return { position: { ...position, next: resumed, epoch: epoch + 1 }, gap };
}
