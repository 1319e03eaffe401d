/**
 * The stored positions of one source, for the length of one connection. A position is saved only
 * after the records before it are durable, so it is never ahead of the fleet's data. For the
 * records beyond it, the fleet keeps their `Origin`.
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
    this.#stored = new Map(stored.map((one) => [one.partition, one]));
  }

  static async load(fleet: StartedFleet, name: string): Promise<Positions> {
    const source = sha256Hex(name).slice(0, 16);
    return new Positions(fleet, source, await askPositions(fleet.methods.host, source));
  }

  /** Whether the fleet has run before, so that its store may come from a backup. */
  async hasRunBefore(): Promise<boolean> {
    return (await this.#fleet.savePositions({ source: this.#source, positions: [] })) === true;
  }

  get(partition: number): SourcePosition | undefined {
    return this.#stored.get(partition);
  }

  origin(partition: number, offset: number): Origin {
    const { epoch, next } = this.#stored.get(partition)!;
    return [`${this.#source}/${partition}`, epoch, next, offset];
  }

  /** Stores those of the positions that have changed, and returns them. */
  async save(positions: readonly Position[]): Promise<readonly Position[]> {
    const changed = positions.flatMap((position): SourcePosition[] => {
      const { start: _, ...one } = position;
      const old = this.#stored.get(one.partition);
      const isSame =
        old?.log === one.log &&
        old.epoch === one.epoch &&
        old.next === one.next &&
        old.isPending === one.isPending;
      if (isSame && !mayHaveReadFurther(old)) return [];
      return [
        {
          ...one,
          isShared: false,
          ...(one.isPending !== true && { start: startOf(position, old) }),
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
    for (const one of changed) this.#stored.set(one.partition, one);
    return changed;
  }
}

/** A start is set once, and moves back only if the offsets start over. */
function startOf({ epoch, next, start }: Position, old: SourcePosition | undefined): SourceStart {
  const inherited = { offset: next, isInherited: true };
  if (old !== undefined && mayHaveReadFurther(old)) return inherited;
  if (old?.start === undefined) return start ?? inherited;
  return epoch > old.epoch && next <= old.start.offset
    ? { offset: next, isInherited: false }
    : old.start;
}
