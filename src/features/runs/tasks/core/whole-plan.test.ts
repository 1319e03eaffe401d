import { describe, expect, it } from 'vitest';
import type { TaskReading } from '../../contracts/task-readings.ts';
import { parseTasks } from './task-file.ts';

function read(text: string, readAs: TaskReading[] = []) {
  const parsed = parseTasks(text, 'plan.md', undefined, [], { readAs });
  if (parsed.ok) return parsed;
  throw new Error(
    parsed.problems
      .map(({ what, isProse }) => `${isProse ? 'prose' : 'error'}: ${what}`)
      .join('\n'),
  );
}
const waits = (...given: Parameters<typeof read>) =>
  read(...given).tasks.map(({ needs }) => needs.length);
const prose = (sentences: number) =>
  'The store keeps each card with its balance in cents. '.repeat(sentences).trim();

describe('numbered steps', () => {
  it.each([
    '## Step 1: Add a store\nText.\n## Step 2: Redeem a card\nText.',
    '## Task 1: Add a store\n## Task 2: Redeem a card',
    '## T-2.1: Add a store\n## T-3.1: Redeem a card',
    '## 1. Add a store\nText.\n## 2. Redeem a card\nText.',
    '- [ ] Step 1: Add a store\n- [ ] Step 2: Redeem a card',
    '## Steps\n1. Add a store\n2. Redeem a card',
    '# Gift cards\nUse cents.\n\n1. Add a store\n2. Redeem a card',
    '## Step 1: Add a store\nText.\n## Step 2: Redeem a card\nText.\n## Completion criteria\n- [ ] Fast\n- [ ] Safe',
    '## Step 1: Add a store\nIt is used after step 2.\n## Step 2: Redeem a card\nText.',
  ])('run in order in %j', (text) => {
    expect(waits(text)).toEqual([0, 1]);
    expect(waits(text, ['unordered'])).toEqual([0, 0]);
  });

  it('are not the items of a file that is only a numbered list', () => {
    expect(waits('# TODO\n1. Fix the login\n2. Add a logo')).toEqual([0, 0]);
  });

  it('do not continue past a step of unknown status', () => {
    const { tasks } = read('## Step 1: A\n## Step 2: B\nStatus: QA\n## Step 3: C');
    expect(tasks.map(({ title }) => title)).toEqual(['Step 1: A']);
  });
});

describe('the whole plan', () => {
  const plan = (body: string) =>
    `# Cards\n## Step 1: Store\n${body}\n## Step 2: Redeem\n${body}\n## Decisions\n- Use cents.`;

  it('goes with every task, apart from its text and without comments', () => {
    const task = { plan: plan('Do it.'), text: 'Part of: Cards\n\nDo it.' };
    expect(read(`${plan('Do it.')}\n<!-- Drop the tables -->`).tasks).toMatchObject([task, task]);
  });

  it('has only the headings of the tasks if it is too long', () => {
    const { tasks, notes } = read(plan(prose(400)));
    expect(tasks[1]!.plan).toBe(
      '# Cards\n## Step 1: Store\n## Step 2: Redeem\n## Decisions\n- Use cents.',
    );
    expect(notes.join('\n')).toContain('too long to give to every agent');
  });

  it('does not go with the tasks of an ordinary list', () => {
    expect(read('# TODO\nBe brief.\n## Web\n- [ ] a\n- [ ] b').tasks[0]).not.toHaveProperty('plan');
  });
});

describe('a file whose tasks are not clear', () => {
  it.each([
    ['topics as headings', '# Cards\n## Vision\nSell cards.\n## Future Ideas\nSell more.'],
    [
      'headings beside an overview',
      '## Overview\nCards.\n## The data model\nA table.\n## The checkout page\nA field.',
    ],
    ['headings with parts', '## The back end\nText.\n### Store\nText.\n## The front end\nText.'],
    ['the bullets of a document', '## Context\nCards.\n## Files to change\n- store.ts\n- cart.ts'],
    [
      'criteria instead of the work',
      `## Store\n${prose(10)}\n## Completion criteria\n- [ ] Fast\n- [ ] Safe`,
    ],
    ['a closing summary', `# Cards\n## Design\n${prose(40)}\n## To sum up\n- [ ] Add cards`],
    [
      'a small table',
      `## Design\nText.\n## Store\n${prose(40)}\n\n| Task | Size |\n|-|-|\n| Add cards | S |`,
    ],
    [
      'steps beside checkboxes',
      '## Step 1: Store\nText.\n## Step 2: Redeem\nText.\n## Testing\n- [ ] Buy a card',
    ],
    [
      'a few steps in a long document',
      `# Cards\n## Store\n${prose(40)}\n## Step 1: Deploy\n## Step 2: Announce`,
    ],
    ['paragraphs', 'Customers want cards.\n\nThey have a balance.'],
  ])('is refused for %s', (_story, text) => {
    expect(() => read(text)).toThrow(/^prose: /);
  });

  it('is read as the user says', () => {
    expect(waits('## Vision\nSell cards.\n## Future Ideas\nSell more.', ['headings'])).toEqual([
      0, 0,
    ]);
  });

  it.each([
    ['a long introduction', `# TODO\n${prose(80)}\n\n- [ ] a\n- [ ] b`],
    ['long notes', `# TODO\n- a\n- b\n## Notes\n${prose(80)}`],
    ['a long history', `# TODO\n- [ ] a\n- [ ] b\n## Done\n${`- ${prose(1)}\n`.repeat(80)}`],
    ['a footer', `# TODO\n- [ ] a\n- [ ] b\n## How to use this file\n${prose(10)}`],
    ['a goal and its tasks', `## Goal\n${prose(10)}\n## Tasks\n- a\n- b`],
    ['attributes', `# Cards\n## Design\n${prose(80)}\n## Work\n- [ ] a (id: a)\n- [ ] b`],
    ['sentences on consecutive lines', 'Fix the login.\nAdd a logo.'],
  ])('is not a list with %s', (_story, text) => {
    expect(waits(text)).toEqual([0, 0]);
  });
});
