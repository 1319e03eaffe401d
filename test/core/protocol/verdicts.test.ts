import { Compile } from 'typebox/schema';
import { describe, expect, it } from 'vitest';
import { randomDocument, randomEdit, randomSchema } from './random-schema.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { Projector } from '../../../src/core/protocol/schemas/contract-projection.ts';
import { compareVersions } from '../../../src/core/protocol/evolution.ts';
import { bundle } from '../../../src/core/protocol/schemas/json-schema.ts';
import { Effort, type Part } from '../../../src/core/protocol/evolution/clauses.ts';
import { FEW, Samples } from '../../../src/core/protocol/evolution/samples.ts';
import { scaled } from '../../seeds.ts';

const PAIRS = scaled(30, 120);
const DOCUMENTS = 15;

const partsOf = (schema: object): Part[] => {
  const of = bundle(schema);
  return [{ schema: of.root, of }];
};

describe('compatibility verdicts on random schemas', () => {
  it('agree with the validation of random and boundary documents, read strictly or with projection', () => {
    const random = seededRandom('evolution/property');
    const counts = { yes: 0, no: 0, unsure: 0 };
    for (let i = 0; i < PAIRS; i++) {
      const before = randomSchema(random);
      const after = random.chance(0.7) ? randomEdit(random, before) : randomSchema(random);
      const { strict, live } = compareVersions({ schema: before }, { schema: after });
      for (const [from, to, plain, read] of [
        [before, after, strict.backward, live.backward],
        [after, before, strict.forward, live.forward],
      ] as const) {
        counts[plain.answer] += 1;
        const [writes, reads, projector] = [Compile(from), Compile(to), new Projector(bundle(to))];
        if (plain.answer === 'no') {
          expect(writes.Check(plain.counterExample)).toBe(true);
          expect(reads.Check(plain.counterExample)).toBe(false);
        }
        if (plain.answer !== 'yes' && read.answer !== 'yes') continue;
        const documents = Array.from({ length: DOCUMENTS }, () => randomDocument(random));
        documents.push(
          ...new Samples(new Effort(10_000), FEW).documents(partsOf(from), partsOf(to)),
        );
        for (const document of documents) {
          if (!writes.Check(document)) continue;
          const describeCase = (): string => JSON.stringify({ from, to, document });
          if (plain.answer === 'yes' && !reads.Check(document)) expect.fail(describeCase());
          if (
            read.answer === 'yes' &&
            !reads.Check(document) &&
            !reads.Check(projector.project(document).value)
          ) {
            expect.fail(describeCase());
          }
        }
      }
    }
    // All three answers are met, and "unsure" stays the exception, because it refuses what might be
    // well.
    expect(counts.yes).toBeGreaterThan(PAIRS / 2);
    expect(counts.no).toBeGreaterThan(PAIRS / 2);
    expect(counts.unsure).toBeLessThan(PAIRS / 5);
  });
});
