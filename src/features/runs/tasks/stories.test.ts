import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { readCsv } from './task-csv.ts';
import type { ReadOptions } from './core/draft.ts';
import { parseTasks } from './core/task-file.ts';

function read(text: string, options: ReadOptions = {}, name = 'tasks.md') {
  const parsed = parseTasks(text, name, readCsv, [], options);
  if (!parsed.ok) {
    throw new Error(parsed.problems.map((p) => `${p.line}: ${p.what}; ${p.todo}`).join('\n'));
  }
  const { tasks, notes } = parsed;
  const needs = Object.fromEntries(tasks.map((task) => [task.id, task.needs]));
  return { tasks, titles: tasks.map(({ title }) => title), needs, notes: notes.join('\n') };
}

describe('the status of a user story in a task file', () => {
  const story = (
    status: string,
    title = '# Story 2.1: Export',
    steps = '- [x] Route\n- [ ] Try it',
  ) =>
    `${title}\n\n${status}\n\n## Acceptance Criteria\n\n1. A file is offered.\n\n## Tasks\n\n${steps}\n`;

  it.each([
    '## Status\n\nDone',
    '## Status: Done',
    '## 📊 Status\n**Done** ✅',
    '### **Status:**\n\n✅ COMPLETE - all tests pass',
    'Status\n------\n\n`done`',
    '**Status**: ✅ Done (merged)',
    '> **Epic:** 2 | **Status:** Completed on 2025-03-04 | **Points:** 3',
    '| Field | Value |\n|---|---|\n| **Status** | Done |',
    '| Epic | Status | Points |\n|---|---|---|\n| 2 | Done | 3 |',
    '## Status\n- [x] Draft\n- [x] Done\n- [ ] Blocked',
    '## Status\n~~In progress~~ Done',
    'Status: ✔️',
  ])('excludes the story if it is %j', (status) => {
    for (const title of ['# Story 2.1: Export', '# Export', '---\ntitle: Export\n---']) {
      for (const steps of [undefined, '- Route\n- Try it']) {
        expect(read(story(status, title, steps)).titles).toEqual([]);
      }
    }
  });

  it('is read from front matter too', () => {
    expect(read(story('', '---\nstatus: done\n---\n# Story 2.1: Export')).titles).toEqual([]);
  });

  it.each([
    '## Status\nApproved',
    'Status: ready-for-dev',
    '## Status\n\n## Notes\nDone',
    '```\nStatus: Done\n```',
  ])('lets the story run if it is %j', (status) => {
    expect(read(story(status))).toMatchObject({
      titles: ['Story 2.1: Export'],
      notes: expect.not.stringContaining('status'),
    });
  });

  it('is reported if it is unknown or postpones the story, unless the `statuses` option maps it', () => {
    expect(read(story('## Status\nNot done'))).toMatchObject({
      titles: [],
      notes: expect.stringContaining('unknown status `Not done`'),
    });
    expect(read(story('## Status\nDraft'))).toMatchObject({
      titles: [],
      notes: expect.stringContaining('status `Draft`'),
    });
    expect(read(story('## Status\nDraft'), { statuses: { draft: 'open' } }).titles).toHaveLength(1);
  });

  it('holds up the tasks that need it while it is in review, even with all steps ticked', () => {
    expect(
      read('## Task 1: A\nStatus: In review\n- [x] a\n## Task 2: B (needs: 1)\n- [ ] b').titles,
    ).toEqual([]);
  });

  it('applies to all tasks of a plan, unless it may describe only the writing', () => {
    const plan = (status: string) => `# Plan\n**Status:** ${status}\n\n- [ ] a\n- [ ] b`;
    expect(read(plan('Complete'))).toMatchObject({
      titles: [],
      notes: expect.stringContaining("--read-status 'Complete=open'"),
    });
    expect(read(plan('Complete'), { statuses: { Complete: 'open' } }).titles).toEqual(['a', 'b']);
    expect(read(plan('Draft')).titles).toEqual(['a', 'b']);
    expect(read(plan('Agreed')).titles).toEqual(['a', 'b']);
  });

  it('of one section does not apply to the others', () => {
    expect(read('# Plan\n## Phase 1\nStatus: Done\n- [x] a\n## Phase 2\n- [ ] b').titles).toEqual([
      'b',
    ]);
  });
});

describe('a requirements document', () => {
  const prd = `# Shop
## Goals and Background Context
Sell things.
## Requirements
### FR-1: Carts
They persist.
## Epic 1: Cart
### Story 1.1 Add an item
**Status:** Done
### Story 1.2 Remove an item
As a buyer I remove it.
#### Acceptance Criteria
1. It is gone.
## Epic 2: Payment
### Cards
#### Story 2.1: Pay
Dependencies: Story 1.2
## Next Steps
Ask the architect.
`;

  it.each([
    [prd, []],
    [prd, ['headings']],
    [`${prd}## Checklist results\n- [ ] Signed\n`, []],
  ] as const)('has its stories as tasks, case %#', (text, readAs) => {
    const { tasks, titles } = read(text, { readAs });
    expect(titles).toEqual(['Story 1.2 Remove an item', 'Story 2.1: Pay']);
    expect(tasks[0]!.text).toContain('It is gone.');
    expect(tasks[1]!.needs).toEqual([tasks[0]!.id]);
  });

  it('causes a warning if its story headings are indented under a list item', () => {
    expect(read(`1. ${prd.replaceAll('\n', '\n   ')}`).notes).toContain(
      'task headings are indented below this item',
    );
  });
});

describe('the acceptance criteria in a plan', () => {
  it('are not tasks beside task headings, however they are nested or labelled', () => {
    const { titles, needs } = read(`## Phase 6A
#### Task 6A.1: Measure (id: measure)
- [ ] Write it
#### Task 6A.2: Tune (id: tune, needs: 6A.1)
- [ ] Do it
### Deliverables
- [ ] Release announced
## Success Criteria
### Speed
- [ ] Reads take 1 ms
## Wrap-up
**Quality gates:**
- [ ] No warnings
## Later
- [ ] Rename it
`);
    expect(titles).toEqual(['Task 6A.1: Measure', 'Task 6A.2: Tune', 'Rename it']);
    expect(needs.tune).toEqual(['measure']);
  });

  it('are not tasks in a checklist, unless the user says so', () => {
    const text =
      '## Search criteria\n- [ ] Add a filter\n## Build\n- [ ] Index it\n## Success criteria\n### Speed\n- [ ] Fast\n';
    expect(read(text)).toMatchObject({
      titles: ['Add a filter', 'Index it'],
      notes: expect.stringContaining('line 7: criteria are not tasks'),
    });
    expect(read(text, { readAs: ['checkboxes'] }).titles).toHaveLength(3);
  });
});

it.each([
  ['# Shop\n', 'has no task'],
  [
    '<<<<<<< HEAD\n- [ ] a\n=======\n- [x] a\n>>>>>>> other\n',
    '1: the file has an unresolved merge conflict',
  ],
])('%j gives no task', (text, expected) => {
  expect(() => read(text)).toThrow(expected);
});

describe('user-defined column mappings for a task file', () => {
  const rows = [
    'Chave da item,Resumo,Descrição,Situação,Bloqueado por',
    'L-1,Somar,Com imposto,Em andamento,',
    'L-2,Pagar,,Em andamento,L-1',
    'L-3,Listar,,Concluído,',
  ];
  const columns = {
    'chave da item': 'id',
    Resumo: 'title',
    Descrição: 'text',
    Situação: 'status',
    'Bloqueado por': 'needs',
  };
  const statuses = { 'Em andamento': 'open', Concluído: 'done' };

  it.each([
    ['jira.csv', rows.join('\n')],
    ['jira.csv', rows.join('\n').replaceAll(',', ';').normalize('NFD')],
    ['standard input', rows.join('\n')],
    [
      'tasks.md',
      rows
        .toSpliced(1, 0, '-,-,-,-,-')
        .map((row) => `|${row.replaceAll(',', '|')}|`)
        .join('\n'),
    ],
  ])('are applied to %s, case %#', (name, text) => {
    const { tasks, needs, notes } = read(text, { columns, statuses }, name);
    expect(needs).toEqual({ 'L-1': [], 'L-2': ['L-1'] });
    expect(tasks[0]!.text).toBe('Com imposto');
    expect(notes).toBe('1 done, left out');
  });

  it.each([
    [{}, 'a.csv', "--column 'NAME=title'"],
    [
      { columns: { ...columns, Pai: 'parent' } },
      'a.csv',
      '--column names `Pai`, but the table has no such column',
    ],
    [{ columns: { Resumo: 'titel' } }, 'a.csv', '`titel` is not a field'],
    [{ columns, statuses: { Feito: 'pronto' } }, 'a.csv', '`pronto` is not a state'],
    [{ columns }, 'a.json', 'only to CSV'],
    [{ columns }, 'a.md', 'has no table'],
  ])('are rejected if incomplete or invalid: %j in %s', (options, name, expected) => {
    expect(() => read(rows.join('\n'), options, name)).toThrow(expected);
  });
});

describe('phases in JSON and YAML', () => {
  const plan = {
    name: { short: 'shop' },
    phases: [
      {
        name: 'Start',
        status: 'done',
        tasks: [
          { id: 1, title: 'Old' },
          { id: 2, title: 'Left over', passes: false },
        ],
      },
      {
        name: 'Cart',
        goal: 'Keep items.',
        tasks: [
          { id: 3, title: 'Add' },
          { id: 4, title: 'Remove', dependsOn: [3] },
        ],
      },
      { name: 'Pay', userStories: [{ id: 5, title: 'Card' }] },
    ],
  };

  it.each([
    ['prd.json', JSON.stringify(plan)],
    ['plan.yaml', stringify(plan)],
  ])('run in the order written, in %s', (name, text) => {
    const { needs, tasks } = read(text, {}, name);
    expect(needs).toEqual({ 2: [], 3: ['2'], 4: ['3', '2'], 5: ['3', '4'] });
    expect(tasks[1]!.text).toBe('Part of: Cart\n\nKeep items.');
    expect(read(text, { readAs: ['unordered'] }, name).needs).toEqual({
      2: [],
      3: [],
      4: ['3'],
      5: [],
    });
  });

  it.each([
    [{ phases: [{ name: 'a' }] }, 'a phase has no list of tasks'],
    [{ phases: [{ checks: 'make', tasks: ['a'] }] }, '`checks` of a phase applies to no task'],
    [{ title: 'Shop', epics: [{ stories: ['a'] }] }, 'if the entries of `epics` are the tasks'],
  ])('are rejected if malformed: %j', (value, expected) => {
    expect(() => read(JSON.stringify(value), {}, 'prd.json')).toThrow(expected);
  });
});

it('parsing with per-task errors yields the same tasks as strict parsing, and reports a problem where that fails', () => {
  const id = fc.constantFrom('a', 'b', 'A', 'c', 'x y', undefined);
  const entry = fc.record({
    id,
    title: fc.constantFrom('One', 'Two', ''),
    needs: id,
    parent: id,
    status: fc.constantFrom('open', 'done', 'on hold'),
  });
  fc.assert(
    fc.property(fc.array(entry, { minLength: 1, maxLength: 4 }), (entries) => {
      const parse = (isPerTask: boolean) =>
        parseTasks(JSON.stringify(entries), 't.json', readCsv, [], {
          isPerTask,
          hasStableIds: true,
        });
      const [run, service] = [parse(false), parse(true)];
      if (!service.ok) throw new Error(service.problems[0]!.what);
      const { tasks, unlisted } = service.listing!;
      const problems = [...unlisted, ...tasks.flatMap((task) => task.problems)];
      expect(new Set(tasks.map(({ spec }) => spec.id)).size).toBe(tasks.length);
      if (run.ok) {
        expect(tasks.map(({ spec }) => spec)).toEqual(run.tasks);
        expect(problems).toEqual([]);
      } else if (entries.every(({ status }) => status === 'open')) {
        expect(problems).not.toEqual([]);
      }
    }),
    { seed: 1, numRuns: 500 },
  );
});
