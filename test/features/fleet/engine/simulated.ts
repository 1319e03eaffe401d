/**
 * What simulated flows have in common: who asks them for something, and a host with what it has on
 * its disk.
 */
import { host as own } from '../../../../src/core/contracts/index.ts';
import { type Contract, defineContract, Type } from '../../../../src/core/protocol/index.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../../src/core/ports/index.ts';
import { SimHost, type SimHostOptions } from '../../../../src/runtime/simulation/index.ts';
import { changed as changedActor } from '../../../runtime/simulation/reference-fleet/planted.ts';

/** The flow actor with a planted bug. */
export const changed: typeof changedActor = (actor, parts) => ({
  ...changedActor(actor, parts),
  coldTables: actor.coldTables ?? [],
});

const Data = Type.Object(
  { item: Type.String(), n: Type.Integer(), by: Type.String() },
  { additionalProperties: false },
);
export type Data = { readonly item: string; readonly n: number; readonly by: string };
export const of = (type: string): Contract<Data> =>
  defineContract(type, Data, { orderingKey: 'item' });

export interface TillPlan {
  readonly count: number;
  /** So many ordering keys. */
  readonly items: number;
  readonly asked: Contract<Data>;
  readonly to: string;
  /** On average. */
  readonly everyMs: number;
}

/** Says one after the other, and knows how far it is. */
export class Till implements Actor {
  readonly name = 'till';
  readonly recordVersion = 1;
  readonly contracts = [];
  readonly #plan: TillPlan;
  #next = 0;

  constructor(plan: TillPlan) {
    this.#plan = plan;
  }

  load(records: Iterable<StoredRecord>, now: number, out: Effects): void {
    for (const { value } of records) this.#next = value as number;
    out.timer('say', now);
  }
  handle(_input: ActorInput, { now, random }: Context, out: Effects): void {
    const { count, items, to, asked, everyMs } = this.#plan;
    if (this.#next === count) return;
    const data = { item: `i${this.#next % items}`, n: this.#next, by: '' };
    out.send({ contract: asked, data, audience: to, subject: '' });
    out.put('next', 'n', (this.#next += 1));
    out.timer('say', now + random.below(everyMs * 2));
  }
  query(): null {
    return null;
  }
}

/** A host and what it has on its disk. */
export class Place {
  readonly host: SimHost;
  /** Of each table by key, the last that is durable. */
  readonly #tables = new Map<string, Map<string, string>>();

  constructor(options: Omit<SimHostOptions, 'realm' | 'onCommitted'>) {
    this.host = new SimHost({
      ...options,
      realm: 'test',
      onCommitted: (writes, loaded) => {
        if (loaded) this.#tables.clear();
        for (const { actor, table, key, value } of writes) {
          if (value === null) this.#of(actor, table).delete(key);
          else this.#of(actor, table).set(key, value);
        }
      },
    });
    this.host.start();
  }

  #of(actor: string, table: string): Map<string, string> {
    const name = `${actor}/${table}`;
    const found = this.#tables.get(name) ?? new Map<string, string>();
    this.#tables.set(name, found);
    return found;
  }

  count(actor: string, table: string): number {
    return this.#of(actor, table).size;
  }

  /** A table that a load does not list. */
  cold(actor: string, name: string): unknown[] {
    const found = this.host.store
      .records()
      .filter((one) => one.actor === actor && one.table === name);
    return found
      .toSorted((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ value }) => JSON.parse(value) as unknown);
  }

  table(actor: string, name: string): unknown[] {
    const found = [...this.#of(actor, name)].toSorted(([one], [other]) => (one < other ? -1 : 1));
    return found.map(([, value]) => JSON.parse(value) as unknown);
  }

  letters(): readonly { readonly agent: string; readonly data: Data }[] {
    return (this.cold('host', own.DEAD_TABLE) as own.DeadLetter[]).map(({ bytes, audience }) => {
      return {
        agent: audience.slice(audience.lastIndexOf('/') + 1),
        data: (JSON.parse(bytes!) as { data: Data }).data,
      };
    });
  }
}
