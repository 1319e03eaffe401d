import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import type { TaskTicket } from './observation.ts';
import { type TaskFileOptions, taskFileTracker } from './task-file-tracker.ts';

type Files = Record<string, string | Buffer | null>;

function watch(name: string, options: TaskFileOptions = {}) {
  const top = temporaryDirectory('tracker');
  const notes: string[] = [];
  const write = (files: Files) => {
    for (const [file, content] of Object.entries(files)) {
      mkdirSync(dirname(join(top, file)), { recursive: true });
      if (content === null) rmSync(join(top, file), { recursive: true });
      else writeFileSync(join(top, file), content);
    }
  };
  /** What is written while the tracker waits for the list to settle. */
  const meanwhile: Files[] = [];
  const settle = async () => write(meanwhile.shift() ?? {});
  const open = () =>
    taskFileTracker(join(top, name), join(top, 'state/merged'), {
      ...options,
      shown: name,
      settle,
      onNote: (note) => notes.push(note),
    });
  let tracker = open();
  const read = (id: string): Promise<TaskTicket | null> => tracker.read(id);
  /** Writes the files, polls, and returns each ticket's problem or else its blockers. */
  const poll = async (files: Files = {}) => {
    write(files);
    const tickets = await Promise.all([...(await tracker.versions()).keys()].map(read));
    return Object.fromEntries(
      tickets.map((ticket) => [ticket!.id, ticket!.problem ?? ticket!.blockers]),
    );
  };
  return {
    poll,
    read,
    notes,
    meanwhile,
    restart: () => (tracker = open()),
    complete: (id: string) => tracker.complete(id),
  };
}

const has = (text: string) => expect.stringContaining(text);
const file = (id: string, more = '', title = `Task ${id}`) =>
  `---\nid: ${id}\ntitle: ${title}\n${more}---\nThe text.\n`;

it('a step of a plan has the whole plan, and keeps its text when another step is edited', async () => {
  const plan = (text: string) =>
    `## Step 1: A (id: a)\n${text}\n## Step 2: B (id: b)\nRedeem.\n## Decisions\nUse cents.`;
  const { poll, read } = watch('t.md');
  expect(await poll({ 't.md': plan('Store.') })).toEqual({ a: [], b: ['a'] });
  await poll({ 't.md': plan('Keep.') });
  expect(await read('b')).toMatchObject({ text: 'Redeem.', plan: plan('Keep.') });
});

describe('an invalid ticket in a task file blocks only its dependants', () => {
  it.each([
    [file('a', '', 'Checkout: wrong total'), 't/a.md:3: not valid YAML: a value contains a colon'],
    [file('a', 'status: Done\n', 'Checkout: wrong total'), 'not valid YAML'],
    ['---\nid: a\ntitle: Unclosed\n', 'no front matter'],
    [file('a', 'needs: [z]\n'), '`a` needs `z`, which is not a task'],
    [file('a', 'dependencies: [z]\n'), 'depends on `z`'],
    [file('a', 'needs: [a]\n'), 'circular'],
    [file('a', 'estimate: soon\n'), 'not a valid estimate'],
    [file('a', 'directory: ../x\n'), 'not a directory in the repository'],
    [file('a', 'claim: src\n'), 'did you mean `claims`?'],
    ...['Testing', 'QA', 'Needs Review', 'Idea', 'Signoff'].map((name) => [
      file('a', `status: ${name}\n`),
      `unknown status \`${name}\`; write \`To Do\``,
    ]),
  ])('when it is a file in a task folder with the content %j', async (text, problem) => {
    const files = {
      't/a.md': text,
      't/b.md': file('b', 'dependencies: [a]\n'),
      't/c.md': file('c'),
    };
    expect(await watch('t').poll(files)).toEqual({ a: has(problem), b: ['a'], c: [] });
  });

  it.each([
    ['t.md', '- [ ] A (id: a, allow: all)\n- [ ] B (id: b, needs: a)\n- [ ] C (id: c)\n- [ ]\n'],
    ['t.md', '- [] A (id: a)\n- [ ] B (id: b, needs: a)\n- [ ] C (id: c)'],
    [
      't.md',
      '- [ ] A (id: a)\n- [ ] Twin (id: A)\n- [ ] B (id: b, needs: a)\n- [ ] C (id: c)\n- [ ] D (id: d e)',
    ],
    [
      't.md',
      '- [ ] Group (estimate: 1m, 2m)\n  - [ ] A (id: a)\n- [ ] B (id: b, needs: a)\n- [ ] C (id: c)',
    ],
    [
      't.md',
      '## Task A: x (id: a)\nStatus: QA\n## Task B: y (id: b, needs: a)\n## Task C: z (id: c)',
    ],
    [
      't.json',
      '[{"id":"a","title":["A"]},{"id":"b","title":"B","needs":"a"},null,{"id":"c","title":"C"}]',
    ],
    [
      't.jsonl',
      '{"id":"a","title":"A","status":"QA"}\n{"id":\n{"id":"b","title":"B","needs":"a"}\n{"id":"c","title":"C"}',
    ],
    [
      't.yaml',
      '- { id: a, title: A, title: B }\n- *nothing\n- { id: b, title: B, needs: a }\n- { id: c, title: C }',
    ],
    [
      't.csv',
      'ID,Title,Status Category,Status,Needs\na,A,In Progress,QA,\nx,X,,,,too many\nb,B,,,a\nc,C,,,',
    ],
  ])('when the task list %s has the content %j', async (name, text) => {
    expect(await watch(name).poll({ [name]: text })).toEqual({
      a: has(`${name}:`),
      b: ['a'],
      c: [],
    });
  });

  it('even with 50 invalid tickets, and each ticket in a dependency cycle reports the cycle', async () => {
    const bad = Array.from(
      { length: 50 },
      (_, i) => `- [ ] X (id: x${i}, needs: ${i < 4 ? `x${i ^ 1}` : 'z'})\n`,
    ).join('');
    const { c, ...others } = await watch('t.md').poll({ 't.md': `${bad}- [ ] C (id: c)` });
    expect(Object.values(others)).toEqual(
      Array.from({ length: 50 }, (_, i) => has(i < 4 ? 'circular' : 'not a task')),
    );
    expect(c).toEqual([]);
  });

  it('including the next ticket of an ordered list, when its entry cannot be parsed', async () => {
    const { poll, notes } = watch('t.jsonl', { readAs: ['ordered'] });
    expect(await poll({ 't.jsonl': '{"id":\n{"id":"b","title":"B"}' })).toEqual({
      b: [has('unreadable-entry')],
    });
    expect(notes).toEqual([has('t.jsonl:1: not valid JSON')]);
  });

  it('and its parent task does not become a ticket in its place', async () => {
    const files = { 't/p.md': file('p'), 't/a.md': file('a', 'parent_task_id: p\n', 'a: b') };
    expect(await watch('t').poll(files)).toEqual({ a: has('not valid YAML') });
  });
});

describe('a ticket that becomes unreadable keeps its id and text, also after a restart', () => {
  it.each([
    ['t', 't/a.md', '---\ntitle: Fix it\n---\nText', '---\ntitle: Fix: it\n---\nOther'],
    ['t', 't/a.md', file('a'), ''],
    ['t', 't/a.md', file('a'), Buffer.from([0, 0, 0, 0])],
    ['t.md', 't.md', '- [ ] Fix it', '- [ ] Fix it (checks: make'],
    ['t.md', 't.md', '- [ ] Fix it (id: a)', '- [ ] Fix it (id: a b)'],
    ['t.md', 't.md', '- [ ] Fix it', ''],
    ['t.md', 't.md', '- [ ] Fix it', null],
    ['t.yaml', 't.yaml', '- title: Fix it', '- title: "Fix it'],
    ['t.csv', 't.csv', 'Title,Status\nFix it,open', 'Title,Status\nFix, it,open'],
  ])(
    'and reports the problem until its file is repaired (case %#)',
    async (name, path, good, bad) => {
      const { poll, read, restart } = watch(name);
      const [id] = Object.keys(await poll({ [path]: good }));
      const ticket = await read(id!);
      await poll({ [path]: bad });
      expect(await read(id!)).toEqual({ ...ticket, problem: has(path) });
      restart();
      expect(await read(id!)).toEqual({ ...ticket, problem: has(path) });
      expect(await poll({ [path]: good })).toEqual({ [id!]: [] });
      expect(await read(id!)).toEqual(ticket);
    },
  );

  it('and still blocks the tickets that it listed under `blocks`', async () => {
    const { poll } = watch('t');
    await poll({ 't/a.md': file('a', 'blocks: [b]\n'), 't/b.md': file('b') });
    expect(await poll({ 't/a.md': '' })).toEqual({ a: has('t/a.md'), b: ['a'] });
    expect(await poll({ 't/a.md': null })).toEqual({ b: [] });
  });

  it('and stays active even if its file was already unreadable at the first poll', async () => {
    const { poll, read } = watch('t.yaml');
    await poll({ 't.yaml': '- title: "A' });
    expect(await read('a')).toMatchObject({
      isActive: true,
      problem: has('a quote is never closed'),
    });
    expect(await poll({ 't.yaml': '- { id: b, title: B }' })).toEqual({ b: [] });
    expect(await read('a')).toBeNull();
  });
});

it('a ticket that is checked off or removed from the task file ends, even while another ticket is invalid', async () => {
  const { poll } = watch('t.md');
  const bad = (id: string) => `- [ ] X (id: ${id}, claim: src)\n`;
  await poll({ 't.md': `${bad('x')}- [ ] A (id: a)\n- [ ] B` });
  expect(Object.keys(await poll({ 't.md': `- [ ] B\n${bad('x')}` }))).toEqual([has('b-'), 'x']);
  expect(Object.keys(await poll({ 't.md': `- [x] B\n${bad('x')}${bad('y')}` }))).toEqual([
    'x',
    'y',
  ]);
  expect(await poll({ 't.md': '# Shop\n' })).toEqual({});
});

it('a merged prerequisite stays met when it is removed from the list', async () => {
  const { poll, complete } = watch('t.md');
  expect(await poll({ 't.md': '- [ ] A (id: a)\n- [ ] B (id: b, needs: a)' })).toEqual({
    a: [],
    b: ['a'],
  });
  await complete('a');
  expect(await poll({ 't.md': '- [ ] B (id: b, needs: a)' })).toEqual({ b: [] });
});

it('a half-saved task file changes no ticket, and the fully saved file does', async () => {
  const { poll, meanwhile, notes } = watch('t.md');
  const text = '- [ ] A (id: a)\n- [ ] B (id: b)\n';
  meanwhile.push({ 't.md': text });
  expect(await poll({ 't.md': text.slice(0, 7) })).toEqual({ a: [], b: [] });
  for (const length of [0, 3, 10, 16, 23]) {
    meanwhile.push({ 't.md': text });
    expect(await poll({ 't.md': text.slice(0, length) })).toEqual({ a: [], b: [] });
  }
  expect(await poll({ 't.md': text.slice(0, 16) })).toEqual({ a: [] });
  expect(notes).toEqual([]);
});

it('a warning about a skipped task file is reported once across polls, and again if its text changes', async () => {
  const { poll, notes } = watch('t', { statuses: { Signoff: 'postponed' } });
  await poll({ 't/a.md': file('a', 'status: Signoff\n'), 't/README.md': 'Tickets.' });
  await poll();
  await poll({ 't/b.md': file('b') });
  await poll({ 't/a.md': file('a', 'status: On hold\n') });
  expect(notes).toEqual([
    has('t/README.md:1: no front matter'),
    't: a.md: status `Signoff`; left out',
    't: a.md: status `On hold`; left out',
  ]);
});
