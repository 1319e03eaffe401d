/**
 * `watchFleet` after a restart, a restore and an upgrade, with real git and runs, and a forge in
 * memory.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { LocalForge } from '../../examples/watch/local-forge.ts';
import { openRuns, watchFleet } from '../../src/entry/index.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { runInProcess } from '../features/runs/process.ts';
import { git } from '../features/runs/repositories.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { scene } from './coding/scene.ts';

const SLOWLY = { timeout: 120_000 };

function service(world = scene(), options = {}) {
  const local = new LocalForge(world.origin, () => ({
    name: 'ci',
    state: 'passed',
    summary: '',
    url: '',
  }));
  const [statuses, posts] = [[], []];
  const byKey = new Map();
  const tickets = {
    ...local.tracker,
    comment: async (_id, key, markdown) => void [posts.push(markdown), byKey.set(key, markdown)],
    readComment: async (_id, key) => byKey.get(key) ?? null,
  };
  const forge = { ...local.forge };
  const definition = watchFleet({
    repository: world.top,
    base: 'main',
    agent: 'script',
    request: { sandbox: false, evidence: 'off' },
    intervalMs: 200,
    tickets,
    forge,
    people: ['owner'],
    ...options,
    onStatus: (status) => statuses.push(status),
  });
  const open = () => opened(definition, { home: join(world.top, '.skein') });
  /** Waits until the ticket has this state, counting only the statuses since the previous wait. */
  const reaches = async (state) => {
    await expect.poll(() => statuses.at(-1)?.state, SLOWLY).toBe(state);
    statuses.length = 0;
  };
  const notes = () => git(world.origin, 'show', 'skein/ticket-1:notes');
  const id = local.open('owner', 'Add a word');
  const ticket = Object.assign(local.tickets.get(id), { text: 'USE alpha' });
  return {
    ...world,
    local,
    tickets,
    forge,
    id,
    ticket,
    posts,
    open,
    reaches,
    notes,
    say: (text) => local.say(id, 'owner', text),
  };
}

it.for(['ticket', 'pull request'])(
  'agent work that a restart interrupted does not resume while its %s is closed',
  async (closed, { annotate }) => {
    await annotate('three sessions of a real run');
    const { at, local, tickets, forge, ticket, open, reaches, say, starts, notes } = service();
    const first = await open();
    await reaches('in-review');
    writeFileSync(at('gate'), '');
    say('/skein another word\nUSE beta');
    await expect.poll(() => starts().length).toBe(2);
    await first.close();
    rmSync(at('gate'));

    if (closed === 'ticket') ticket.isActive = false;
    else forge.read = async (number) => ({ ...(await local.forge.read(number)), state: 'closed' });
    // No poll ends, so none can cancel the round in time.
    const polls = Promise.withResolvers();
    tickets.versions = () => polls.promise.then(() => local.tracker.versions());
    const app = await open();
    const coder = async () => (await app.status()).agents.find(({ name }) => name === 'coder');
    await reaches(closed === 'ticket' ? 'stopped' : 'declined');
    await expect.poll(coder).toMatchObject({ waiting: 0, running: 0, suspended: 0 });
    expect(starts().length).toBe(2);
    expect(notes()).toBe('one\nalpha');
    expect(await app.deadLetters()).toEqual([]);

    Object.assign(ticket, { isActive: true, url: 'reopened' });
    forge.read = (number) => local.forge.read(number);
    polls.resolve();
    await reaches('in-review');
    expect(notes()).toMatch(/^one\nalpha\nbeta/);
  },
);

it("after a restore from a backup, the agent is not rerun for work that is already on the ticket's branch", async ({
  annotate,
}) => {
  await annotate('three real rounds and two restores');
  const { top, at, local, posts, open, reaches, say, starts, notes } = service();
  const skein = async (...words) => {
    const { code, ...output } = await runInProcess(top, words);
    expect(code, JSON.stringify(output)).toBe(0);
  };
  const backUp = (name) => skein('backup', at(name));
  local.tickets.get('1').isActive = false;
  await (await open()).drain();
  await backUp('before-the-ticket');
  local.tickets.get('1').isActive = true;
  let app = await open();
  await reaches('in-review');
  await app.drain();
  await backUp('before-the-comment');
  app = await open();
  say('/skein another word\nUSE beta');
  await expect.poll(notes, SLOWLY).toBe('one\nalpha\nbeta');
  await reaches('in-review');

  for (const name of ['before-the-comment', 'before-the-ticket']) {
    await app.drain();
    await skein('restore', at(name), '--replace');
    posts.length = 0;
    app = await open();
    await expect.poll(() => posts.join(), SLOWLY).toContain('as after a restore from a backup');
    await reaches('in-review');
    expect(starts().length, name).toBe(2);
    expect(local.pulls.size, name).toBe(1);
    expect(notes(), name).toBe('one\nalpha\nbeta');
  }
  say('/skein another word\nUSE gamma');
  await expect.poll(notes, SLOWLY).toBe('one\nalpha\nbeta\ngamma');
});

it('after a restore from a backup, agent work that produced no commit is not repeated until a user asks for a retry', async ({
  annotate,
}) => {
  await annotate('three real rounds and two restores');
  const { top, at, ticket, posts, open, reaches, say, starts, notes } = service();
  const skein = async (...words) =>
    expect(await runInProcess(top, words)).toMatchObject({ code: 0 });
  Object.assign(ticket, { text: 'Any word', isActive: false });
  await (await open()).drain();
  await skein('backup', at('before-the-ticket'));
  ticket.isActive = true;
  let app = await open();
  await reaches('needs-input');
  await app.drain();
  await skein('backup', at('before-the-comment'));
  app = await open();
  say('/skein retry\nYou choose');
  await expect.poll(() => posts.join(), SLOWLY).toContain('Rounds without a new commit: 2');
  await reaches('needs-input');

  for (const name of ['before-the-comment', 'before-the-ticket']) {
    await app.drain();
    await skein('restore', at(name), '--replace');
    posts.length = 0;
    app = await open();
    await reaches('failed');
    expect(starts().length, name).toBe(2);
    expect(posts.join(), name).toEqual(expect.stringContaining('as after a restore from a backup'));
  }
  say('/skein retry\nUSE gamma');
  await reaches('in-review');
  expect(starts().length).toBe(3);
  expect(notes()).toBe('one\ngamma');
});

// The fixture has the files of a repository and its remote after the installed release 0.3.0 had
// watched them. It had worked on the ticket and on one comment, and its agent adds a line for each
// attempt. Directories are null, and contents are in Latin-1.
it('a pull request of release 0.3.0 is merged without another attempt', async ({ annotate }) => {
  await annotate('a real run checks the update');
  const directory = temporaryDirectory('watch');
  const files = JSON.parse(
    brotliDecompressSync(readFileSync(new URL('../fixtures/watch-0.3.0.json.br', import.meta.url))),
  );
  for (const [path, content] of Object.entries(files)) {
    if (content === null) mkdirSync(join(directory, path), { recursive: true, mode: 0o700 });
    else writeFileSync(join(directory, path), content, { encoding: 'latin1', mode: 0o600 });
  }
  const world = { top: join(directory, 'repo'), origin: join(directory, 'origin.git') };
  const { local, open, reaches, notes } = service(world, { merge: true });
  local.pulls.set(2, {
    branch: 'skein/ticket-1',
    comments: [{ id: 'c1', at: 1, authors: ['owner'], text: 'One more' }],
  });
  expect(notes()).toBe('one\nturn\nturn');

  const app = await open();
  await reaches('merged');
  expect(git(world.origin, 'show', 'main:notes')).toBe('one\nturn\nturn');
  expect([...local.pulls.keys()]).toEqual([2]);
  expect(await app.deadLetters()).toEqual([]);
});

it("keeps the proof of a merged ticket's run until a person prunes it", SLOWLY, async () => {
  const { top, local, id, open, reaches } = service(scene(), { merge: 'approved' });
  const app = await open();
  await reaches('in-review');
  local.say(id, 'owner', '', { review: 'approved' });
  await reaches('merged');
  await expect.poll(() => git(top, 'branch', '--list', 'skein/1'), SLOWLY).toBe('');
  await app.close();

  const runs = (await openRuns(top)).value;
  const { view } = (await runs.read('1')).value;
  expect(await runs.verify('1')).toMatchObject({ value: { sound: true } });
  expect(git(top, 'for-each-ref', '--points-at', view.run.tip, 'refs/skein/1/')).toContain(
    'released.tip',
  );
  expect(existsSync(join(top, '.skein/runs/1/transcripts'))).toBe(false);
  expect(await runs.prune({ keep: 0, days: 0, dryRun: false })).toEqual(['1']);
  expect(git(top, 'for-each-ref', 'refs/skein/1/')).toBe('');
});
