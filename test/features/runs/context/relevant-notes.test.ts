/** Which notes reach a task's prompt, judged on the explanations of a real recall. */
import { expect, it } from 'vitest';
import { isRelevant } from '../../../../src/features/runs/agents/context/relevant-notes.ts';
import { engram, searchIn } from '../../memory/recall-index.ts';

const NOTES = [
  'Add a down step to every database migration',
  'The payment sandbox rejects large amounts, so use small ones',
  "The search index is rebuilt nightly; don't add a write path",
  'Use the shared logger in src/log.ts',
  'Theme colours are variables in styles/theme.css',
  'Redis keys need the tenant prefix',
  '生产数据库很慢',
].map((text, i) => engram(i + 1, text));
const STORY =
  'Customers have asked for this twice, and it is a small thing that their admins would like to see before the summer.';

async function notesFor(title, body = '', similar?) {
  const text = `${title}\n\n${body}`;
  const { found } = await searchIn(NOTES)({ text }, {}, similar);
  return found
    .filter(({ why }) => isRelevant(why, title, text))
    .map(({ id }) => NOTES.findIndex((note) => note.id === id))
    .toSorted((a, b) => a - b);
}

it.each([
  ['Add a dark theme and use it at night', '', [4]],
  ["Adding a footer that doesn't move", 'src/footer.ts', []],
  ['Fix bug 12', 'The logger drops lines', [3]],
  ['Export invoices', STORY, []],
  ['Cache invoices in Redis', STORY, [5]],
  ['Export invoices', `${STORY} Each tenant has them in Redis.`, [5]],
  ['Fix add', '', [0, 2]],
  ['Rename `use` in the client', '', [1, 3]],
  ['优化数据库', '', [6]],
])('gives the task "%s" only the notes on its subject (%#)', async (title, body, expected) => {
  expect(await notesFor(title, body)).toEqual(expected);
});

it('gives a task the notes that are clearly similar to it, but not those that are weakly so', async () => {
  const near = async () => ({ ids: [NOTES[0].id, NOTES[2].id], scores: [5, 3] });
  expect(await notesFor('Add a column for nicknames', '', { near })).toEqual([0]);
});
