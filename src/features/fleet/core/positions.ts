/**
 * The actor that stores how far each source of a fleet has read. In a cluster it runs in the first
 * partition.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import { type TableOf, recordValue } from '../../../core/ports/tables.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import type { FleetEffects } from './tables.ts';

export const POSITION_ACTOR = 'positions';
const POSITION_TABLE: TableOf<'position', SourcePosition> = 'position';

/**
 * How far a source has read one partition of a topic. A stream and another fleet's outputs have
 * only the partition 0.
 */
export type SourcePosition = {
  readonly partition: number;
  /** Identifies the topic or stream, and changes when that is deleted and created again. */
  readonly log: string;
  /**
   * Counts the times that the offsets have started over, because the log was recreated or
   * truncated.
   */
  readonly epoch: number;
  /** The first offset that has not been read. */
  readonly next: number;
  /** The latest timestamp of the records that were read, in milliseconds. */
  readonly time: number;
  /** False in every position that a source saves. Only `migrations/` reads it. */
  readonly isShared: boolean;
  /** The offset from which the fleet has kept this position. Absent while it is pending. */
  readonly start?: SourceStart;
  /** The source starts at `time`, and has yet to ask the broker for that offset. */
  readonly isPending?: true;
  /**
   * The topic has replaced one that this source read, so the idempotency keys of its records
   * include `log`.
   */
  readonly isRecreated?: true;
};

/** `isInherited` means that the source took the offset over from another reader. */
export type SourceStart = { readonly offset: number; readonly isInherited: boolean };

export interface PositionChange {
  readonly source: string;
  readonly positions: readonly SourcePosition[];
}

const Count = Type.Integer({ minimum: 0 });
export const SavePositions: Contract<PositionChange> = defineContract(
  'skein.intent.save-positions.v1',
  Type.Object({
    source: Type.String(),
    positions: Type.Array(
      Type.Object({
        partition: Count,
        log: Type.String(),
        epoch: Count,
        next: Count,
        time: Count,
        isShared: Type.Boolean(),
        start: Type.Optional(Type.Object({ offset: Count, isInherited: Type.Boolean() })),
        isPending: Type.Optional(Type.Literal(true)),
        isRecreated: Type.Optional(Type.Literal(true)),
      }),
    ),
  }),
);

/**
 * Answers a query for a source with its positions. A position never moves back within an epoch, so
 * a late save is harmless. The reply to a change without positions says whether the store was
 * opened before.
 */
export class PositionActor implements Actor<ActorInput, string, readonly SourcePosition[]> {
  readonly name: string = POSITION_ACTOR;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [SavePositions];
  readonly #positions = new Map<string, SourcePosition>();

  load(records: Iterable<StoredRecord>, _now: Millis, _out: FleetEffects): void {
    for (const { key, value } of records) {
      this.#positions.set(key, recordValue(POSITION_TABLE, value));
    }
  }

  handle(input: ActorInput, context: Context, out: FleetEffects): void {
    if (input.kind !== 'message') return;
    const { source, positions } = input.envelope.data as PositionChange;
    if (positions.length === 0) out.answer(context.incarnation > 1);
    for (const position of positions) {
      const key = `${source}/${position.partition}`;
      const before = this.#positions.get(key);
      if (
        before !== undefined &&
        (position.epoch - before.epoch || position.next - before.next) < 0
      ) {
        continue;
      }
      this.#positions.set(key, position);
      out.put(POSITION_TABLE, key, position);
    }
  }

  query(source: string): readonly SourcePosition[] {
    return [...this.#positions].flatMap(([key, position]) =>
      key.startsWith(`${source}/`) ? [position] : [],
    );
  }
}
