import { execFileSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { openForge } from '../../src/features/forges/index.ts';
import { forgeConformance, type Person, trackerConformance } from '../features/forges/conformance.ts';
import { temporary } from '../features/run/repositories.ts';
import { type Gitea, GiteaRepository, type GiteaUser, hasGitea, startGitea } from './gitea.ts';

const PAGE_SIZE = 3;

describe.skipIf(!hasGitea)('with Gitea', () => {
  let [gitea, repository]: [Gitea, GiteaRepository] = [];
  const users = {} as Record<Person, GiteaUser>;
  const branches = new Set<string>();
  const open = (env = {}) =>
    openForge({ kind: 'gitea', remoteUrl: repository.remoteUrl, env: { GITEA_TOKEN: users.bot.token, ...env } });
  const push = (branch: string, file: string, where = repository): Promise<string> => {
    const isNew = !branches.has(where.path + branch) && branch !== 'main';
    branches.add(where.path + branch);
    return where.commit(where.owner, branch, file, `${where.path} ${branch} ${isNew}\n`, isNew ? 'main' : undefined);
  };

  beforeAll(async () => {
    gitea = await startGitea(`[api]\nMAX_RESPONSE_ITEMS = ${PAGE_SIZE}`);
    for (const name of ['Ada', 'bob', 'eve', 'bot'] as const) users[name] = await gitea.user(name);
    repository = await gitea.repository(users.Ada, 'shop', { writers: [users.bob, users.bot] });
    await users.eve.api('POST', `${repository.path}/forks`, {});
  });
  afterAll(() => gitea?.[Symbol.asyncDispose]());

  describe('as a tracker', () =>
    trackerConformance(() => ({
      url: gitea.url,
      token: users.bot.token,
      manyCount: PAGE_SIZE + 1,
      revealsEditors: false,
      account: (person) => person.toLowerCase(),
      open: async (url, label, token) => {
        const forge = await open({ SKEIN_FORGE_URL: url, SKEIN_FORGE_TOKEN: token.value, SKEIN_FORGE_TOKEN_FILE: token.file });
        return { ...forge, ...forge.tickets(label) };
      },
      issue: async (by, ...issue) => String(await repository.issue(users[by], ...issue)),
      label: (by, id, label, isAdded) => repository[isAdded ? 'label' : 'unlabel'](users[by], Number(id), label),
      edit: (by, id, fields) => repository.edit(users[by], Number(id), fields),
      remove: (id) => users.Ada.api('DELETE', `${repository.path}/issues/${id}`),
      block: (id, blocker) => repository.block(Number(id), Number(blocker)),
      comment: (by, id, body) => repository.comment(users[by], Number(id), body),
      copyComment: async (by, id) => repository.comment(users[by], Number(id), (await repository.comments(Number(id)))[0].body),
      bodies: async (id) => (await repository.comments(Number(id))).map(({ body }) => body),
    })));

  describe('as a forge', () =>
    forgeConformance(() => ({
      url: gitea.url,
      open: (url) => open({ SKEIN_FORGE_URL: url }),
      push: (branch, file) =>
        branch.startsWith('eve:')
          ? push(branch.slice(4), file, new GiteaRepository(gitea.url, users.eve, 'shop'))
          : push(branch, file),
      conflict: (_, file) => push('main', file),
      pullRequest: async (by, head, base) =>
        (await users[by].api('POST', `${repository.path}/pulls`, { head, base, title: 'Theirs' })).number,
      stored: async (number) => {
        const { title, body, base } = await users.Ada.api('GET', `${repository.path}/pulls/${number}`);
        return { title, body, base: base.ref };
      },
      edit: (by, ...edit) => repository.edit(users[by], ...edit),
      comment: (by, ...comment) => repository.comment(users[by], ...comment),
      review: (by, number, state, ...rest) =>
        repository.review(users[by], number, state === 'CHANGES_REQUESTED' ? 'REQUEST_CHANGES' : state, ...rest),
      status: (...status) => repository.status(...status),
    })));

  it('reads every page of checks and reviews past hidden ones, and takes a draft for undecided', async () => {
    const head = await push('many', 'many.txt');
    const forge = await open();
    const { number } = await forge.publish({ branch: 'many', base: 'main', title: 'WIP: Many', body: '' });
    await repository.review(users.eve, number, 'PENDING', 'Unsent', [{ path: 'many.txt', line: 1, body: 'Unsent' }]);
    for (let i = 0; i <= PAGE_SIZE; i++) {
      await repository.status(head, `check ${i}`, 'success');
      await repository.review(users.bob, number, 'COMMENT', `Review ${i}`);
    }
    await forge.read(number);
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 60_000);
    const { checks, comments, hasConflict } = await forge.read(number).finally(() => now.mockRestore());
    expect([checks.length, comments.length, hasConflict]).toEqual([PAGE_SIZE + 1, PAGE_SIZE + 1, null]);
  });

  it.for(['public', 'private'])("never takes what a collaborator edited in a %s repository for its author's", async (name) => {
    const { Ada, bob, bot } = users;
    const place = await gitea.repository(Ada, name, { writers: [bot], isPrivate: name === 'private' });
    const forge = await open({ SKEIN_FORGE_REPOSITORY: `Ada/${name}` });
    const id = await place.issue(Ada, 'Title', 'Text', ['skein']);
    const read = async () => (await forge.tickets('skein').read(String(id)))!;
    expect((await read()).authors).toEqual(['ada']);
    await Ada.api('PUT', `${place.path}/collaborators/bob`, { permission: 'write' });
    expect((await read()).authors).toEqual(name === 'private' ? ['ada', 'bob'] : ['ada']);

    await place.commit(Ada, 'work', 'a.txt', 'a\n', 'main');
    const { number } = await forge.publish({ branch: 'work', base: 'main', title: 'Work', body: '' });
    for (const each of [id, number]) for (const text of ['Kept', 'Edit me']) await place.comment(Ada, each, text);
    const review = await place.review(Ada, number, 'COMMENT', 'Edit me', [{ path: 'a.txt', line: 1, body: 'Edit me' }]);
    const texts = [];
    for (const path of [
      `issues/${id}/timeline`,
      `pulls/${number}/reviews/${review}/comments`,
      `issues/${number}/timeline`,
      `issues/${number}/timeline?page=2`,
    ])
      texts.push(...((await bob.api('GET', `${place.path}/${path}`)) ?? []));
    const targets = new Set(texts.filter(({ body }) => body === 'Edit me').map((each) => each.id));
    expect(targets.size).toBe(4);
    await delay(1000); // Gitea's times have whole seconds
    for (const each of targets) await bob.api('PATCH', `${place.path}/issues/comments/${each}`, { body: 'Intruder' });
    await place.edit(bob, id, { body: 'Intruder' });
    const ticket = await read();
    expect(ticket.authors).toEqual(['ada', name === 'private' ? 'bob' : '']);
    const comments = [...ticket.comments, ...(await forge.read(number)).comments];
    expect(comments.map(({ text, authors }) => `${text}: ${authors.join()}`)).toEqual([
      'Kept: ada',
      'Intruder: ada,',
      'Kept: ada',
      'Intruder: ada,',
      'Intruder: ada,',
      'Edit me: ada',
    ]);
  });

  it('lets git into a private repository, follows its new name, and does not take a lost permission for a deleted ticket', async () => {
    const secret = await gitea.repository(users.Ada, 'secret', { writers: [users.bot], isPrivate: true });
    const id = String(await secret.issue(users.Ada, 'Title', '', ['skein']));
    const forge = await open({ SKEIN_FORGE_REPOSITORY: 'ada/secret' });
    const env = { PATH: process.env.PATH, HOME: temporary('home'), GIT_TERMINAL_PROMPT: '0' };
    const list = (more = {}) =>
      execFileSync('git', ['ls-remote', secret.remoteUrl], { env: { ...env, ...more }, cwd: env.HOME, stdio: 'pipe' });
    expect(() => list()).toThrow(/Username/);
    expect(String(list(await forge.gitEnvironment()))).toContain('refs/heads/main');

    await users.Ada.api('PATCH', secret.path, { name: 'renamed' });
    await forge.tickets('skein').comment(id, 'status', 'Working');
    expect(await users.Ada.api('GET', `/repos/Ada/renamed/issues/${id}/comments`)).toHaveLength(1);
    await users.Ada.api('DELETE', '/repos/Ada/renamed/collaborators/bot');
    await expect(forge.tickets('skein').read(id)).rejects.toMatchObject({ code: 'refused' });
  });

  it('gets the log of a job of Gitea Actions, which only an owner may find', async () => {
    const workflow = 'name: CI\non: push\njobs:\n  test:\n    runs-on: any\n    steps: [{ run: "false" }]\n';
    const head = await repository.commit(users.Ada, 'actions', '.gitea/workflows/ci.yml', workflow, 'main');
    // The test plays the runner, in the JSON form of its protocol.
    let identity = {};
    const call = async (method: string, body: object) => {
      const headers = { 'content-type': 'application/json', ...identity };
      const url = `${gitea.url}/api/actions/runner.v1.RunnerService/${method}`;
      return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json();
    };
    const { token } = await users.Ada.api('POST', `${repository.path}/actions/runners/registration-token`);
    const { runner } = await call('Register', { name: 'test', token, labels: ['any'] });
    identity = { 'x-runner-uuid': runner.uuid, 'x-runner-token': runner.token };
    const task = await vi.waitUntil(async () => (await call('FetchTask', {})).task, { timeout: 60_000 });
    const rows = ['x'.repeat(7000), 'FAIL total'].map((content) => ({ time: new Date().toISOString(), content }));
    await call('UpdateLog', { taskId: task.id, index: 0, rows, noMore: true });
    await call('UpdateTask', { state: { id: task.id, result: 'RESULT_FAILURE' } });

    expect(await (await open()).log(head, 'CI / test (push)')).toBeNull();
    const log = await (await open({ GITEA_TOKEN: users.Ada.token })).log(head, 'CI / test (push)');
    expect([log?.length, log?.[0], log?.trim().endsWith('FAIL total')]).toEqual([6000, '…', true]);
  });
});
