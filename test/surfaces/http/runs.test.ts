// The routes for runs, through the life of one real run. The tests build on each other.
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { changedFiles, filePatch } from '../../../src/features/runs/index.ts';
import { agent, defineContract, fleet, openRuns, Type } from '../../../src/entry/index.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { runInProcess } from '../../features/runs/process.ts';
import { git, repository } from '../../features/runs/repositories.ts';
import { scene, team } from '../../operations/coding/scene.ts';
import { type Api, startApi } from './fixture.ts';
import { MARKUP, SECRET, startRun, WAIT } from './runs-fixture.ts';

describe('a run over HTTP', { timeout: 240_000 }, () => {
  let run: Awaited<ReturnType<typeof startRun>>;
  let api: Api;
  const get = async (path: string) => (await api.get(path, { as: 'viewer' })).body;
  const operate = (path: string, body?: object) =>
    api.post(`/runs/1${path}`, body, { as: 'operator' });
  const decide = (path: string, body: object) =>
    api.post(`/runs/1${path}`, body, { as: 'approver' });
  const typed = async (...args: string[]) => JSON.parse((await runInProcess(run.top, args)).stdout);
  async function pages(path: string) {
    const all = [await get(path)];
    while (all.at(-1).next !== null) {
      all.push(await get(`${path}${path.includes('?') ? '&' : '?'}cursor=${all.at(-1).next}`));
    }
    return all;
  }

  beforeAll(async () => {
    run = await startRun(['Break it (id: broken)', 'Later (id: later, needs: slow)']);
    ({ api } = run);
  }, 120_000);
  afterAll(() => run?.close(), 120_000);

  it('shows the run, its tasks, and why one is held and one was rejected', async () => {
    await run.reaches('slow', 'working');
    await run.reaches('ci', 'held');
    await run.reaches('broken', 'open');
    expect(await get('/runs')).toMatchObject({
      items: [{ run: '1', phase: 'working', tasks: 4, held: 1 }],
      next: null,
    });
    expect(await get('/runs/1')).toMatchObject({
      states: { working: 1, held: 1, open: 1, waiting: 1 },
      cost: { spent: 750_000, limit: 5_000_000 },
      next: ['skein review 1'],
    });
    const listed = (await pages('/runs/1/tasks?limit=3')).map(({ items }) =>
      items.map(({ id }) => id),
    );
    expect(listed.length).toBe(2);
    expect(listed.flat().length).toBe(4);
    expect(new Set(listed.flat())).toEqual(new Set(['broken', 'ci', 'later', 'slow']));
    expect(await get('/runs/1/tasks?state=held&search=TUNE')).toMatchObject({
      total: 1,
      items: [{ title: `Tune CI ${MARKUP}` }],
    });
    expect((await get('/runs/1/graph?around=later')).items).toMatchObject([
      { id: 'slow' },
      { id: 'later', needs: [0] },
    ]);
    expect((await get('/held-changes')).items).toMatchObject([
      { run: '1', task: 'ci', reasons: [{ kind: 'ci' }, { kind: 'unreadable' }] },
    ]);
    expect((await get('/coding-agents')).items).toMatchObject([
      { reputation: { attempts: 1, failures: 1 } },
    ]);
    expect((await get('/runs/1/tasks/broken')).attempts).toMatchObject([
      { outcome: 'refused', verdicts: [{ status: 'red' }], violations: [expect.anything()] },
    ]);
    for (const path of [
      '/runs/2',
      '/runs/1/tasks/none',
      '/runs/1/tasks/ci/attempts/9/files',
      '/runs/1/tasks/ci/attempts/1/diff?path=value',
    ]) {
      expect((await api.get(path)).status, path).toBe(404);
    }
  });

  it('pages a live transcript without losing an event, and masks secrets as the CLI does', async () => {
    const slow = '/runs/1/tasks/slow/attempts/1/transcript';
    for await (const { data } of api.events(`${slow}?tail=true`)) {
      if (data.earlier && data.items.at(-1).text.includes('waiting')) break;
    }
    const all = await pages(slow);
    const texts = (events) => events.map(({ text }) => text);
    expect(all.length).toBeGreaterThan(1);
    expect(texts(all.flatMap(({ items }) => items))).toEqual(
      texts((await typed('logs', '1', 'slow')).attempts[0].events),
    );
    const said = texts((await get('/runs/1/tasks/ci/attempts/1/transcript')).items).join('\n');
    expect(said).toMatch(/token \S+/);
    expect(said).not.toContain(SECRET);
  });

  it('gives diffs of text, binary, renamed and long files', async () => {
    const base = '/runs/1/tasks/ci/attempts/1';
    expect((await pages(`${base}/files?limit=4`)).flatMap(({ items }) => items)).toMatchObject([
      { path: '.github/workflows/ci.yml', status: 'modified', added: 1 },
      { path: 'docs', status: 'deleted', removed: 1 },
      { path: 'docs/a.md', status: 'added' },
      { path: 'logo.bin', binary: true },
      { path: 'long.txt', added: 1200 },
      { path: 'new näme.txt', from: 'old.txt', status: 'renamed', added: 0 },
      { path: 'words.txt', added: 1, removed: 1 },
    ]);
    const heldFirst = (await pages(`${base}/files?limit=2&heldFirst=true`)).map(({ items }) =>
      items.map(({ heldFor }) => heldFor.join()),
    );
    expect(heldFirst).toEqual([['ci', 'unreadable'], ['', ''], ['', ''], ['']]);
    const diff = (path: string) => pages(`${base}/diff?path=${encodeURIComponent(path)}`);
    const textOf = (side) =>
      side && `${side.number} ${side.parts.map(({ text }) => text).join('')}`;
    const rows = async (path: string) =>
      (await diff(path)).flatMap(({ items }) =>
        items.flatMap((hunk) => hunk.rows.map((row) => [textOf(row.before), textOf(row.after)])),
      );
    expect(await diff('long.txt')).toHaveLength(3);
    expect(await rows('long.txt')).toEqual(
      Array.from({ length: 1200 }, (_, n) => [null, `${n + 1} ${n + 1}`]),
    );
    expect(await rows('words.txt')).toEqual([
      ['1 one two three', '1 one 2 three [no newline at end of file]'],
    ]);
    expect(await rows('docs')).toEqual([['1 a file', null]]);
    expect(await diff('new näme.txt')).toEqual([{ items: [], next: null, omitted: null }]);
    expect(await diff('logo.bin')).toMatchObject([{ omitted: 'this is a binary file' }]);
  });

  it('refuses to add a task that is invalid or sets its own agent, checks, review exemptions or limits', async () => {
    const extras = [{ agent: 'sh:id' }, { checks: ['id'] }, { allow: ['ci'] }, { limits: {} }];
    for (const more of [
      ...extras,
      { title: ' ' },
      { needs: ['none'] },
      { files: ['../x'] },
      { text: '語'.repeat(30_000) },
    ]) {
      expect((await operate('/tasks', { title: 'x', ...more })).status, Object.keys(more)[0]).toBe(
        422,
      );
    }
    expect(await typed('task', 'add', 'x', '--id', 'CI')).toMatchObject({
      what: 'run 1 already has a task CI',
    });
    expect(run.live.view().tasks).toHaveLength(4);
  });

  it('adds a task whose title stays text and whose files waive no review', async () => {
    const title = 'Workflow (allow: ci, checks: false)';
    const { status, body } = await operate('/tasks', {
      title,
      files: ['.github/workflows/other.yml'],
    });
    expect(status).toBe(201);
    await run.reaches(body.task.id, 'held');
    expect(await get(`/runs/1/tasks/${body.task.id}`)).toMatchObject({
      title,
      addedBy: 'ada',
      needsReview: [{ kind: 'ci' }],
    });
    expect(await typed('task', 'cancel', body.task.id)).toMatchObject({
      task: { cancelledBy: 'Dev <dev@example.invalid>' },
    });
    expect(await typed('task', 'add', 'After CI', '--needs', 'ci')).toMatchObject({
      task: { id: 'after-ci', state: 'waiting' },
    });
  });

  it('rejects with a comment, and refuses an approval of the earlier diff', async () => {
    const changeOf = async () => (await get('/runs/1/tasks/ci')).attempts.at(-1).change;
    const first = await changeOf();
    expect(
      (await decide('/tasks/ci/reject', { change: first, comment: '--once more' })).status,
    ).toBe(200);
    await run.reaches('ci', 'held', 2);
    expect((await get('/runs/1/tasks/ci')).attempts[0]).toMatchObject({
      violations: [{ detail: '--once more' }],
      verdicts: [{ status: 'green' }],
    });
    expect((await decide('/tasks/ci/approve', { change: first })).status).toBe(409);
    expect((await decide('/tasks/ci/approve', { change: await changeOf() })).body).toMatchObject({
      task: { state: 'landed' },
    });
  });

  it('cancels a working task, which ends the run, and then refuses edits', async () => {
    await run.reaches('after-ci', 'landed');
    expect((await operate('/tasks/ci/cancel')).body).toMatchObject({
      status: 409,
      detail: 'task ci is already finished',
    });
    expect((await operate('/tasks/slow/cancel')).status).toBe(200);
    await run.live.ended;
    await expect
      .poll(async () => (await get('/runs/1')).states, WAIT)
      .toEqual({ landed: 2, cancelled: 2, open: 1, blocked: 1 });
    expect((await operate('/tasks', { title: 'late' })).body).toMatchObject({
      status: 409,
      detail: 'run 1 has ended',
    });
    expect((await operate('/tasks/broken/cancel')).body).toMatchObject({
      status: 409,
      detail: 'run 1 has ended',
    });
  });

  it('refuses to land if the target branch has moved since the preview, and lands after a new preview', async () => {
    expect((await get('/runs/1')).landedOn).toBeNull();
    const shown = await get('/runs/1/landing');
    expect(shown).toMatchObject({
      branch: 'main',
      how: 'fast-forward',
      tasks: ['ci', 'after-ci'],
      unfinished: 4,
    });
    git(run.top, 'commit', '-q', '--allow-empty', '-m', 'meanwhile');
    expect((await decide('/land', { plan: shown.plan })).status).toBe(409);
    const { plan } = await get('/runs/1/landing');
    expect(await typed('land', '--dry-run')).toMatchObject({ plan, how: 'rebase' });
    expect(git(run.top, 'log', '-1', '--format=%s')).toBe('meanwhile');
    const landed = await decide('/land', { plan });
    expect(landed.body).toMatchObject({ to: git(run.top, 'rev-parse', 'main'), notes: [] });
    expect(git(run.top, 'log', '-1', '--format=%s')).toBe('After CI');
    expect(await get('/runs/1')).toMatchObject({
      landedOn: { branch: 'main', tasks: 2 },
      next: ['skein resume 1'],
    });
    expect((await pages('/board?column=done&limit=1')).flatMap(({ items }) => items)).toMatchObject(
      [
        { task: 'after-ci', landedOn: 'main' },
        { task: 'ci', landedOn: 'main' },
      ],
    );
  });

  it('records each action and its user in a ledger that verifies and replays', async () => {
    expect((await run.ledger()).filter((body) => body?.by === 'ada')).toMatchObject([
      { added: 'Workflow (allow: ci, checks: false)' },
      { task: 'ci', refused: ['rejected-in-review'], comment: '--once more' },
      { task: 'ci', approved: [{ kind: 'ci' }, { kind: 'unreadable' }] },
      { task: 'slow', cancelled: 'working' },
      { delivered: 'main' },
    ]);
    expect(await run.fleet.replay('1')).toMatchObject({ value: { same: true } });
  });

  it('still detects a changed record after a landing was recorded', async () => {
    const database = new DatabaseSync(repositoryPlaces(run.top).store('1'));
    database.exec(
      `UPDATE record SET value = replace(value, '"cancelledBy":"ada"', '"cancelledBy":"eve"')`,
    );
    database.close();
    expect(await run.fleet.verify('1')).toMatchObject({ value: { sound: false } });
  });
});

it('names a file whose diff is too large, and a commit that is gone', async () => {
  const top = repository('huge', { 'huge.txt': `${'x'.repeat(1023)}\n`.repeat(9 * 1024) });
  const commit = git(top, 'rev-parse', 'HEAD');
  const { value: files } = await changedFiles(top, commit);
  expect(files).toMatchObject([{ path: 'huge.txt', added: 9 * 1024 }]);
  expect(await filePatch(top, commit, files[0])).toEqual({
    omitted: 'the diff of this file is larger than 8 MiB',
  });
  expect(await changedFiles(top, '1'.repeat(40))).toMatchObject({
    problem: { what: expect.stringContaining('no longer') },
  });
}, 120_000);

it('has no runs outside a git repository', async () => {
  const api = await startApi();
  try {
    expect((await api.get('/runs')).body.items).toEqual([]);
    expect((await api.get('/held-changes')).body.items).toEqual([]);
    expect((await api.get('/runs/1')).status).toBe(404);
  } finally {
    await api.close();
  }
});

it("lists a fleet's task once beside its run, takes a reply once, and erases the task with its user", async () => {
  const { top, starts } = scene();
  const { coder } = team(top);
  const Wish = defineContract('wish', Type.Object({ user: Type.String() }), {
    user: 'user',
    result: Type.Unknown(),
  });
  const lead = agent('lead', { offers: [Wish] }, (_, ctx) =>
    ctx.call(coder.contract, { task: 't1', title: 'Add a word' }),
  );
  const api = await startApi({
    cwd: top,
    fleets: [fleet({ name: 'team', agents: [coder, lead] })],
  });
  const [running, task] = [api.fleets[0], '/fleets/team/coding-agents/coder/tasks/t1'];
  const board = () => expect.poll(async () => (await api.get('/board')).body.items, WAIT);
  try {
    await running.call(Wish, { user: 'ann' });
    await board().toMatchObject([{ fleet: 'team', state: 'needs-input' }]);
    expect((await api.get('/runs/1/tasks/t1')).body.fleetTask).toEqual({
      fleet: 'team',
      agent: 'coder',
      task: 't1',
    });
    expect((await api.post(`${task}/reply`, {})).status).toBe(422);
    const reply = async () =>
      (await api.post(`${task}/reply`, { text: 'USE alpha', id: 'once' })).body.id;
    const id = await reply();
    await running.result(id);
    expect(await reply()).toEqual(id);
    expect(starts().length).toBe(2);
    await board().toMatchObject([{ fleet: 'team', state: 'landed' }]);

    // The fleet does not know of this reply, so the run is listed instead.
    await (
      await (await openRuns(top)).value.reply('1', 't1', 'USE beta')
    ).value.resumed.ended;
    await board().toMatchObject([
      { run: '1', task: 't1.2' },
      { run: '1', task: 't1' },
    ]);
    await running.forgetUser('ann');
    expect((await api.get(task)).status).toBe(404);
  } finally {
    await api.close();
  }
}, 240_000);
