import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { History } from './history.ts';
import { Session } from './session.ts';

let root: string;
beforeEach(() => void (root = realpathSync(mkdtempSync(join(tmpdir(), 'skein-session-')))));
afterEach(() => rmSync(root, { recursive: true }));

const open = (job = {}, model = 'a/b') =>
  new Session(
    { file: join(root, 'session.json'), task: 't', failures: [], news: [], ...job },
    'the whole task',
    model,
    root,
  );
const added = (job = {}) => open(job).resumed!.messages.at(-1)!.content;
const progress = (task = 'the task') => ({
  messages: [
    { role: 'user', content: task },
    { role: 'assistant', content: 'Done.' },
  ],
  exchanges: [{ at: 1, step: 0, tool: 'read', input: { path: './a.txt' }, ok: true }],
  steps: 1,
});

it('names a file that has changed since the model read it', () => {
  writeFileSync(join(root, 'a.txt'), 'old');
  open().save(progress());
  expect(added()).toBe('Continue the task.');

  writeFileSync(join(root, 'a.txt'), 'new');
  expect(added()).toMatch(/read them again:\na\.txt$/);
});

it('reports the same failure again if a second attempt had it too', () => {
  open({ failures: ['red'] }).save(progress());
  expect(added({ failures: ['red'] })).toBe('Continue the task.');
  expect(added({ failures: ['red', 'red'] })).toBe('red');
});

it('gives a follow-up its whole task', () => {
  open().save(progress());
  expect(added({ task: 'follow-up' })).toBe('the whole task');
});

it("does not give one model another's conversation", () => {
  open().save(progress());
  expect(open({}, 'c/d').resumed).toBeNull();
});

it('falls back to the task if the earlier conversation does not fit the window', () => {
  open().save(progress('word '.repeat(5000)));
  const options = {
    instructions: '',
    prefix: '',
    task: 'the whole task',
    toolCount: 0,
    window: 4096,
    note: () => {},
  };
  const history = new History({ ...options, resumed: open().resumed });

  history.fit(null);

  expect(history.messages).toEqual([
    { role: 'user', content: expect.stringMatching(/^the whole task/) },
  ]);
});
