import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { TaskReading } from '../../contracts/task-readings.ts';
import { jsonError } from './json-text.ts';
import { parseTasks } from './task-file.ts';

function read(text: string, readAs: TaskReading[] = [], name = 'tasks.md') {
  const parsed = parseTasks(text, name, undefined, [], { readAs });
  if (!parsed.ok) {
    throw new Error(parsed.problems.map((p) => `${p.line}: ${p.what}; ${p.todo}`).join('\n'));
  }
  return parsed;
}
const titles = (...given: Parameters<typeof read>) =>
  read(...given).tasks.map((task) => task.title);
const needs = (...given: Parameters<typeof read>) =>
  Object.fromEntries(read(...given).tasks.map((task) => [task.id, task.needs]));
const notes = (...given: Parameters<typeof read>) => read(...given).notes.join('\n');

describe('a checkbox that repeats a heading with tasks of its own', () => {
  const details =
    '## Details\n### Phase 1: Books\n- [ ] Store\n- [ ] Search\n### Phase 2: Loans\n- [ ] Lend\n';
  const parts = ['Store', 'Search', 'Lend'];

  it.each([
    'Phase 1: Books',
    '**Phase 1: Books** - Store books and find them.',
    '[Phase 1: Books](#phase-1-books)',
    'phase 1 — the catalogue',
    'Phase 1',
  ])('is left out with a note: %s', (title) => {
    const plan = `## Phases\n- [ ] ${title}\n${details}`;
    expect(titles(plan)).toEqual(parts);
    expect(titles(plan, ['checkboxes'])).toEqual(parts);
    expect(notes(plan)).toContain('repeats the heading in line 4');
  });

  it('is left out below the details, under a label, and in its own phase', () => {
    expect(titles(`${details}## Progress\n- Status:\n  - [ ] Phase 2: Loans`)).toEqual(parts);
    expect(titles(`${details}- [ ] Phase 2: Loans`)).toEqual(parts);
  });

  it('is left out if the parts are task headings, or are all done', () => {
    const plan =
      '- [ ] Phase 1\n- [ ] Phase 2\n## Phase 1\n- [x] Old\n## Phase 2\n### Task 1: Lend\n- [ ] Record it';
    expect(titles(plan)).toEqual(['Task 1: Lend']);
  });

  it('is left out for a heading that is no phase', () => {
    const sections = '## Backend\n- [ ] Store\n## Docs\n- [ ] Explain';
    expect(titles(`- [ ] Backend\n- [ ] Release\n${sections}`)).toEqual([
      'Release',
      'Store',
      'Explain',
    ]);
    expect(titles(`- [ ] Backend - the API\n- [ ] Docs: the manual\n${sections}`)).toEqual([
      'Store',
      'Explain',
    ]);
  });

  it('stays a task if its phase has no tasks, and runs after the earlier phases', () => {
    const plan = `- [ ] Phase 1: Books\n- [ ] Phase 3: Fines\n${details}### Phase 3: Fines\nSuccess criteria:\n- [ ] Paid`;
    expect(needs(plan)).toEqual({
      'phase-3-fines': ['lend'],
      store: [],
      search: [],
      lend: ['store', 'search'],
    });
  });

  it('is not confused with a task that only starts like a heading, or has its name in another phase', () => {
    expect(titles('- [ ] Docs: fix a typo\n- [ ] Release\n## Docs\n- [ ] Explain')).toHaveLength(3);
    expect(titles(`- [ ] Phase 1: migrate\n- [ ] Phase 1: seed\n${details}`)).toHaveLength(5);
    expect(titles('## Phase 1\n- [ ] Tests\n## Phase 2\n### Tests\n- [ ] Load')).toEqual([
      'Tests',
      'Load',
    ]);
  });

  it('is refused if it has attributes, unless it waits for other tasks', () => {
    expect(() => read(`- [ ] Phase 2: Loans (id: loans)\n${details}`)).toThrow(
      'repeats the heading',
    );
    expect(needs(`- [ ] Phase 2: Loans (id: loans, after: lend)\n${details}`).loans).toContain(
      'lend',
    );
  });
});

describe('a task heading such as "Task 1:" in a Markdown plan', () => {
  const plan = `# Coupons
## Architecture
Use no new package.
## Work
### Task 1: Parse (id: parse)
- [x] **Step 1: Write a test**

Assert that it is upper case.

- [ ] Step 2: Commit after step 2
### Task 2: Old
- [x] Step 1
### Task 3: Apply (id: apply)
#### Steps
- [ ] Subtract
## Review checklist
- [ ] It is fast`;

  it("becomes one task that includes its steps and the plan's introduction, and depends on the previous task", () => {
    const context = 'Part of: Coupons > Work\n\n## Architecture\n\nUse no new package.\n\n';
    expect(read(plan).tasks).toMatchObject([
      {
        needs: [],
        text: `${context}- [x] **Step 1: Write a test**\n\nAssert that it is upper case.\n\n- [ ] Step 2: Commit after step 2`,
      },
      { needs: ['parse'], text: `${context}#### Steps\n- [ ] Subtract` },
    ]);
    expect(notes(plan)).toMatch(
      /^lines 5, 11, 13: .*--read-as checkboxes\nline 17: checkboxes outside/,
    );
  });

  it('can be overridden by reading the plan as checkboxes or as unordered', () => {
    expect(titles(plan, ['checkboxes'])).toEqual([
      'Step 2: Commit after step 2',
      'Subtract',
      'It is fast',
    ]);
    expect(needs(plan, ['unordered'])).toEqual({ parse: [], apply: [] });
  });

  it.each([
    'Task A: x',
    'Task 1.2 x',
    '🔧 Step 3: x',
    'US-001: x',
    'Story 4: x',
    'Feature 2.1: x',
    '**Issue #7** x',
    'Task\u00a01: x',
  ])('is recognised in %j', (heading) =>
    expect(titles(`## ${heading}\n- [ ] a\n- [ ] b`)).toEqual([heading.replace('\u00a0', ' ')]),
  );

  it.each(['Tasks', 'Task list', 'UTF-8 support', 'Phase 1', 'Steps to take'])(
    'is not recognised in %j',
    (heading) => expect(titles(`## ${heading}\n- [ ] a\n- [ ] b`)).toEqual(['a', 'b']),
  );

  it.each([
    '## Task 1: a ✅',
    '## Task 1: a (done)',
    '## Task 1: a\n**Status:** Completed',
    '## [x] Task 1: a',
  ])('is read as a finished task in %j', (head) =>
    expect(titles(`${head}\n- [ ] x\n## Task 2: b\n- [ ] y`)).toEqual(['Task 2: b']),
  );

  it.each(['**Acceptance criteria:**', '### Acceptance Criteria'])(
    'needs no label if it is followed by %j',
    (label) =>
      expect(
        titles(`# Shop\n## Login\n${label}\n- [ ] Fast\n## Basket\n${label}\n- [ ] Responsive`),
      ).toEqual(['Login', 'Basket']),
  );

  it("can be referenced by its label in another task's dependencies", () => {
    const text =
      '## M1: a\n- Acceptance:\n  - [ ] x\n## M2: b\n- Depends on: M1\n- Acceptance:\n  - [ ] y';
    expect(needs(text)).toEqual({ 'm1-a': [], 'm2-b': ['m1-a'] });
  });

  it('is not duplicated by a table of contents, and checkboxes in other sections remain tasks', () => {
    expect(titles('- [ ] Task 1: a\n## Task 1: a\n- [ ] x\n## Other\n- [ ] b')).toEqual([
      'Task 1: a',
      'b',
    ]);
  });

  it('is not a task if its checkboxes have attributes: they become the tasks, with a note', () => {
    const text = '## Task 1: a\n- [ ] x (claims: src/**)\n- [ ] y';
    expect(titles(text)).toEqual(['x', 'y']);
    expect(titles(text, ['headings'])).toEqual(['Task 1: a']);
    expect(notes(text)).toContain('--read-as headings');
  });

  it('keeps a quoted Markdown file that has fences of its own', () => {
    const quoted =
      '```markdown\n# Guide\n```sh\nmake\n```\n## Task 9: no\nRun:\n```\nmake\n```\n# End\n```';
    const { tasks } = read(
      `### Task 1: a\n- [ ] Write\n\n${quoted}\n\n- [ ] Commit\n### Task 2: b\n- [ ] y`,
    );
    expect(tasks.length).toBe(2);
    expect(tasks[0]!.text.endsWith('- [ ] Commit')).toBe(true);
  });
});

describe('a Markdown file with a title in its front matter', () => {
  const file = (fields: string, body = '- [ ] a\n- [ ] b') =>
    `---\ntitle: Login\n${fields}---\n\n${body}`;

  it('becomes one task with the fields of the front matter', () => {
    const text = file(
      'id: T-1\nstatus: To Do\nassignee: @me\nclaims: [src/**]\nreferences: [docs/a.md]\n',
    );
    const expected = {
      id: 'T-1',
      title: 'Login',
      claims: ['src/**'],
      text: '- [ ] a\n- [ ] b\n\n## References\n\n- docs/a.md',
    };
    expect(read(text).tasks).toMatchObject([expected]);
    expect(notes(text)).toContain('--read-as checkboxes');
    expect(titles(text, ['checkboxes'])).toEqual(['a', 'b']);
  });

  it.each([file('status: Done\n'), file('', '- [x] a')])(
    'is read as a finished task in %j',
    (text) => expect(titles(text)).toEqual([]),
  );

  it.each(['## Phase 1\n- [ ] a\n- [ ] b', '- [ ] a (claims: x)\n- [ ] b'])(
    'yields one task per checkbox if its body has phases or task attributes: %j',
    (body) => expect(titles(file('', body))).toEqual(['a', 'b']),
  );

  it('has its errors named by line', () =>
    expect(() => read(file('id: a\nowner: b: c\n'))).toThrow(/^4: not valid YAML/));
});

describe('phase headings in a Markdown plan', () => {
  it.each([
    '## Phase 1: x\n- [ ] a\n- [ ] b\n## Phase 2: y\n- [x] done\n## Phase 3\n### Part\n- [ ] c',
    '## 🚀 Milestone 10\n- c\n## Milestone 9\n- a\n- b',
    '**Phase I: x**\n- [ ] a\n- [ ] b\n\nPhase II:\n- [ ] c',
    '- Phase A\n  - [ ] a\n  - [ ] b\n- Phase B\n  - [ ] c',
    '## Phase 1\n### Week 1\n- [ ] a\n- [ ] b\n### Week 2\n- [ ] c',
    '## Phase 2a\n- [ ] a\n- [ ] b\n## Phase 2b\n- [ ] c',
    '## 第一阶段\n- [ ] a\n- [ ] b\n## 第二阶段\n- [ ] c',
    '## Phase 1\n| Task | Status |\n|-|-|\n| a | |\n| b | |\n## Phase 2\n| Task | Status |\n|-|-|\n| c | |',
  ])('set the order of the tasks in %j', (text) => {
    expect(needs(text)).toEqual({ a: [], b: [], c: ['a', 'b'] });
    expect(notes(text)).toContain('2 phases run one after another');
    expect(needs(text, ['unordered'])).toEqual({ a: [], b: [], c: [] });
  });

  it('are not found in ordinary words', () => {
    expect(
      needs('## Stage a release\n- [ ] a\n## Phase 2\n- [ ] Phase 3 cleanup\n- [ ] c'),
    ).toEqual({
      a: [],
      'phase-3-cleanup': [],
      c: [],
    });
  });

  it('make later phases depend on sub-tasks instead of their parent, and tasks outside any phase are reported', () => {
    const text =
      '## Phase 1\n- [ ] p\n  - [ ] a (claims: a)\n## Phase 2\n- [ ] b\n## Ideas\n- [ ] c';
    expect(needs(text)).toEqual({ a: [], b: ['a'], c: [] });
    expect(notes(text)).toContain('line 7: in no phase');
    expect(needs(text, ['ordered'])).toEqual({ a: [], b: ['a'], c: ['b'] });
  });

  it('are rejected with a remedy if one has too many tasks to depend on', () => {
    expect(() => read(`## Phase 1\n${'- [ ] a\n'.repeat(257)}## Phase 2\n- [ ] b`)).toThrow(
      /^2: a phase has 257 .*--read-as unordered/,
    );
  });
});

it.each([
  ['Delete the fixtures, except', 'those of billing.'],
  ['Delete the fixtures of the', 'Billing module.'],
  ['Delete the fixtures.', 'Keep those of billing.'],
  ['删除所有旧的测试数据，但是', '保留计费的数据。'],
])('reads the wrapped lines %j and %j as one task', (first, second) => {
  const { title, text } = read(`# Clean-up\nBe brief.\n\n- [ ] ${first}\n  ${second}\n\n  More.`)
    .tasks[0]!;
  expect(`${title} ${text}`.replace(/\s+/g, ' ')).toBe(
    `${first} ${second} Part of: Clean-up Be brief. More.`,
  );
});

it('a file with both lines and a list is refused until the user chooses one', () => {
  const text =
    'Fix the login\nSplit the code into:\n- data\n- models\nAdd a logo\nSpeed up the search';
  expect(() => read(text)).toThrow('either the list items or the other lines');
  expect(titles(text, ['lines'])).toEqual([
    'Fix the login',
    'Split the code into:',
    'Add a logo',
    'Speed up the search',
  ]);
  expect(read(text, ['lines']).tasks[1]!.text).toBe('- data\n- models');
  expect(titles(text, ['bullets'])).toEqual(['data', 'models']);
});

it.each<[TaskReading[], string, string]>([
  [['bullets', 'lines'], 'a.md', 'names both bullets and lines'],
  [['headings'], 'a.md', 'has no headings'],
  [['lines'], 'a.yaml', 'applies only to Markdown'],
])('rejects the conflicting or inapplicable --read-as value %j for %s', (readAs, name, expected) =>
  expect(() => read('- a', readAs, name)).toThrow(expected),
);

describe('task ids', () => {
  it('may be shared with finished tasks, in which case a dependency refers to the unfinished task', () => {
    expect(
      needs('- [x] a (id: one)\n- [x] b (id: one)\n- [ ] c (id: one)\n- [ ] d (needs: one)'),
    ).toEqual({
      one: [],
      d: ['one'],
    });
  });

  it('are numbered by position if all sub-tasks in a Task Master file have the same id', () => {
    const subtasks = ['a', 'b'].map((title) => ({ id: 4, title }));
    expect(
      needs(JSON.stringify({ tasks: [{ id: 4, title: 'p', subtasks }] }), [], 'tasks.json'),
    ).toEqual({
      '4.1': [],
      '4.2': [],
    });
  });
});

it('user stories in Ralph format become tasks in priority order, with their acceptance criteria', () => {
  const story = (id: string, priority: number, passes = false) => ({
    id,
    title: id,
    acceptanceCriteria: ['fast'],
    priority,
    passes,
  });
  const prd = JSON.stringify({
    project: 'Shop',
    description: 'Coupons',
    userStories: [story('c', 10), story('a', 1, true), story('b', 2)],
  });
  expect(read(prd, [], 'prd.json').tasks).toMatchObject([
    { id: 'b', needs: [], text: 'Part of: Shop: Coupons\n\n- fast' },
    { id: 'c', needs: ['b'] },
  ]);
});

describe('the error for an invalid task file', () => {
  const nested = (line: string) =>
    Array.from({ length: 150 }, (_, i) => `${'  '.repeat(i)}${line}`).join('\n');
  it.each([
    ['a.json', '[\n"a",\n"b",\n]', '3: not valid JSON: a comma before `]`'],
    ['a.json', '[\n"a"\n"b"]', '3: not valid JSON: `"` where a comma or `]` is expected'],
    ['a.json', '[\n\u00a0"a"]', '2: not valid JSON: a no-break space'],
    ['a.json', '[\n"a,\n"b"]', '2: not valid JSON: a string is not closed'],
    [
      'a.json',
      '[\n{"title": "a"',
      '2: not valid JSON: the text ends too early; complete it, and close it with `}]`',
    ],
    ['a.json', '{"tasks": ["a"],\n"checks": []}', '2: unknown key `checks`'],
    [
      'a.json',
      '[{"title": "p", "subtasks": [\n{"title": "a"},\n{"title": "b", "claim": "x"}]}]',
      '3: unknown key `claim`',
    ],
    ['a.json', `\n${'['.repeat(5000)}`, '2: JSON is nested too deeply'],
    ['a.yaml', '- title: p\n  subtasks:\n    - title: a\n    - claim: x', '4: unknown key `claim`'],
    ['a.yaml', '- title: a\n\tid: a', '2: not valid YAML: the line is indented with a tab'],
    ['a.yaml', '- a\n- title:\u00a0b\n  id: b', '2: not valid YAML: a no-break space'],
    ['a.yaml', '- a\r- title: b: c\r', '2: not valid YAML: a value contains a colon'],
    ['a.yaml', 'Here it is:\n```yaml\n- a\n```\nEnjoy', '2: not valid YAML: a Markdown code fence'],
    ['a.yaml', '- a\n- title: "b\n- c\n- d', '2: not valid YAML: a quote is never closed'],
    ['a.yaml', '- a\n- *b', '2: not readable as YAML'],
    ['a.yaml', nested('a:'), '101: YAML is nested too deeply'],
    ['a.yaml', `- a\n- ${'['.repeat(5000)}`, '2: YAML is nested too deeply'],
    ['a.yaml', '- title: a\n  status: open\n'.repeat(10_001), '20001: more than 10000 tasks'],
    ['a.md', nested('- [ ] a'), '101: lists or quotes are nested 100 levels deep'],
    ['a.md', '- a\n'.repeat(100_001), '0: the file has more than 100000 list items'],
  ])('names the line and the cause in %s, case %#', (name, text, expected) =>
    expect(() => read(text, [], name)).toThrow(expected),
  );

  it('points at the line of a stray character that follows any valid JSON', () => {
    const hasErrorOnLastLine = (value: unknown) => {
      const text = `${JSON.stringify(value, null, 1)}\n?`;
      expect(jsonError(text).line).toBe(text.split('\n').length);
    };
    fc.assert(fc.property(fc.jsonValue(), hasErrorOnLastLine), { seed: 1, numRuns: 200 });
  });

  it('treats brackets in a YAML string as text', () => {
    expect(titles(`- title: a\n  text: in ${'[0, 1) '.repeat(200)}`, [], 'a.yaml')).toEqual(['a']);
  });
});

describe("a task's directory", () => {
  it('is what claims and checks are relative to', () => {
    const text =
      '- [ ] a (directory: ./apps/[id]/, claims: src/**, ../lib, checks: npm test, `a || b`)';
    expect(read(text).tasks).toMatchObject([
      {
        directory: 'apps/[id]',
        claims: ['apps/\\[id\\]/src/**', 'apps/lib'],
        checks: ["cd 'apps/[id]' && npm test", "cd 'apps/[id]' || exit 1; a || b"],
      },
    ]);
  });

  it("is inherited from its parent or the run unless set, and inherited claims stay relative to the parent's directory", () => {
    const text =
      '- [ ] a\n- [ ] b (directory: .)\n- [ ] p (directory: x, claims: **)\n  - [ ] c\n  - [ ] d (directory: x/y)';
    const parsed = parseTasks(text, 'a.md', undefined, [], { directory: 'run' });
    expect(
      parsed.ok && parsed.tasks.map(({ directory, claims }) => [directory, ...claims]),
    ).toEqual([['run'], [undefined], ['x', 'x/**'], ['x/y', 'x/**']]);
  });

  it.each([
    'directory: ../x',
    'directory: /x',
    'directory: a/.git',
    'directory: ~/x',
    'directory: a, claims: ../../x',
  ])('is refused in (%s)', (given) =>
    expect(() => read(`- [ ] a\n- [ ] b (${given})`)).toThrow(
      /^2: .*(?:not a directory in|outside) the repository/,
    ),
  );
});
