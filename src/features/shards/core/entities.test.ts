/** Words of several shards on one thing, in any order and as often as they come. */
import { describe, expect, it } from 'vitest';
import { fleet } from '../../../core/contracts/index.ts';
import { type Json, type Random, seededRandom } from '../../../core/kernel/index.ts';
import { Entities } from './entities.ts';
import type { Turn } from './turn.ts';

class Shard {
  readonly name: string;
  readonly entities: Entities;
  record: fleet.EntityRecord | null = null;
  readonly #turn: Turn;

  constructor(name: string) {
    this.name = name;
    this.entities = new Entities(name);
    const put = (_table: string, _key: string, value: Json): void => void (this.record = value as unknown as fleet.EntityRecord);
    this.#turn = { now: 0, out: { put } } as unknown as Turn;
  }

  say(changes: Readonly<Record<string, Json>> | undefined): readonly fleet.Delta[] {
    const said = { entity_type: 'service', entity_id: 'api', ...(changes === undefined ? {} : { changes }) };
    return this.entities.share(said, this.#turn) as readonly fleet.Delta[];
  }

  hear(delta: fleet.Delta): void {
    this.entities.apply([delta], delta.sender.split('/')[0]!, this.#turn);
  }

  values(field: string): readonly Json[] {
    return (this.record?.fields[field]?.said ?? []).map(({ value }) => value);
  }
}

const threeShards = (): [Shard, Shard, Shard] => [new Shard('a'), new Shard('b'), new Shard('c')];

describe('an update to a shared entity', () => {
  it('replaces the values that its author had seen, and coexists with concurrent ones', () => {
    const [a, b, c] = threeShards();
    const [degraded] = a.say({ status: 'degraded', p95: 850 });
    const [normal] = b.say({ status: 'normal' });
    for (const said of [normal!, degraded!]) c.hear(said);
    expect(c.values('status')).toEqual(['degraded', 'normal']); // a conflict
    const [settled] = c.say({ status: 'degraded' });
    for (const each of [a, b]) for (const said of [settled!, normal!, degraded!]) each.hear(said);
    for (const each of [a, b, c]) {
      expect(each.values('status')).toEqual(['degraded']);
      expect(each.values('p95')).toEqual([850]);
    }
  });

  it('converges on all shards despite reordered, duplicate or late delivery', () => {
    for (let seed = 0; seed < 100; seed++) {
      const random: Random = seededRandom(`words ${seed}`);
      const shards = threeShards();
      const all: fleet.Delta[] = [];
      for (let step = 0; step < 30; step++) {
        const shard = shards[random.below(3)]!;
        if (all.length === 0 || random.chance(0.3)) {
          const fields = ['x', 'y', 'z'].filter(() => random.chance(0.5));
          all.push(...shard.say(random.chance(0.1) ? undefined : Object.fromEntries(fields.map((name) => [name, step]))));
        } else if (all.length > 0) {
          shard.hear(all[random.below(all.length)]!);
        }
      }
      for (const shard of shards) for (const said of all.toSorted(() => random.below(3) - 1)) shard.hear(said);
      const views = shards.map((each) => ['x', 'y', 'z'].map((name) => each.values(name)));
      expect(views[1], `seed ${seed}`).toEqual(views[0]);
      expect(views[2], `seed ${seed}`).toEqual(views[0]);
    }
  });
});
