/** The actor that stores the feature flags that were set, and records each change in the ledger. */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Context, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import { type TableOf, recordValue } from '../../../core/ports/tables.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import type { FleetEffects } from './tables.ts';

export const FLAG_ACTOR = 'flags';
export const FLAG_TABLE: TableOf<'flag', FlagSetting> = 'flag';

/** A value that replaces the default of a flag. */
export type FlagSetting = {
  readonly value: boolean | number | string;
  /** The share of keys that get the value, from 0 to 100. The others get the default. */
  readonly percent: number;
  /** Who set it. */
  readonly by: string;
  readonly reason: string;
  /** When, in milliseconds since the epoch. */
  readonly at: number;
};

/** A `value` of null restores the default. */
export type FlagChange = Omit<FlagSetting, 'value' | 'at'> & {
  readonly flag: string;
  readonly value: FlagSetting['value'] | null;
};

export const ChangeFlag: Contract<FlagChange> = defineContract(
  'skein.intent.change-flag.v1',
  Type.Object({
    flag: Type.String({ minLength: 1, maxLength: 64 }),
    value: Type.Union([Type.Boolean(), Type.Number(), Type.String(), Type.Null()]),
    percent: Type.Number({ minimum: 0, maximum: 100 }),
    by: Type.String(),
    reason: Type.String(),
  }),
);

/** Answers any query with all settings, as pairs of a name and a setting. */
export class FlagActor implements Actor<
  ActorInput,
  unknown,
  readonly (readonly [string, FlagSetting])[]
> {
  readonly name: string = FLAG_ACTOR;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [ChangeFlag];
  readonly #settings = new Map<string, FlagSetting>();

  load(records: Iterable<StoredRecord>, _now: Millis, _out: FleetEffects): void {
    for (const { key, value } of records) this.#settings.set(key, recordValue(FLAG_TABLE, value));
  }

  handle(input: ActorInput, { now }: Context, out: FleetEffects): void {
    if (input.kind !== 'message') return;
    const { flag, value, percent, by, reason } = input.envelope.data as FlagChange;
    const before = this.#settings.get(flag);
    const previous = before === undefined ? null : { value: before.value, percent: before.percent };
    out.audit({ kind: 'decision', body: { flag, value, percent, previous, by, reason } });
    if (value === null) {
      this.#settings.delete(flag);
      return out.put(FLAG_TABLE, flag, null);
    }
    const setting = { value, percent, by, reason, at: now };
    this.#settings.set(flag, setting);
    out.put(FLAG_TABLE, flag, setting);
  }

  query(): readonly (readonly [string, FlagSetting])[] {
    return [...this.#settings];
  }
}
