import * as fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { StateView } from './state-view.ts';

const login = (tokens: Record<string, string>): string =>
  JSON.stringify(
    Object.fromEntries(
      Object.entries(tokens).map(([account, refreshToken]) => [account, { refreshToken }]),
    ),
  );
const read = (directory: string): unknown =>
  JSON.parse(fs.readFileSync(join(directory, 'auth.json'), 'utf8'));
const write = (directory: string, text: string): void => {
  fs.writeFileSync(join(directory, 'next.tmp.1'), text);
  fs.renameSync(join(directory, 'next.tmp.1'), join(directory, 'auth.json'));
};
const holds = (directory: string, tokens: Record<string, string>) =>
  vi.waitFor(() => expect(read(directory)).toEqual(JSON.parse(login(tokens))), 10_000);
const isLocked = (directory: string): boolean => fs.existsSync(join(directory, 'refresh.lock'));

function folder() {
  const top = temporaryDirectory('view');
  const real = join(top, 'real');
  const views: StateView[] = [];
  fs.mkdirSync(real);
  write(real, login({ a: 'a0', b: 'b0' }));
  onTestFinished(() => {
    for (const view of views) view.close();
  });
  const open = (history?: string): StateView => {
    const view = new StateView(
      real,
      join(top, String(views.length)),
      new Set(['settings.json']),
      history,
    );
    view.populate();
    view.follow();
    views.push(view);
    return view;
  };
  return { top, real, open };
}

test("a refreshed login file is copied between the user's folder and all sandboxed agents, never hard-linked", async () => {
  const { real, open } = folder();
  const [first, second] = [open().view, open().view];
  write(first, login({ a: 'a1', b: 'b0' }));
  await holds(second, { a: 'a1', b: 'b0' });
  write(real, login({ a: 'a2', b: 'b0' }));
  await holds(first, { a: 'a2', b: 'b0' });
  expect([real, first, second].map((each) => fs.statSync(join(each, 'auth.json')).nlink)).toEqual([
    1, 1, 1,
  ]);
});

test("an agent with a private history folder shares only the login, and leaves the user's logs and databases unchanged", () => {
  const { top, real, open } = folder();
  const history = join(top, 'history');
  for (const name of ['history.jsonl', 'state.db']) fs.writeFileSync(join(real, name), 'user');
  const agent = open(history);
  expect(fs.readdirSync(agent.view)).toEqual(['auth.json']);
  fs.mkdirSync(join(agent.view, 'plans'));
  for (const name of ['history.jsonl', 'state.db', 'plans/one']) {
    fs.writeFileSync(join(agent.view, name), 'agent');
  }
  write(agent.view, login({ a: 'a1', b: 'b0' }));
  expect(agent.close()).toEqual([]);

  const contents = (directory: string, ...names: string[]) =>
    names.map((name) => fs.readFileSync(join(directory, name), 'utf8'));
  expect(fs.readdirSync(real)).toEqual(['auth.json', 'history.jsonl', 'state.db']);
  expect(contents(real, 'history.jsonl', 'state.db')).toEqual(['user', 'user']);
  expect(read(real)).toEqual(JSON.parse(login({ a: 'a1', b: 'b0' })));
  expect(contents(history, 'history.jsonl', 'state.db', 'plans/one')).toEqual([
    'agent',
    'agent',
    'agent',
  ]);
});

test("when the agent and the user refresh different accounts in one login file, both new tokens survive the agent's exit", () => {
  const { real, open } = folder();
  const agent = open();
  write(agent.view, login({ a: 'a1', b: 'b0' }));
  write(real, login({ a: 'a0', b: 'b1' }));
  expect(agent.close()).toEqual([]);
  expect(read(real)).toEqual(JSON.parse(login({ a: 'a1', b: 'b1' })));
});

test.each([
  ['an older token', login({ a: 'a0', b: 'b0' })],
  ['a cleared token', login({ a: '', b: 'b0' })],
  ['no account', '{}'],
  ['half a file', '{"a":{"refr'],
  ['no file', null],
])(
  "an agent that exits with %s in its copy of the login does not overwrite the user's refreshed token",
  async (_, text) => {
    const { real, open } = folder();
    const agent = open();
    write(real, login({ a: 'a1', b: 'b0' }));
    await holds(agent.view, { a: 'a1', b: 'b0' });
    if (text === null) fs.rmSync(join(agent.view, 'auth.json'));
    else write(agent.view, text);
    agent.close();
    expect(read(real)).toEqual(JSON.parse(login({ a: 'a1', b: 'b0' })));
  },
);

test("a login token that the agent refreshed is kept even if the user's session writes the old token back", async () => {
  const { real, open } = folder();
  const agent = open();
  write(agent.view, login({ a: 'a1', b: 'b0' }));
  await holds(real, { a: 'a1', b: 'b0' });
  write(real, login({ a: 'a0', b: 'b1' }));
  agent.close();
  expect(read(real)).toEqual(JSON.parse(login({ a: 'a1', b: 'b1' })));
});

test('a user who logs out stays logged out', () => {
  const { real, open } = folder();
  const agent = open();
  fs.rmSync(join(real, 'auth.json'));
  agent.close();
  expect([real, agent.view].map((each) => fs.readdirSync(each))).toEqual([[], []]);
});

test('a login that is a symbolic link is refreshed at its target', () => {
  const { top, real, open } = folder();
  fs.renameSync(join(real, 'auth.json'), join(top, 'auth.json'));
  fs.symlinkSync('../auth.json', join(real, 'auth.json'));
  const agent = open();
  write(agent.view, login({ a: 'a1', b: 'b0' }));
  agent.close();
  expect(read(top)).toEqual(JSON.parse(login({ a: 'a1', b: 'b0' })));
  expect(fs.readlinkSync(join(real, 'auth.json'))).toBe('../auth.json');
});

test('a login refresh lock is mirrored to the user and all agents, and released only after they have the new token', async () => {
  const { real, open } = folder();
  const [first, second] = [open().view, open().view];
  for (const [holder, waiter, a] of [
    [first, second, 'a1'],
    [real, first, 'a2'],
  ] as const) {
    fs.mkdirSync(join(holder, 'refresh.lock'));
    await vi.waitFor(
      () => expect([real, first, second].map(isLocked)).toEqual([true, true, true]),
      10_000,
    );
    write(holder, login({ a, b: 'b0' }));
    fs.rmdirSync(join(holder, 'refresh.lock'));
    await vi.waitUntil(() => !isLocked(waiter), { interval: 1, timeout: 10_000 });
    expect(read(waiter)).toEqual(JSON.parse(login({ a, b: 'b0' })));
    await vi.waitUntil(() => ![real, first, second].some(isLocked), 10_000);
  }
});

test('a killed agent leaves no login refresh lock behind, and does not release one that the user holds', async () => {
  const { real, open } = folder();
  fs.mkdirSync(join(real, 'users.lock'));
  const agent = open();
  fs.mkdirSync(join(agent.view, 'refresh.lock'));
  await vi.waitUntil(() => isLocked(real), 10_000);
  agent.close();
  expect(fs.readdirSync(real).toSorted()).toEqual(['auth.json', 'users.lock']);
});
