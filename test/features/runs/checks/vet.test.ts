import { expect, it } from 'vitest';
import type { work } from '../../../../src/features/runs/contracts/index.ts';
import { Checks } from '../../../../src/features/runs/checks/io/index.ts';
import {
  type ProbeDependencies,
  vetActivity,
} from '../../../../src/features/runs/goals/io/index.ts';
import { checkOutTree } from '../../../../src/features/runs/workspace/io/index.ts';
import { check, Repository } from './repository.ts';

const GOOD = 'exports.add = (a, b) => a + b;';
const BAD = 'exports.add = (a, b) => a - b;';
const JUDGE = ['/bin/echo', '{"closed":["a finding"],"refused":[]}'];

/**
 * The violations of a change on a base with this `add.js`, when the baseline says that `adds`
 * passes in a slow check.
 */
async function vet(code: string, edits: Record<string, string>, judge = JUDGE): Promise<string[]> {
  const repository = await Repository.make({
    'add.js': code,
    'add.test.js':
      "const { add } = require('./add.js');\nrequire('node:test')('adds', () => require('node:assert').equal(add(2, 3), 5));",
    'b.test.js': '',
  });
  const base = repository.git(['commit-tree', repository.tree(), '-m', 'base']);
  await repository.write(edits);
  const { places, top } = repository;
  const io = repository.io('vet');
  const checks = new Checks({
    places,
    checkout: (tree, into) => checkOutTree(top, tree, into, io),
  });
  const verdicts = [
    { check: 'node --test', status: 'green', durationMs: 60_000, tests: { adds: 'pass' } },
  ];
  const payload = {
    ...repository.baseline(repository.tree(), [check('node --test')]),
    task: { id: 't', judge },
    base,
    paths: Object.keys(edits),
    baseline: await io.blobs.put(JSON.stringify(verdicts)),
    unstable: [],
    serial: false,
  } as unknown as work.VetPayload;
  const result = await vetActivity({
    checks,
    places,
    failureText: () => '',
    services: () => ({}),
  } as unknown as ProbeDependencies)(payload, io);
  return result.violations.map(({ rule, detail }) => `${rule} ${detail}`);
}

it('leaves the tests of a change that no goal judges to the full checks', async () => {
  expect(await vet(GOOD, { 'add.js': BAD }, [])).toEqual([]);
});

it('rejects a change early when it breaks a test that imports it', async () => {
  expect(await vet(GOOD, { 'add.js': BAD })).toEqual(['affected-test-failed node --test: adds']);
});

it('does not blame a change for a test that was repaired after its base', async () => {
  expect(await vet(BAD, { 'add.js': `${BAD} // tidied` })).toEqual([]);
});

it('does not reject a change early by its affected tests if it also edits package.json', async () => {
  expect(await vet(GOOD, { 'add.js': BAD, 'package.json': '{}' })).toEqual([]);
});
