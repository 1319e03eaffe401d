import { expect, test } from 'vitest';
import { pullRequestText } from '../../../src/surfaces/cli/run/pull-request.ts';
import { reportPage } from '../../../src/surfaces/report/page.ts';
import { dataOf, rich } from '../report/runs.ts';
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
  expect(out).toMatch(/new tests pass; completion not verified\n +agent output +I added a placeholder/);
  expect(out).toMatch(/agent output +I could not fix it\.[^]* more lines: --json\n[^]*Shall I go on\?/);
  expect(out).toMatch(/agent output +All tests pass\./);
});

test('the JSON, the report and the pull request show them too, with the message as plain text', () => {
  const data = dataOf(run, new Map(), rich().evidence.ledger);
  const completion = 'new tests pass; completion not verified';
  expect(data.summary.tasks[0]).toMatchObject({
    verified: false,
    newTests: ['npm test: slugs'],
    completion,
    lastMessage: QUESTION,
  });
  const { body } = pullRequestText(data.summary);
  expect(body).toContain(completion);
  expect(body).toContain(`\n\`\`\`\`text\n${QUESTION}\n\`\`\`\`\n`);
  const page = reportPage(data);
  expect(page).toContain(completion);
  expect(page).toContain('&lt;b&gt;Which rules should it follow?');
});
