import { describe, expect, test } from 'vitest';
import { pullRequestText } from '../../../src/features/runs/delivery/pull-request-text.ts';
import { eventsBetween } from '../../../src/surfaces/cli/run/events.ts';
import { taskStory } from '../../../src/surfaces/cli/run/task-story.ts';
import { summarise, taskDocument } from '../../../src/surfaces/shared/summary.ts';
import { attempt, fleetOf, skein, T0, task, view } from './fake.ts';

const QUESTION = 'I added a placeholder. ```\n@ada <b>Which rules should it follow?</b>';
const run = view([
  task('slug', 'Implement slugify()', {
    verifiedBy: [],
    newTests: ['npm test: slugs'],
    attempts: [attempt({ said: QUESTION })],
  }),
  task('equal', 'Fix Equal()', {
    state: 'held',
    needsReview: [{ kind: 'incomplete', detail: 'only comments changed' }],
    attempts: [
      attempt({
        outcome: 'held',
        said: `I could not fix it. ${'Details follow. '.repeat(60)}Shall I go on?`,
      }),
    ],
  }),
  task('lex', 'Speed up', {
    state: 'open',
    attempts: [attempt({ outcome: 'refused', said: 'All tests pass.' })],
  }),
]);

test('the summary shows the label and the last message of every task', async () => {
  const value = {
    view: run,
    state: 'stored',
    asOf: T0,
    processes: [],
    disk: { usedBytes: null, freeBytes: null },
  } as const;
  const world = fleetOf({ read: async () => ({ ok: true, value }) });
  const { out } = await skein(['runs', 'show', '12'], { env: { NO_COLOR: '1' }, width: 120, world })
    .done;
  expect(out).toMatch(
    /unproven: new tests pass\n +test strength not measured\n.*\n +agent output +I added a placeholder/,
  );
  expect(out).toMatch(
    /agent output +I could not fix it\.[^]* more lines: --json\n[^]*Shall I go on\?/,
  );
  expect(out).toMatch(/agent output +All tests pass\./);
});

test("the JSON summary and the pull request show a task's evidence label and the agent's last message, as plain text", () => {
  const versions = { skein: '0.1.0', node: '24.21.0', platform: 'linux-x64' };
  const context = {
    versions,
    now: T0,
    failOnOpen: false,
    agentsFound: [],
    notes: [],
    interrupted: false,
  };
  const completion = 'new tests pass; completion not verified';
  expect(summarise(run, context).tasks[0]).toMatchObject({
    verified: false,
    newTests: ['npm test: slugs'],
    completion,
    lastMessage: QUESTION,
  });
  const { body } = pullRequestText(run);
  expect(body).toContain('**Unproven**: new tests pass');
  expect(body).toMatch(/^I added a placeholder.*\n@&#8203;ada &lt;b>Which rules/);
});

test('a pull request for one task has its explanation, follow-ups and cost, with mentions and links in user text escaped', () => {
  const parse = task('parse', 'Closes #7 for @ada at https://example.invalid', {
    attempts: [attempt({ cost: 250_000 })],
  });
  const asked = { ...parse, spec: { ...parse.spec, text: `<!-- end --> ${'x'.repeat(32_000)}` } };
  const again = task('parse.2', 'Again', {
    follows: 'parse',
    attempts: [attempt({ cost: 500_000, said: 'Renamed it.' })],
  });
  const others = Array.from({ length: 1000 }, (_, at) => ({
    ...asked,
    spec: { ...asked.spec, id: `other-${at}` },
  }));
  const { title, body } = pullRequestText(view([asked, ...others, again]), 'parse.2');
  expect(title).toBe(parse.spec.title);
  expect(body).toMatch(
    /^C\u200Bloses .*\n\n\*\*Update:\*\* Renamed it\.\n\n## Evidence[^]*Cost: \$0\.75\./,
  );
  expect(body).not.toMatch(/#7|@ada|:\/\/|other-|xxx|parse\.2|\|/);
  expect(body).not.toContain('<!--');
  expect(pullRequestText(view(others)).body.length).toBeLessThan(60_000);
});

async function summaryOf(...tasks) {
  const value = {
    view: view(tasks),
    state: 'stored',
    asOf: T0,
    processes: [],
    disk: { usedBytes: null, freeBytes: null },
  };
  const world = fleetOf({ read: async () => ({ ok: true, value }) });
  return (await skein(['runs', 'show', '12'], { env: { NO_COLOR: '1' }, width: 120, world }).done)
    .out;
}

test('the summary names a check once', async () => {
  const violations = ['one', 'two'].map((name) => ({
    rule: 'test-failed',
    detail: `pytest -q a.py: ${name}`,
  }));
  const attempts = [attempt({ outcome: 'refused', violations }), attempt({ fence: 2 })];
  const out = await summaryOf(
    task('a', 'A', { verifiedBy: ['tox: x', 'make check: y, z', 'make check: w'], attempts }),
  );
  expect(out).toContain('verified by tox: x, make check: y, z, w;');
  expect(out).toMatch(/pytest -q a.py: one\n[a-z -]+ two\n/);
});

test('the summary omits only the measurements that nobody asked for', async () => {
  const notMeasured = [
    { what: 'lines', why: 'no report' },
    { what: 'mutants', why: 'they are tried with --evidence full' },
  ];
  expect(
    await summaryOf(task('a', 'A', { evidence: { label: 'unverified', notMeasured } })),
  ).toContain('line coverage not measured');
});

describe('a conflict', () => {
  const conflict = { files: ['index.js'], filesTotal: 3, with: ['lex'] };
  const lost = attempt({ fence: 1, outcome: 'conflict', conflict });
  const resolved = task('a', 'A', {
    attempts: [lost, attempt({ fence: 2, agent: 'pi', resolves: 1 })],
    combined: ['NEWS.md'],
  });
  const named = 'conflict with lex in index.js and 2 more';

  test('is named in the summary, with its resolution and the combined files', async () => {
    const out = await summaryOf(resolved);
    expect(out).toContain(`${named}; resolved by pi in attempt 2`);
    expect(out).toContain('keeping the lines of both: NEWS.md');
  });

  test('is not called resolved if the resolution was rejected', async () => {
    const attempts = [lost, attempt({ fence: 2, outcome: 'refused', resolves: 1 })];
    expect(await summaryOf(task('a', 'A', { state: 'open', attempts }))).toContain(`${named}\n`);
  });

  test('appears in the JSON, the events and the explanation', () => {
    expect(taskDocument('12', resolved)).toMatchObject({
      attempts: [{ conflict }, { resolves: 1 }],
      combined: ['NEWS.md'],
    });
    expect(eventsBetween(null, view([resolved]))).toContainEqual(
      expect.objectContaining({ type: 'attempt-ended', conflict }),
    );
    expect(JSON.stringify(taskStory('12', resolved, [{ at: T0 }]))).toMatch(
      /conflict with lex.*\(resolution\).*NEWS.md/,
    );
  });
});
