/**
 * Compiled policies against the Cedar project's integration tests, and against the Cedar engine on
 * random policies.
 */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  decide,
  makePolicySet,
  readEntityRef,
  readRecord,
  typedRecord,
} from '../../../src/core/governance/index.ts';
import { cedarEngine } from '../../../src/runtime/embedded/index.ts';
import { scaled, SEED } from '../../seeds.ts';
import { compareRandom, unwrap } from './equivalence.ts';

const directory = join(process.env.SKEIN_VECTORS ?? '', 'cedar');
const present = process.env.SKEIN_VECTORS !== undefined && existsSync(join(directory, 'tests'));
const read = (path: string): string => readFileSync(join(directory, path), 'utf8');

describe('compiled policies', () => {
  it.skipIf(!present)(
    'answer SKEIN_VECTORS/cedar (74 requests) with its decisions, reasons and errors',
    () => {
      const engine = cedarEngine();
      let asked = 0;
      for (const file of globSync('tests/**/*.json', { cwd: directory })) {
        const test = JSON.parse(read(file));
        const [parsed, schema] = [
          engine.parse(read(test.policies)),
          engine.schemaJson(read(test.schema)),
        ];
        if (!parsed.ok || !schema.ok) throw new Error(`${file} does not parse`);
        const entities = JSON.parse(read(test.entities));
        const made = makePolicySet({
          policies: parsed.policies,
          schema: schema.json,
          entities,
          packs: [],
          reviewers: [],
          contracts: [],
        });
        if (!made.ok) throw new Error(`${file}: ${JSON.stringify(made.problems)}`);
        const { index, types, entities: store } = made.set;
        for (const request of test.requests) {
          const action = unwrap(readEntityRef(request.action));
          const { cedar, reasons, errors } = decide(index, {
            principal: unwrap(readEntityRef(request.principal)),
            action,
            resource: unwrap(readEntityRef(request.resource)),
            context: typedRecord(
              unwrap(readRecord(request.context)),
              types.contexts.get(action.key) ?? null,
            ),
            entities: store,
          });
          expect(cedar, `${file}: ${request.description}`).toEqual(request.decision);
          expect(new Set(reasons), `${file}: ${request.description}`).toEqual(
            new Set(request.reason),
          );
          expect(
            new Set(errors.map(({ policy }) => policy)),
            `${file}: ${request.description}`,
          ).toEqual(new Set(request.errors));
          asked += 1;
        }
      }
      expect(asked).toBe(74);
    },
  );

  it(`answer random policies as the Cedar engine does, and deny where it skips what fails (SKEIN_CHAOS_SEED=${SEED})`, () => {
    const { asked, allowed, failed } = compareRandom(scaled(60, 4_500), Number(SEED) | 0);
    expect(asked > 100).toBe(true);
    expect(allowed > 10).toBe(true);
    expect(failed > 10).toBe(true);
  });
});
