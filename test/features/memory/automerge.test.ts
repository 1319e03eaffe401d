import * as Automerge from '@automerge/automerge';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { cheapCrypto, emptyScope, keysOf, pull, writerOf } from '../../fixtures/memory-replica.ts';

const NOW = 1_800_000_000_000;
const SEEDS = 12;

type Doc = { belief?: number; tags: Record<string, number> };

describe('compared with Automerge', () => {
  it('multi-value registers and add-wins sets agree after the same writes and merges', () => {
    let [conflicts, returned] = [0, 0];
    for (let seed = 0; seed < SEEDS; seed++) {
      const random = seededRandom(`automerge/${seed}`);
      const crypto = cheapCrypto();
      const start = Automerge.from<Doc>({ tags: {} }, { actor: 'aa' });
      const replicas = [0, 1, 2].map((n) => {
        const scope = emptyScope(crypto);
        return {
          scope,
          writer: writerOf(scope, keysOf(crypto, n), 0),
          doc: Automerge.clone(start, { actor: `b${n}` }),
        };
      });
      const [first] = replicas as [(typeof replicas)[number]];
      const created = first.writer.create([{ field: 'text', set: 'one record' }], NOW);
      if (!created.ok) throw new Error(created.message);
      first.writer.sign();
      const dot = first.scope.toGlobalDot(created.record);
      for (const each of replicas) pull(each.scope, first.scope, NOW);
      for (let step = 0; step < 30; step++) {
        const replica = replicas[random.below(3)]!;
        const { scope, writer } = replica;
        const record = scope.toLocalDot(dot)!;
        const tag = `t${random.below(3)}`;
        const what = random.below(4);
        if (what === 0) {
          writer.update(record, [{ field: 'belief', set: step }], NOW + step);
          replica.doc = Automerge.change(replica.doc, (doc) => void (doc.belief = step));
        } else if (what === 1) {
          writer.update(record, [{ field: 'tags', add: tag }], NOW + step);
          replica.doc = Automerge.change(replica.doc, (doc) => void (doc.tags[tag] = step));
        } else if (what === 2 && tag in replica.doc.tags) {
          writer.update(record, [{ field: 'tags', remove: tag }], NOW + step);
          replica.doc = Automerge.change(replica.doc, (doc) => void delete doc.tags[tag]);
          returned += 1;
        } else {
          const other = replicas[random.below(3)]!;
          pull(scope, other.scope, NOW + 100);
          if (other !== replica) replica.doc = Automerge.merge(replica.doc, other.doc);
        }
        writer.sign();
        const { fields } = scope.read(record)!;
        const theirs = Object.values(
          Automerge.getConflicts(replica.doc, 'belief') ?? { only: replica.doc.belief },
        );
        const values = fields.get('belief')?.values ?? [undefined];
        expect(new Set(values), `seed ${seed}, step ${step}`).toEqual(new Set(theirs));
        expect(fields.get('tags')?.value ?? [], `seed ${seed}, step ${step}`).toEqual(
          Object.keys(replica.doc.tags).toSorted(),
        );
        if (values.length > 1) conflicts += 1;
      }
    }
    expect(Math.min(conflicts, returned)).toBeGreaterThan(SEEDS);
  });
});
