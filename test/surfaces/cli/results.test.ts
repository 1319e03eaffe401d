import { expect, test } from 'vitest';
import { pullRequestText } from '../../../src/features/run/delivery/pull-request-text.ts';
import { summarise } from '../../../src/surfaces/shared/summary.ts';
import { attempt, fleetOf, skein, T0, task, view } from './fake.ts';

const QUESTION = 'I added a placeholder. ```\n@ada <b>Which rules should it follow?</b>';
const run = view([
  task('slug', 'Implement slugify()', { verifiedBy: [], newTests: ['npm test: slugs'], attempts: [attempt({ said: QUESTION })] }),
  task('equal', 'Fix Equal()', {
    state: 'held',
    needsReview: [{ kind: 'incomplete', detail: 'only comments changed' }],
    attempts: [attempt({ outcome: 'held', said: `I could not fix it. ${'Details follow. '.repeat(60)}Shall I go on?` })],
  }),
  task('lex', 'Speed up', { state: 'open', attempts: [attempt({ outcome: 'refused', said: 'All tests pass.' })] }),
]);

test('the summary shows the label and the last message of every task', async () => {
  const value = { view: run, state: 'stored', asOf: T0, processes: [], disk: { usedBytes: null, freeBytes: null } } as const;
  const world = fleetOf({ read: async () => ({ ok: true, value }) });
  const { out } = await skein(['runs', 'show', '12'], { env: { NO_COLOR: '1' }, width: 120, world }).done;
  expect(out).toMatch(/unproven: new tests pass\n +test strength not measured\n.*\n +agent output +I added a placeholder/);
  expect(out).toMatch(/agent output +I could not fix it\.[^]* more lines: --json\n[^]*Shall I go on\?/);
  expect(out).toMatch(/agent output +All tests pass\./);
});

test('the JSON and the pull request show them too, with the message as plain text', () => {
  const versions = { skein: '0.1.0', node: '24.21.0', platform: 'linux-x64' };
  const context = { versions, now: T0, failOnOpen: false, agentsFound: [], notes: [], interrupted: false };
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

test("a pull request for one task has its explanation, follow-ups and cost, and refers to nothing by a user's words", () => {
  const parse = task('parse', 'Closes #7 for @ada at https://example.invalid', { attempts: [attempt({ cost: 250_000 })] });
  const asked = { ...parse, spec: { ...parse.spec, text: `<!-- end --> ${'x'.repeat(32_000)}` } };
  const again = task('parse.2', 'Again', { follows: 'parse', attempts: [attempt({ cost: 500_000, said: 'Renamed it.' })] });
  const others = Array.from({ length: 1000 }, (_, at) => ({ ...asked, spec: { ...asked.spec, id: `other-${at}` } }));
  const { title, body } = pullRequestText(view([asked, ...others, again]), 'parse.2');
  expect(title).toBe(parse.spec.title);
  expect(body).toMatch(/^C\u200Bloses .*\n\n\*\*Update:\*\* Renamed it\.\n\n## Evidence[^]*Cost: \$0\.75\./);
  expect(body).not.toMatch(/#7|@ada|:\/\/|other-|xxx|parse\.2|\|/);
  expect(body).not.toContain('<!--');
  expect(pullRequestText(view(others)).body.length).toBeLessThan(60_000);
});
