/**
 * Seeded sequences of people's actions against the invariants in `checker.ts`. SKEIN_CHAOS_SEED
 * selects other sequences.
 */
import { afterEach, expect, test, vi } from 'vitest';
import { scaled, SEED, tiered } from '../../seeds.ts';
import { ACTIONS } from './people.ts';
import { World } from './world.ts';

const SEQUENCES = scaled(tiered(20, 150), 10_000);
const ACTIONS_PER_SEQUENCE = 60;
const STATUSES = [
  'working',
  'needs-input',
  'held',
  'not-done',
  'in-review',
  'paused',
  'failed',
  'declined',
  'ignored',
  'stopped',
];
const EVENTS = [
  'merge among the actions',
  'dequeue',
  'rebase',
  'enqueue without an update',
  'merge with a failure that does not block',
];

afterEach(() => void vi.useRealTimers());

/** `plant` may put a fault between Skein and the forge. */
async function runSequence(seed, plant = () => {}) {
  const world = new World(seed, (now) => vi.setSystemTime(now));
  plant(world.service);
  try {
    await world.runAtRandom(ACTIONS_PER_SEQUENCE);
    await world.runToTheEnd();
  } catch (error) {
    throw new Error(
      `${error.message}\nseed ${seed}, ${JSON.stringify(world.settings)}\n${world.trace.join('\n')}`,
      {
        cause: error,
      },
    );
  }
  return world;
}

test('under random user actions, the invariants hold and every active ticket eventually merges', async ({
  annotate,
}) => {
  await annotate('runs thousands of turns');
  const seen = new Set();
  let merges = 0;
  for (let n = 0; n < SEQUENCES; n++) {
    const world = await runSequence(`${SEED}/${n}`);
    for (const name of world.seen) seen.add(name);
    merges += world.forge.pulls.filter(({ state }) => state === 'merged').length;
  }
  const outcomes = [...STATUSES.map((state) => `status ${state}`), ...EVENTS];
  // A few sequences miss the rare outcomes.
  const expected = [...Object.keys(ACTIONS), ...tiered([], outcomes)];
  expect(expected.filter((name) => !seen.has(name))).toEqual([]);
  expect(merges).toBeGreaterThan(SEQUENCES);
});

/** Changes what a method of the service resolves with. */
const distort = (part, method, change) => (service) => {
  const original = service[part][method];
  service[part][method] = async (...args) => {
    const result = await original(...args);
    return { ...result, ...change(result, ...args) };
  };
};
const ciAs = (from, to) =>
  distort('forge', 'read', ({ checks }) => ({
    checks: checks.map((one) => (one.state === from ? { ...one, state: to } : one)),
  }));
const comments = (change) =>
  distort('forge', 'read', (pull) => ({ comments: pull.comments.flatMap(change) }));

test.for([
  ['lacks the head of its base', distort('coder', 'branchFacts', () => ({ isBehind: false }))],
  [
    'approval of its diff',
    distort('coder', 'branchFacts', (_facts, { approved }) => ({ stillApproved: approved })),
  ],
  ['CI is pending', ciAs('pending', 'passed')],
  [
    'a failure that the base has',
    distort('forge', 'read', ({ checks }) => ({
      checks: checks.map((check) => ({ ...check, onBase: undefined })),
    })),
  ],
  [
    'a required check has not reported',
    distort(
      'forge',
      'read',
      ({ missingChecks }) =>
        missingChecks && { missingChecks: [], checks: [{ name: 'test', state: 'passed' }] },
    ),
  ],
  ['would drop a merge commit', distort('forge', 'read', () => ({ mergesByRebase: false }))],
  ['over a request for changes', comments((one) => ({ ...one, isFromWriter: false }))],
  [
    'no named person made the ticket active',
    distort('tracker', 'read', () => ({ reopenedBy: undefined })),
  ],
  ['which is of the kind chat', (service) => (service.comments = 'all')],
  ['the agent never got', comments((one) => (one.thread === undefined ? one : []))],
  ['has 0 answers', comments((one) => (one.text === '/skein status' ? [] : one))],
  ['never merges', distort('forge', 'read', () => ({ isDraft: true }))],
])('the checker finds the planted fault "%s"', async ([violation, plant]) => {
  const search = async () => {
    for (let n = 0; n < 200; n++) await runSequence(`planted/${n}`, plant);
  };
  await expect(search().catch(({ cause }) => cause.message)).resolves.toContain(violation);
});
