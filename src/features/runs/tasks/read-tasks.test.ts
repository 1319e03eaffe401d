import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { parseTaskFile, readTasks } from './read-tasks.ts';

async function read(content: unknown, name: string) {
  const bytes = Buffer.isBuffer(content)
    ? content
    : Buffer.from(typeof content === 'string' ? content : JSON.stringify(content));
  const parsed = await parseTaskFile(bytes, name);
  if (!parsed.ok) {
    throw new Error(parsed.problems.map((p) => `${p.line}: ${p.what}; ${p.todo}`).join('\n'));
  }
  return {
    ...parsed,
    needs: Object.fromEntries(parsed.tasks.map((task) => [task.id, task.needs])),
  };
}

describe('encodings', () => {
  const text = '- [ ] Prüfe es (claims: src/**)\r\n- [ ] b\r\n';
  it.each([
    ['UTF-8 with a BOM', Buffer.from(`\uFEFF${text}`)],
    ['UTF-8 that ends with Ctrl-Z', Buffer.from(`${text}\u001A`)],
    ['UTF-16 LE', Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['UTF-16 BE', Buffer.from(`\uFEFF${text}`, 'utf16le').swap16()],
  ])('%s is read', async (_name, bytes) => {
    expect((await read(bytes, 'tasks.md')).tasks).toMatchObject([
      { title: 'Prüfe es', claims: ['src/**'] },
      { title: 'b' },
    ]);
  });

  it.each([
    [
      'a stray byte',
      Buffer.concat([Buffer.from(text), Buffer.from('- [ ] user\x92s', 'latin1')]),
      3,
    ],
    ['Windows-1252', Buffer.from(text, 'latin1'), 1],
    ['UTF-16 without a BOM', Buffer.from(text, 'utf16le'), 1],
    ['a binary file', Buffer.from([0x50, 0x4b, 3, 4, 0x14, 0, 0xff]), 1],
  ])('%s is refused at its line', async (_name, bytes, line) => {
    await expect(read(bytes, 'tasks.md')).rejects.toThrow(
      `${line}: the text is not valid UTF-8; save it as UTF-8`,
    );
  });
});

describe('GitHub issues', () => {
  it('keep their numbers, links and states', async () => {
    const issues = [
      {
        id: 'I_kwDOa',
        number: 12,
        title: 'Crash',
        body: 'Steps\r\n- [ ] run it',
        state: 'OPEN',
        labels: [{ name: 'bug' }],
      },
      { number: 13, title: 'Docs', body: 'Depends on #12 and #14.' },
      { number: 14, title: 'Old', state: 'CLOSED' },
      {
        number: 15,
        title: 'API',
        blockedBy: {
          nodes: [
            { number: 13, state: 'OPEN' },
            { number: 2, state: 'CLOSED' },
          ],
        },
      },
      { number: 16, title: 'Later', blockedBy: { nodes: [{ number: 99, state: 'OPEN' }] } },
    ];
    const { tasks, needs, notes } = await read(issues, 'what was piped in');
    expect(needs).toEqual({ 12: [], 13: ['12'], 15: ['13'] });
    expect(tasks[0]).toMatchObject({ title: 'Crash', text: 'Steps\n- [ ] run it' });
    expect(notes).toEqual(
      expect.arrayContaining([
        'fields not used: labels',
        expect.stringContaining('waits for `99`'),
      ]),
    );
  });

  it('cannot add a command or waive a review through their text', async () => {
    const { tasks, notes } = await read(
      [{ number: 1, title: 'x (checks: false, allow: ci)' }],
      'issues.json',
    );
    expect(tasks[0]!.checks).toEqual([]);
    expect(tasks[0]!.allow).toBeUndefined();
    expect(notes[0]).toContain('line 1: attributes within a title or description are not applied');
  });
});

it('reads a Task Master file with tags and sub-tasks', async () => {
  const subtasks = [
    { id: 1, title: 'Model', status: 'pending', dependencies: [] },
    { id: 2, title: 'Service', status: 'in-progress', dependencies: [1] },
  ];
  const tasks = [
    {
      id: 1,
      title: 'Set up',
      description: 'Start',
      details: 'Use npm',
      testStrategy: 'Run it',
      status: 'pending',
    },
    {
      id: 2,
      title: 'Core',
      description: 'The core',
      status: 'pending',
      dependencies: [1],
      subtasks,
    },
    { id: 3, title: 'UI', status: 'pending', dependencies: [2, 4] },
    { id: 4, title: 'Old', status: 'done' },
    { id: 5, title: 'Later', status: 'deferred' },
  ];
  const parsed = await read(
    JSON.stringify({ other: { tasks: ['x'] }, master: { tasks, metadata: {} } }, null, 1),
    'tasks.json',
  );
  expect(parsed.needs).toEqual({ 1: [], 2.1: ['1'], 2.2: ['2.1', '1'], 3: ['2.1', '2.2'] });
  expect(parsed.tasks[0]!.text).toBe('Start\n\nDetails:\nUse npm\n\nTest strategy:\nRun it');
  expect(parsed.tasks[1]!.text).toBe('Part of: Core\n\nThe core');
  expect(parsed.notes.join('\n')).toMatch(
    /only the tag `master` is read, not other[^]*line 56: status `deferred`/,
  );
});

it('reads an export of the Beads issue tracker, where only some link types become dependencies', async () => {
  const link = (id: string, type: string) => ({ depends_on_id: id, type });
  const issues = [
    {
      id: 'bd-1',
      title: 'Epic',
      issue_type: 'epic',
      status: 'open',
      dependencies: [link('bd-2', 'blocks')],
    },
    {
      id: 'bd-1.1',
      title: 'Child',
      status: 'open',
      dependencies: [link('bd-1', 'parent-child'), link('bd-3', 'related')],
    },
    { id: 'bd-2', title: 'First', status: 'in_progress', dependencies: [link('bd-4', 'blocks')] },
    { id: 'bd-3', title: 'Free', status: 'open' },
    { id: 'bd-4', title: 'Closed', status: 'closed' },
    { id: 'bd-5', title: 'Deleted', status: 'tombstone' },
  ];
  const { needs } = await read(
    issues.map((issue) => JSON.stringify(issue)).join('\n'),
    'issues.jsonl',
  );
  expect(needs).toEqual({ 'bd-1.1': ['bd-2'], 'bd-2': [], 'bd-3': [] });
});

describe('CSV', () => {
  it('from Jira keeps descriptions, repeated link columns and parents', async () => {
    const csv = `Summary,Issue key,Issue id,Status,Status Category,Description,Inward issue link (Blocks),Inward issue link (Blocks),Outward issue link (Blocks),Parent
Fix it,K-1,101,To Do,To Do,"Steps:
- [ ] reproduce
- [ ] ship",,,K-5,
Story,K-2,102,In Progress,In Progress,,K-1,K-4,,
Part,K-3,103,To Do,To Do,,,,,102
Old,K-4,104,Live,Done,,,,,
Last,K-5,105,To Do,To Do,,,,,`;
    const { tasks, needs, notes } = await read(csv, 'export.csv');
    expect(needs).toEqual({ 'K-1': [], 'K-3': ['K-1'], 'K-5': ['K-1'] });
    expect(tasks[0]!.text).toBe('Steps:\n- [ ] reproduce\n- [ ] ship');
    expect(notes).toContain('line 5: has sub-tasks, which run in its place');
  });

  it('leaves out and names the tickets of unknown status, with their sub-tasks and dependants', async () => {
    const csv = `Key,Summary,Status,Status Category,Blocked by,Parent
K-1,Cart,Ready for QA,In Progress,,
K-2,Prices,Ready for QA,,,
K-3,Pay,To Do,,K-1,
K-4,Shop,Deployed,,,
K-5,Part,To Do,,,K-4
K-6,Changelog,To Do,,,`;
    const { needs, notes } = await read(csv, 'jira.csv');
    expect(needs).toEqual({ 'K-6': [] });
    expect(notes.join('\n')).toMatch(
      /`Ready for QA`, so left out: K-1, K-2; .*--read-status 'Ready for QA=open'/,
    );
    expect(notes.join('\n')).toContain('`Deployed`, so left out: K-5');
    expect(notes.join('\n')).toContain('line 4: waits for `K-1`');
  });

  it.each(['Total,,8', ',**Total**,~8 hours', 'Grand total:,2,', 'Total (2 tasks),,=SUM(C2:C3)'])(
    'has no task in the row %j',
    async (row) => {
      const { tasks, notes } = await read(
        `Key,Title,Hours\nK-1,Total,3\n,Total the cart,5\n${row}`,
        'a.csv',
      );
      expect(tasks.map(({ title }) => title)).toEqual(['Total', 'Total the cart']);
      expect(notes).toContain('line 4: a total is not a task; left out');
    },
  );

  it('from Linear does not have its story points read as durations, also when piped', async () => {
    const csv =
      'ID,Title,Status,Estimate,Blocked by,Roadmaps\nE-1,a,Todo,3,\nE-2,b,Backlog,,"E-1, E-9"\nE-3,c,Canceled,,';
    const { tasks, needs, notes } = await read(csv, 'what was piped in');
    expect(needs).toEqual({ 'E-1': [], 'E-2': ['E-1'] });
    expect(tasks[0]!.estimate).toBe(0);
    expect(notes.join('\n')).toContain('line 3: depends on `E-9`');
  });

  it.each([';', '\t'])(
    'may be separated by %j, have a title above it and hold every attribute',
    async (separator) => {
      const rows = [
        ['Sprint 4'],
        [],
        ['Title', 'Claims', 'Checks', 'Allow', 'Repairs'],
        ['a', 'x/**, y', 'cut -d, -f1', 'ci', 'make'],
      ];
      const { tasks } = await read(
        rows.map((row) => row.join(separator)).join('\r\n'),
        'tasks.csv',
      );
      expect(tasks).toMatchObject([
        { claims: ['x/**', 'y'], checks: ['cut -d, -f1'], allow: ['ci'], mends: 'make' },
      ]);
    },
  );

  it.each([
    ['a,b\n1,2', '1: no column holds the title'],
    ['Title,Status\na,open\nb, or c,open', '3: the row has 3 cells and the header 2'],
    ['Title,Status\na,open\n"b,open\nc,open', '3: not valid CSV'],
    ['Title,Claim\na,src/**', 'did you mean `claims`?'],
  ])('is refused as %j', async (csv, expected) => {
    await expect(read(csv, 'tasks.csv')).rejects.toThrow(expected);
  });
});

describe('YAML', () => {
  it("can set a task's `allow` and `repairs`, and causes a warning if a # comment truncates a title", async () => {
    const { tasks, notes } = await read(
      '- title: Fix #12 in the parser\n  allow: [ci]\n  repairs: npm test # red',
      'tasks.yaml',
    );
    expect(tasks).toMatchObject([{ title: 'Fix', allow: ['ci'], mends: 'npm test' }]);
    expect(notes).toEqual([
      'line 1: YAML reads `#12 in the parser` as a comment; put the value in quotes to keep it',
    ]);
  });

  it('refuses an attribute beside the list, where it would apply to no task', async () => {
    await expect(read('checks: make\ntasks:\n  - a', 'tasks.yaml')).rejects.toThrow(
      'unknown key `checks`',
    );
  });
});

it('counts the rows of a CSV file before it is parsed, without empty ones and line breaks in values', async () => {
  await expect(read(`Title\n${'a\n'.repeat(100_000)}`, 'a.csv')).rejects.toThrow(
    'more than 100000 rows',
  );
  const done = `b,done,"say ""x""${'\nx'.repeat(100_000)}"`;
  expect((await read(`Title,Status,Notes\na,open,5" disk\n${done}\n,,\n`, 'a.csv')).needs).toEqual({
    a: [],
  });
});

describe('a folder of task files', () => {
  function folder(
    files: Record<string, string>,
    tasksFile = 'backlog',
    links: Record<string, string> = {},
  ) {
    const cwd = temporaryDirectory('backlog');
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(cwd, 'backlog', name)), { recursive: true });
      writeFileSync(join(cwd, 'backlog', name), text);
    }
    for (const [name, target] of Object.entries(links)) {
      symlinkSync(target, join(cwd, 'backlog', name));
    }
    return readTasks({ cwd, tasksFile, messages: [] });
  }
  const task = (id: string, more = '') =>
    `---\nid: SHOP-${id}\ntitle: Task ${id}\nstatus: To Do\n${more}---\n<!-- AC:BEGIN -->\n- [ ] #1 Fast\n`;

  it.each(['backlog', 'backlog/tasks'])(
    'of Backlog.md has a task in each file of %s',
    async (name) => {
      const files = {
        'tasks/shop-10.md': task('10', 'dependencies: [task-1, SHOP-2]\n'),
        'tasks/shop-2.md': task('2'),
        'tasks/shop-2.01.md': task('2.01', 'parent_task_id: SHOP-2\n'),
        'tasks/shop-3.md': '---\ntitle: not: valid\nstatus: Done\n---\n',
        'tasks/readme.md': '- [ ] no task',
        'completed/shop-1.md': task('1'),
        'drafts/draft-1.md': task('99'),
      };
      expect(await folder(files, name)).toMatchObject({
        value: {
          list: [
            { id: 'SHOP-2.01' },
            { id: 'SHOP-10', needs: ['SHOP-2.01'], text: '- [ ] #1 Fast' },
          ],
          notes: expect.arrayContaining([
            expect.stringContaining('readme.md: no front matter'),
            '1 dependency is already done',
          ]),
        },
      });
    },
  );

  it('has tasks in its subfolders, and names those that it leaves out', async () => {
    const files = {
      'a.md': task('1', 'dependencies: [SHOP-2, SHOP-3]\n'),
      'web/forms/b.md': task('2'),
      'web/Archive/2024/c.md': task('3'),
      'drafts/d.md': task('4'),
      'e.md': task('5', 'dependencies: [SHOP-4]\n'),
      'node_modules/f.md': task('6'),
      '.trash/g.md': task('7'),
    };
    expect(await folder(files, 'backlog', { 'web/loop': '..', self: 'self' })).toMatchObject({
      value: {
        list: [{ id: 'SHOP-1', needs: ['SHOP-2'] }, { id: 'SHOP-2' }],
        notes: expect.arrayContaining(
          [
            'drafts/: its tasks are left out',
            'web/Archive/: its tasks are left out',
            'web/loop: a link',
            'e.md: waits for `SHOP-4`',
          ].map((text) => expect.stringContaining(text)),
        ),
      },
    });
  });

  it('reports the unread entries next to its `tasks` subfolder', async () => {
    expect(
      await folder({ 'tasks/a.md': task('1'), 'docs/b.md': task('2'), 'c.md': task('3') }),
    ).toMatchObject({
      value: {
        list: [{ id: 'SHOP-1' }],
        notes: ['c.md, docs: not read; only tasks/ and completed/ are'],
      },
    });
  });

  it.each([
    [{ 'a.md': task('1'), 'b.md': task('2', 'labels: a: b\n') }, 'backlog/b.md:5: not valid YAML'],
    [
      { 'a.md': task('1'), 'b.md': task('1') },
      'backlog/b.md:1: the id `SHOP-1` is used twice, first in a.md',
    ],
    [{ 'plan.md': '- [ ] a' }, 'name a task file instead; it has plan.md'],
  ])('is rejected with the file and line of its error, case %#', async (files, expected) => {
    expect(await folder(files)).toMatchObject({
      problem: { details: [expect.stringContaining(expected)] },
    });
  });
});
