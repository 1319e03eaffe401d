/**
 * The stored positions of one source, for the length of one connection. A position is saved only
 * after the records before it are durable, so it is never ahead of the fleet's data. For the
 * records beyond it, the fleet keeps their `Origin`, so that it accepts none of them twice.
 *
 * A position (`SourcePosition`) is the `next` offset to read in one partition. Its `log` identifies
 * the topic or stream, and its `epoch` rises whenever the offsets start over, as when the log is
 * recreated. It `isPending` while the source has a start time, but no offset for that time yet.
 *
 * `mayHaveReadFurther` is true if the source may be ahead of what is stored: there is no position,
 * or it has the mark `isShared`. That function's module explains the mark, and saving clears it.
 */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { mayHaveReadFurther } from '../../../migrations/features/fleet/topics/positions.ts';
import type { Origin } from '../engine/core/index.ts';
import type { StartedFleet } from '../backend.ts';
import type { SourcePosition, SourceStart } from '../core/index.ts';
import { askPositions } from '../ask.ts';

const SAVE_MAX = 500; // keeps a message small, however many partitions a topic has

export type Position = Omit<SourcePosition, 'isShared'>;

export class Positions {
  readonly #fleet: StartedFleet;
  readonly #source: string;
  readonly #stored: Map<number, SourcePosition>;

  private constructor(fleet: StartedFleet, source: string, stored: readonly SourcePosition[]) {
    this.#fleet = fleet;
    this.#source = source;
    this.#stored = new Map(stored.map((position) => [position.partition, position]));
  }

  static async load(fleet: StartedFleet, name: string): Promise<Positions> {
    const source = sha256Hex(name).slice(0, 16);
    return new Positions(fleet, source, await askPositions(fleet.methods.host, source));
  }

  /** Whether the fleet has run before, so that its store may come from a backup. */
  async hasRunBefore(): Promise<boolean> {
    // `PositionActor` treats a save without positions as this question, and changes no position.
    return (await this.#fleet.savePositions({ source: this.#source, positions: [] })) === true;
  }

  get(partition: number): SourcePosition | undefined {
    return this.#stored.get(partition);
  }

  /** Identifies the record at `offset`. The partition must have a stored position. */
  origin(partition: number, offset: number): Origin {
    const { epoch, next } = this.#stored.get(partition)!;
    return [`${this.#source}/${partition}`, epoch, next, offset];
  }

  /** Stores those of the positions that have changed, and returns them. */
  async save(positions: readonly Position[]): Promise<readonly Position[]> {
    const changed = positions.flatMap((position): SourcePosition[] => {
      const { start: _, ...fields } = position;
      const old = this.#stored.get(fields.partition);
      const isSame =
        old?.log === fields.log &&
        old.epoch === fields.epoch &&
        old.next === fields.next &&
        old.isPending === fields.isPending;
      // An unchanged position is still saved if it has the mark `isShared`.
      if (isSame && !mayHaveReadFurther(old)) return [];
      return [
        {
          ...fields,
          isShared: false,
          ...(fields.isPending !== true && { start: startOf(position, old) }),
        },
      ];
    });

    // From the end, because a source recognises its topic by the partition 0, which must therefore
    // be saved last.
    for (let end = changed.length; end > 0; end -= SAVE_MAX) {
      await this.#fleet.savePositions({
        source: this.#source,
        positions: changed.slice(Math.max(0, end - SAVE_MAX), end),
      });
    }
    for (const position of changed) this.#stored.set(position.partition, position);
    return changed;
  }
}

/**
 * Returns the offset from which the fleet has kept this position. It `isInherited` if the source
 * took it over from another reader, which is assumed whenever the true start is unknown. A start is
 * set once, and moves back only if the offsets start over.
 */
function startOf({ epoch, next, start }: Position, old: SourcePosition | undefined): SourceStart {
  const inherited = { offset: next, isInherited: true };
  if (old !== undefined && mayHaveReadFurther(old)) return inherited;
  if (old?.start === undefined) return start ?? inherited;
  return epoch > old.epoch && next <= old.start.offset
    ? { offset: next, isInherited: false }
    : old.start;
}
