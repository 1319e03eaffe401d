/**
 * A setting that was removed or is misspelled is an error, because a run would otherwise ignore it.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { codingAgent } from '../../../src/entry/fleet.ts';
import { fleetOf, repository, request, shell } from './repositories.ts';

const AUTHOR = shell('author', 'date >> a.txt');
const REVIEWER = shell('reviewer', 'echo VERDICT: PASS');
const UNCHANGED = { agentsMax: null, attemptsMax: null, wallTimeMs: null, costMax: null };

async function prepare(overrides, files = {}) {
  const top = repository('removed-settings', { 'a.txt': 'a\n', ...files });
  const runs = await fleetOf(top);
  const task = { messages: ['Write a'], agents: [AUTHOR], checks: [], sandbox: false };
  return { runs, prepared: await runs.prepare(request(top, { ...task, ...overrides })) };
}

afterEach(() => void vi.unstubAllEnvs());

it('refuses SKEIN_REVIEWER_TESTS=false for a run with a reviewer', async () => {
  vi.stubEnv('SKEIN_REVIEWER_TESTS', 'false');
  const { prepared } = await prepare({ reviewer: REVIEWER });
  expect(prepared.problem).toMatchObject({
    kind: 'usage',
    what: expect.stringContaining('SKEIN_REVIEWER_TESTS was removed'),
  });
});

it('plans a run without a reviewer despite SKEIN_REVIEWER_TESTS', async () => {
  vi.stubEnv('SKEIN_REVIEWER_TESTS', 'false');
  expect((await prepare({})).prepared.ok).toBe(true);
});

it('refuses SKEIN_REVIEWER_TESTS=false when a run with a reviewer is resumed', async ({
  annotate,
}) => {
  await annotate('starts a run');
  const { runs, prepared } = await prepare({
    reviewer: REVIEWER,
    agents: [shell('author', 'sleep 60')],
    wallTimeMs: 1000,
  });
  const live = await runs.start(prepared.value);
  await live.value.ended;
  vi.stubEnv('SKEIN_REVIEWER_TESTS', 'false');
  expect((await runs.resume('1', UNCHANGED)).problem.what).toContain(
    'SKEIN_REVIEWER_TESTS was removed',
  );
});

it.each(['.gitattributes', 'docs/.gitattributes'])(
  'refuses the attribute conflict-style in %s',
  async (path) => {
    const { prepared } = await prepare(
      {},
      { [path]: '*.png binary\r\n*.md text conflict-style=merge\r\n' },
    );
    expect(prepared.problem.what).toContain(`conflict-style in ${path} was removed`);
  },
);

it('accepts conflict-style in a comment', async () => {
  const { prepared } = await prepare(
    {},
    { '.gitattributes': '# * conflict-style=merge\n*.png binary\n' },
  );
  expect(prepared.ok).toBe(true);
});

it.each([
  [{ sandboxRequired: true }, 'the option "sandboxRequired" was removed'],
  [{ costsMax: 1_000_000 }, 'unknown option "request.costsMax"; did you mean "costMax"?'],
  [{ costMax: '5' }, '"request.costMax" must be a number'],
])(
  'refuses the request %j, also as the overrides of a coding agent',
  async (overrides, message) => {
    await expect(prepare(overrides)).rejects.toThrow(message);
    expect(() =>
      codingAgent('coder', {
        repository: '.',
        agent: 'sh:true',
        maxCostUsd: 1,
        request: overrides,
      }),
    ).toThrow(message);
  },
);

it('refuses an unknown limit of a resumed run', async () => {
  const { runs } = await prepare({});
  await expect(runs.resume('1', { ...UNCHANGED, costsMax: 1 })).rejects.toThrow(
    'unknown option "limits.costsMax"',
  );
});
