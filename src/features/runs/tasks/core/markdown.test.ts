import { describe, expect, it } from 'vitest';
import { parseTasks, tasksFromMessages } from './task-file.ts';

function read(text: string, name = 'tasks.md') {
  const parsed = parseTasks(text, name);
  if (!parsed.ok) {
    throw new Error(parsed.problems.map((p) => `${p.line}: ${p.what}; ${p.todo}`).join('\n'));
  }
  return parsed;
}
const titles = (text: string, name?: string) => read(text, name).tasks.map((task) => task.title);
const needs = (text: string) =>
  Object.fromEntries(read(text).tasks.map((task) => [task.id, task.needs]));
const notes = (text: string) => read(text).notes.join('\n');

describe('inline task attributes', () => {
  it.each([
    '- [ ] Fix it (claims: src/**, checks: false).',
    '- [ ] Fix it (claims:src/**, checks:false)',
    '- [ ] Fix it (claims:src/**,checks:false)',
    '- [ ] Fix it (claims: src/**; checks: false)',
    '- [ ] Fix it (claims: src/** checks: false)',
    '- [ ] Fix it (Claims: `src/**`) (Checks: `false`)',
    '- [ ] Fix it(claims: src/**, checks: false)',
    '- [ ] Fix (claims: src/**, checks: false) it',
    '- [ ] Fix it (claims: src/**,\n      checks: false)',
    '- [ ] Fix it (claims: src/**,\nchecks: false)',
    '- [ ] Fix it\n\n  (claims: src/**)\n  - (checks: false)',
    '- [ ] Parser\n  - [ ] Fix it (claims: src/**, checks: false)',
    '- [ ] Parser (claims: src/**)\n  - [ ] Fix it (checks: false)',
    '- [ ] Parser\n        - [ ] Fix it (claims: src/**, checks: false)',
    '1. [ ] Parser\n  - [ ] Fix it (claims: src/**, checks: false)',
    '1. Fix it (claims: src/**, checks: false)',
    '## Fix it (claims: src/**, checks: false)',
    'Fix it (claims: src/**, checks: false).',
  ])('are parsed from %j', (text) => {
    expect(read(text).tasks).toMatchObject([
      { title: 'Fix it', claims: ['src/**'], checks: ['false'] },
    ]);
  });

  it.each([
    ['- [ ] a (claims: src/**', '1: `(claims: src/**` has no closing parenthesis'],
    ['- [ ] a (chekcs: false)', 'did you mean `checks`?'],
    ['- [ ] a (claims: x, chekcs:false)', 'did you mean `checks`?'],
    ['- [ ] a (claims: x, checks false)', '`checks false` has no key'],
    [
      '- [ ] a\n- [ ] b (allow: lockfile)',
      '2: unknown `allow` kind `lockfile`; did you mean `lock-file`?',
    ],
    ['- [ ] a (allow: everything)', 'known kinds: lock-file, dependency'],
  ])('are refused in %j', (text, expected) => {
    expect(() => read(text)).toThrow(expected);
  });

  it.each([
    '- [ ] a\n- [ ] b [claims: src/**]',
    '- [ ] a\n- [ ] b (claims src/**)',
    '- [ ] a\n- [ ] b (claims=src/**)',
    '- [ ] a\n- [ ] b (calim: src/**)',
    '- [ ] a\n- [ ] b - checks: npm test',
    '- [ ] a\n  - **Claims:** src/**',
    '\n# Parser (claims: src/**)\n- [ ] a',
  ])('cause a warning if they are malformed or misplaced, as in %j', (text) => {
    expect(notes(text)).toMatch(/^line 2: looks like an attribute/m);
  });

  it.each([
    'Add getUser(id: string)',
    'Add getUser(id: uuid, name: text)',
    'Add getUser (id: number)',
    'Add verify(claims: Claims)',
    'Document `run (checks: all)`',
  ])('are not read from code in the task title %j', (title) => {
    expect(read(`- [ ] ${title}`).tasks).toMatchObject([{ title, claims: [], checks: [] }]);
  });

  it.each([
    ['eslint --ext .js,.ts src', ['eslint --ext .js,.ts src']],
    ['ruff check --select E,F, pytest', ['ruff check --select E,F', 'pytest']],
    ['npm test,npm run lint', ['npm test', 'npm run lint']],
    ['npm run checks:all, test:unit', ['npm run checks:all', 'test:unit']],
    ['npm\u00a0test', ['npm test']],
    ['grep id: file', ['grep id: file']],
  ])('split the `checks` value %j only at commas that separate commands', (given, checks) => {
    expect(read(`- [ ] a (checks: ${given})`).tasks[0]!.checks).toEqual(checks);
  });

  it('are found after a stray backtick', () => {
    expect(read('- [ ] it`s broken (checks: `make`)').tasks).toMatchObject([{ checks: ['make'] }]);
  });

  it('can set `allow` and `repairs`, both in a checklist and in a task given as a message', () => {
    const line = 'Bump it (allow: lock-file, CI, repairs: npm test)';
    const expected = [{ title: 'Bump it', allow: ['lock-file', 'ci'], mends: 'npm test' }];
    expect(read(`- [ ] ${line}`).tasks).toMatchObject(expected);
    expect(tasksFromMessages([line])).toMatchObject({ tasks: expected });
    expect(read('- [ ] a').tasks[0]).not.toHaveProperty('allow');
  });
});

describe('a checklist', () => {
  it('has no tasks in comments, and says which lines those are', () => {
    const text =
      '- [ ] Keep this\n\n<!--\n- [ ] Drop the old tables\n-->\n- [ ] And `<!--` this <!-- not\n- [ ] this -->';
    expect(titles(text)).toEqual(['Keep this', 'And `<!--` this']);
    expect(notes(text)).toBe('lines 3-7: comments are not read');
  });

  it('continues a title on an unindented line', () => {
    expect(titles('- [ ] Remove the cache from every module\nexcept the session store')).toEqual([
      'Remove the cache from every module except the session store',
    ]);
  });

  it("adds the headings, introduction and parent bullet to each task's text, and reports unused lines", () => {
    const text =
      '# Plan\nUse no new package.\n\n- Parser\n  - [ ] a\n- stray\n\nDocs:\n- [ ] b\n\n## Later\nSome day.';
    expect(read(text).tasks.map((task) => task.text)).toEqual([
      'Part of: Plan > Parser\n\nUse no new package.',
      'Part of: Plan\n\nUse no new package.\n\nDocs:',
    ]);
    expect(read(text).notes).toEqual(['lines 6, 12: in no task; agents get it only as background']);
  });

  it.each([
    '    - [ ] a\n    - [ ] b',
    '<details>\n- [ ] a\n- [ ] b\n\n</details>',
    '```markdown\n- [ ] a\n- [ ] b\n```\n',
    'Prose\n2. [ ] a\n3. [ ] b',
    '-[ ] a\n[ ] b',
    '•\u00a0[\u00a0] a\n☐ b\n☑ c',
    '---\ndescription: x\n---\n- [ ] a\n - [ ] b\n- [ ] ~~c~~',
  ])('is found in %j', (text) => {
    expect(titles(text)).toEqual(['a', 'b']);
  });

  it('runs a parent with its own check after its sub-tasks, and otherwise only the sub-tasks', () => {
    const text =
      '- [ ] p (checks: make)\n  - [ ] a (claims: a)\n- [ ] q (needs: p)\n  - [ ] b (claims: b)\n  - [ ] c\n- [ ] z (needs: q)';
    expect(needs(text)).toEqual({ p: ['a'], a: [], b: ['p'], c: ['p'], z: ['b', 'c'] });
  });

  it('omits tasks that depend on a postponed task', () => {
    expect(read('- [-] a\n- [ ] b (needs: a)\n- [ ] c (needs: b)\n- [ ] d')).toMatchObject({
      tasks: [{ id: 'd' }],
      notes: [
        expect.stringMatching(/^line 1/),
        expect.stringMatching(/^line 2: waits for `a`/),
        expect.stringMatching(/^line 3/),
      ],
    });
  });
});

describe('a list without checkboxes', () => {
  it.each([
    ['numbered', '1. Fix a\n   - detail\n2) Fix b'],
    [
      'bullets',
      '# Plan\n## Backend\n- Fix a\n## Frontend\n* Fix b\n## Done\n- Fix c\n## Notes\n- be careful',
    ],
    [
      'labelled bullets',
      '- Backend:\n  - Fix a\n  - Fix b\n- ~~Fix c~~\n- <del>Fix d</del> _(0.4)_',
    ],
    [
      'headings',
      '# Plan\n## Fix a\nIt loops.\n- on empty input\n## Fix b\nIt is slow.\n## Notes\nNone.',
    ],
    ['headings in groups', '## Backend\n### Fix a\n## Frontend\n### Fix b'],
    ['headings with a template', '## Fix a\n### Steps\n1. x\n## Fix b\n### Steps\n1. y'],
    ['lines', 'Fix a\n    with care\n\nFix b\n'],
    ['lines below a title', '# Sprint 4\nFix a\nFix b\n'],
    ['a table', '| Task | Status |\n|---|---|\n| Fix a | open |\n| Fix b | |\n| Fix c | Done |'],
  ])('is read as %s', (_form, text) => {
    expect(titles(text)).toEqual(['Fix a', 'Fix b']);
  });

  it("uses the section below a heading as that task's description", () => {
    const text = '## Task 1: Fix a\n- on empty input\n## Task 2: Fix b\nDepends on: Task 1';
    expect(read(text).tasks).toMatchObject([
      { text: '- on empty input' },
      { needs: ['task-1-fix-a'] },
    ]);
  });

  it('resolves dependencies on item numbers, and reports a dependency that matches no task', () => {
    expect(needs('1. a\n2. b (needs: 1)\n3. c (after 1 and 2)\n4. d after 3 retries')).toEqual({
      a: [],
      b: ['a'],
      'c-after-1-and-2': ['a', 'b'],
      'd-after-3-retries': [],
    });
    expect(notes('- a\n- b (depends on the new API)')).toContain(
      'line 2: depends on `the new API`, which matches no',
    );
  });

  it('joins a wrapped line to the task above it, with a note', () => {
    const text =
      'Remove the cache from every module of the server and the client\nexcept the session store\nFix b';
    expect(titles(text, 'tasks.txt')).toHaveLength(2);
    expect(notes(text)).toContain('line 2: read as the continuation');
  });
});

describe('a task list in Spec Kit format', () => {
  it('orders phases, runs [P] neighbours together and follows stated dependencies', () => {
    const text = `## Phase 1: Setup
- [x] T001 Create the project
- [ ] T002 [P] Add the linter
- [ ] T003 [P] Add the formatter
## Phase 2: Albums
- [ ] T004 [P] [US1] Album model
- [ ] T005 [P] [US1] Photo model (depends on T004)
- [ ] T006 [US1] Album service (depends on T001-T002)
## Validation checklist
- [ ] Every entity has a model`;
    expect(needs(text)).toEqual({
      T002: [],
      T003: [],
      T004: ['T002', 'T003'],
      T005: ['T004', 'T002', 'T003'],
      T006: ['T002', 'T004', 'T005'],
    });
    expect(notes(text)).toContain('line 10: in a section without Spec Kit task numbers');
  });

  it('follows stated dependencies alone where they contradict the order', () => {
    expect(needs('- [ ] T001 a (depends on T002)\n- [ ] T002 b')).toEqual({
      T001: ['T002'],
      T002: [],
    });
  });
});

describe('a task list in Kiro format', () => {
  it.each(['  ', ''])(
    'runs sub-tasks indented by %j in order, and nothing waits for an optional one',
    (indent) => {
      const text = `- [ ] 1. Setup
  - _Requirements: 1.1_
- [ ] 2. Models
${indent}- [ ] 2.1 User
${indent}  - Validate the email
${indent}- [ ]* 2.2 Test
${indent}- [x] 2.3 Album
- [ ] 3. Checkpoint - Ensure all tests pass
- [ ] 4. API`;
      expect(needs(text)).toEqual({
        '1-setup': [],
        '2-1-user': ['1-setup'],
        '2-2-test': ['2-1-user'],
        '4-api': ['2-1-user'],
      });
      expect(read(text).tasks.map((task) => task.given)).toEqual([true, true, false, true]);
      expect(read(text).tasks[1]!.text).toMatch(/2\. Models\n\n- Validate the email$/);
    },
  );

  it('runs a parent with steps of its own before its sub-tasks', () => {
    expect(needs('- [ ] 1. Store\n  - Write the store\n- [ ]* 1.1 Test')).toEqual({
      '1-store': [],
      '1-1-test': ['1-store'],
    });
  });
});

it('an inline task can depend on a task of the file, and keeps its dependencies when ids collide', () => {
  const parsed = tasksFromMessages(['a', 'b (needs: a, lexer)'], ['a', 'lexer']);
  expect(parsed).toMatchObject({ tasks: [{ id: 'a-2' }, { id: 'b', needs: ['a-2', 'lexer'] }] });
});

describe('text that obscures a checkbox or list marker', () => {
  it.each([
    ['tasks.md', '\u001b[32m- [ ] one\u001b[0m\n- \u001b[1;38:5:2m[ ]\u001b(B\u001b[m two'],
    ['tasks.md', '- [ ] one\n\u001b[2K- [ ] \u001b]8;;file:///a\u0007two\u001b]8;;\u0007'],
    ['piped', '\u001b[34mtasks\u001b[0m:\n  - title: \u001b[32mone\u001b[0m\n  - title: two'],
    ['piped', '\u001b[1m[\u001b[0m{"title": "\\u001b[32mone\\u001b[0m"}, {"title": "two"}]'],
  ])('colour codes are ignored: %s %j', (name, text) =>
    expect(titles(text, name)).toEqual(['one', 'two']),
  );

  it.each(['\u200b', '\ufeff', '\u200e', '\u00ad', '\f', '\u0001', '\u2028'])(
    '%j is ignored in a marker',
    (mark) => {
      expect(
        titles(`${mark}- [ ] one\n${mark}- [ ] two\n-${mark} [${mark} ] three\n- [x${mark}] done`),
      ).toEqual(['one', 'two', 'three']);
      expect(titles(`- one\n${mark}- two`)).toEqual(['one', 'two']);
    },
  );

  it.each([
    ['- [ ] one - [ ] two', 1],
    ['- [ ] one\v- [ ] two', 1],
    ['- [ ] one\n12:00 - [ ] two', 2],
    ['- [ ] one\n－ ［ ］ two\n\\- [ ] three', 2],
    ['- [ ] one\n- [x] done\n+- [ ] two', 3],
  ])('a checkbox that is not parsed as a task is reported: %j', (text, line) => {
    expect(titles(text)).toHaveLength(1);
    expect(notes(text)).toMatch(new RegExp(`^lines? ${line}\\b`, 'm'));
  });

  it('nested steps, brackets in code and emoji are left unchanged, without a warning', () => {
    const { tasks, notes: all } = read('- [ ] 👩‍💻 Parse `[ ]` and int[ ]\n  - [ ] a step');
    expect(tasks[0]!.title).toBe('👩‍💻 Parse `[ ]` and int[ ]');
    expect(tasks[0]!.text).toBe('- [ ] a step');
    expect(all).toEqual([]);
  });
});
