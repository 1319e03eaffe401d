import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { openForge } from '../../src/features/runs/forges/index.ts';
import { documentOf } from '../features/fleet/running-fleets.ts';
import {
  forgeConformance,
  type Person,
  trackerConformance,
} from '../features/runs/forges/conformance.ts';
import { startProxy } from '../features/runs/forges/proxy.ts';
import { scratchProject } from '../manual/examples.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { type Gitea, GiteaRepository, type GiteaUser, hasGitea, startGitea } from './gitea.ts';

const PAGE_SIZE = 3;
const NEEDS = { tickets: true, merge: true, base: 'main', people: ['ada', 'bob'] };
const WORKFLOW =
  'name: CI\non: push\njobs:\n  test:\n    runs-on: any\n    steps: [{ run: "false" }]\n';

describe.skipIf(!hasGitea)('with Gitea', () => {
  let [gitea, repository]: [Gitea, GiteaRepository] = [];
  const users = {} as Record<Person, GiteaUser>;
  const branches = new Set<string>();
  const open = (env = {}) =>
    openForge({
      kind: 'gitea',
      remoteUrl: repository.remoteUrl,
      env: { GITEA_TOKEN: users.bot.token, ...env },
    });
  const push = (branch: string, file: string, where = repository): Promise<string> => {
    const isNew = !branches.has(where.path + branch) && branch !== 'main';
    branches.add(where.path + branch);
    return where.commit(
      where.owner,
      branch,
      file,
      `${where.path} ${branch} ${isNew}\n`,
      isNew ? 'main' : undefined,
    );
  };

  const tokenWith = async (...scopes: string[]): Promise<string> =>
    (await users.bot.api('POST', '/users/bot/tokens', { name: randomUUID(), scopes })).sha1;
  const lineComments = async (number: number) => {
    const all = [];
    for (let page = 1; ; page++) {
      const reviews = await users.Ada.api(
        'GET',
        `${repository.path}/pulls/${number}/reviews?page=${page}`,
      );
      if (reviews.length === 0) return all;
      for (const { id } of reviews) {
        all.push(
          ...(await users.Ada.api(
            'GET',
            `${repository.path}/pulls/${number}/reviews/${id}/comments`,
          )),
        );
      }
    }
  };
  /** Attaches a file to a comment, and links to it as Gitea's editor does. */
  const uploadTo = async (
    comment: number,
    bytes: Uint8Array,
    where = repository,
  ): Promise<string> => {
    const link = new URL(
      await where.upload(users.Ada, `comments/${comment}`, bytes),
    ).pathname.slice(1);
    await users.Ada.api('PATCH', `${where.path}/issues/comments/${comment}`, {
      body: `![](${link})`,
    });
    return link;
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
        const forge = await open({
          SKEIN_FORGE_URL: url,
          SKEIN_FORGE_TOKEN: token.value,
          SKEIN_FORGE_TOKEN_FILE: token.file,
        });
        return { ...forge, ...forge.tickets(label) };
      },
      issue: async (by, ...issue) => String(await repository.issue(users[by], ...issue)),
      label: (by, id, label, isAdded) =>
        repository[isAdded ? 'label' : 'unlabel'](users[by], Number(id), label),
      edit: (by, id, fields) => repository.edit(users[by], Number(id), fields),
      remove: (id) => users.Ada.api('DELETE', `${repository.path}/issues/${id}`),
      block: (id, blocker) => repository.block(Number(id), Number(blocker)),
      comment: (by, id, body) => repository.comment(users[by], Number(id), body),
      copyComment: async (by, id) =>
        repository.comment(users[by], Number(id), (await repository.comments(Number(id)))[0].body),
      bodies: async (id) => (await repository.comments(Number(id))).map(({ body }) => body),
      upload: async (id, bytes, place) => {
        if (place === 'comment') {
          return uploadTo(await repository.comment(users.Ada, Number(id), 'See'), bytes);
        }
        const link = await repository.upload(users.Ada, id, bytes);
        await repository.edit(users.Ada, Number(id), { body: `![](${link})` });
        return link;
      },
      foreignUpload: async (bytes) => {
        const other = await gitea.repository(users.Ada, 'foreign', {
          writers: [users.bot],
          isEmpty: true,
          isPrivate: true,
        });
        return other.upload(users.Ada, await other.issue(users.Ada, 'Secret'), bytes);
      },
    })));

  describe('as a forge', () =>
    forgeConformance(() => ({
      url: gitea.url,
      revealsApprovedCommit: true,
      open: (url) => open({ SKEIN_FORGE_URL: url }),
      openReadOnly: (url) => open({ SKEIN_FORGE_URL: url, GITEA_TOKEN: users.eve.token }),
      push: (branch, file) =>
        branch.startsWith('eve:')
          ? push(branch.slice(4), file, new GiteaRepository(gitea.url, users.eve, 'shop'))
          : push(branch, file),
      conflict: (_, file) => push('main', file),
      pullRequest: async (by, head, base) =>
        (await users[by].api('POST', `${repository.path}/pulls`, { head, base, title: 'Theirs' }))
          .number,
      stored: async (number) => {
        const { title, body, base } = await users.Ada.api(
          'GET',
          `${repository.path}/pulls/${number}`,
        );
        return { title, body, base: base.ref };
      },
      edit: (by, number, fields) =>
        fields.base === undefined
          ? repository.edit(users[by], number, fields)
          : users[by].api('PATCH', `${repository.path}/pulls/${number}`, fields),
      setDraft: (number, isDraft) =>
        repository.edit(users.Ada, number, { title: `${isDraft ? 'WIP: ' : ''}Fix the total` }),
      comment: (by, ...comment) => repository.comment(users[by], ...comment),
      review: (by, number, state, ...rest) =>
        repository.review(
          users[by],
          number,
          state === 'CHANGES_REQUESTED' ? 'REQUEST_CHANGES' : state,
          ...rest,
        ),
      reply: (by, number, path, body) =>
        repository.review(users[by], number, 'COMMENT', '', [{ path, line: 1, body }]),
      ownComments: async (number) =>
        [...(await repository.comments(number)), ...(await lineComments(number))]
          .filter(({ user }) => user.login === 'bot')
          .map(({ body, path }) => ({ body, file: path })),
      status: (commit, name, state, summary) =>
        state === 'cancelled'
          ? repository.status(commit, name, 'failure', 'Has been cancelled')
          : repository.status(commit, name, state, summary),
      upload: async (number, bytes, path) => {
        if (path === undefined) {
          return uploadTo(await repository.comment(users.Ada, number, 'See'), bytes);
        }
        await repository.review(users.Ada, number, 'COMMENT', '', [{ path, line: 1, body: 'See' }]);
        return uploadTo((await lineComments(number)).at(-1).id, bytes);
      },
    })));

  it("reads every page of a pull request's checks and reviews, and reports a draft's conflict state as unknown", async () => {
    const head = await push('many', 'many.txt');
    const forge = await open();
    const { number } = await forge.publish({
      branch: 'many',
      base: 'main',
      title: 'WIP: Many',
      body: '',
    });
    await repository.review(users.eve, number, 'PENDING', 'Unsent', [
      { path: 'many.txt', line: 1, body: 'Unsent' },
    ]);
    for (let i = 0; i <= PAGE_SIZE; i++) {
      await repository.status(head, `check ${i}`, 'success');
      await repository.review(users.bob, number, 'COMMENT', `Review ${i}`);
    }
    await forge.read(number);
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 60_000);
    const { checks, comments, hasConflict } = await forge
      .read(number)
      .finally(() => now.mockRestore());
    expect(checks.length).toEqual(PAGE_SIZE + 1);
    expect(comments.length).toEqual(PAGE_SIZE + 1);
    expect(hasConflict).toBeNull();
  });

  it('finds its closed pull request behind a page of others, and opens a new one for a new commit', async () => {
    const forge = await open();
    const draft = {
      branch: 'buried',
      base: 'main',
      title: 'Buried',
      body: '',
      head: await push('buried', 'buried.txt'),
    };
    const { number } = await forge.publish(draft);
    await repository.edit(users.Ada, number, { state: 'closed' });
    await push('later', 'later.txt');
    for (let i = 0; i <= PAGE_SIZE; i++) {
      const later = await users.Ada.api('POST', `${repository.path}/pulls`, {
        head: 'later',
        base: 'main',
        title: 'Later',
      });
      await repository.edit(users.Ada, later.number, { state: 'closed' });
    }
    expect(await forge.publish(draft)).toMatchObject({ number, isNew: false });
    const head = await push('buried', 'more.txt');
    // This date ends the search.
    expect(
      Date.parse((await users.bot.api('GET', `${repository.path}/git/commits/${head}`)).created),
    ).toBeGreaterThan(0);
    expect(await forge.publish({ ...draft, head })).toMatchObject({ isNew: true });
  });

  it("finds who reopened a pull request behind pages of hidden events, and treats a check's warning as skipped", async () => {
    const head = await push('hidden', 'hidden.txt');
    const forge = await open();
    const { number } = await forge.publish({
      branch: 'hidden',
      base: 'main',
      title: 'Hidden',
      body: '',
    });
    const lines = Array.from({ length: 2 * PAGE_SIZE }, () => ({
      path: 'hidden.txt',
      line: 1,
      body: 'Line',
    }));
    await repository.review(users.eve, number, 'PENDING', 'Unsent', lines);
    for (const state of ['closed', 'open'] as const) {
      await repository.edit(users.bob, number, { state });
    }
    await repository.status(head, 'lint', 'warning');
    await repository.status(head, 'older Actions', 'success', 'Has been skipped');
    expect(await forge.read(number)).toMatchObject({
      reopenedBy: 'bob',
      checks: [{ state: 'skipped' }, { state: 'skipped' }],
    });
  });

  it("replies on the old side of a diff, finishes a half-sent reply, and never submits a user's pending review", async () => {
    await push('replies', 'README.md');
    const forge = await open();
    const { number } = await forge.publish({
      branch: 'replies',
      base: 'main',
      title: 'Replies',
      body: '',
    });
    const comments = ['old', 'new'].map((side) => ({
      path: 'README.md',
      [`${side}_position`]: 1,
      body: side,
    }));
    await users.Ada.api('POST', `${repository.path}/pulls/${number}/reviews`, {
      event: 'COMMENT',
      comments,
    });
    const before = (await forge.read(number)).comments;
    const [{ thread }, other] = before;
    expect(other.thread).not.toBe(thread);
    const unsent = (body: string) =>
      repository.review(users.bot, number, 'PENDING', 'Unsent', [
        { path: 'README.md', line: 1, body },
      ]);
    // Gitea stores a reply in an unsent review before it submits that review.
    await unsent('<!-- skein:comment first -->\n\nFirst');
    await forge.comment!(number, 'first', 'First', thread);
    await unsent('Thinking');
    await forge.comment!(number, 'second', 'Second', thread);
    expect((await lineComments(number)).filter(({ user }) => user.login === 'bot')).toMatchObject([
      { body: expect.stringMatching(/First$/), position: 0, original_position: 1 },
    ]);
    expect(await repository.comments(number)).toMatchObject([
      { body: expect.stringMatching(/Second$/) },
    ]);
    expect((await forge.read(number)).comments).toEqual(before);
  });

  it.each([
    ['APPROVED', 'REQUEST_CHANGES'],
    ['REQUEST_CHANGES', 'APPROVED'],
  ])('does not revive a review %s when the later one is dismissed', async (...events) => {
    const branch = `dismissed-${events[0]}`;
    await push(branch, 'dismissed.txt');
    const forge = await open();
    const { number } = await forge.publish({ branch, base: 'main', title: 'Dismissed', body: '' });
    const reviews = `${repository.path}/pulls/${number}/reviews`;
    await users.bob.api('POST', reviews, { event: events[0], body: 'First' });
    const { id } = await users.bob.api('POST', reviews, { event: events[1], body: 'Second' });
    await users.Ada.api('POST', `${reviews}/${id}/dismissals`, { message: 'Outdated' });
    expect((await forge.read(number)).comments.map(({ review }) => review)).toEqual([
      'commented',
      'commented',
    ]);
  });

  it('names each scope that the access token lacks', async () => {
    const missing = async (env: object) => (await (await open(env)).checkAccess!(NEEDS)).missing;
    for (const [scopes, expected] of [
      [
        ['read:repository', 'read:issue', 'read:user'],
        ['write:repository', 'write:issue'],
      ],
      [['write:issue'], ['read:user', 'write:repository']],
    ]) {
      expect(await missing({ GITEA_TOKEN: await tokenWith(...scopes) })).toEqual(expected);
    }
    expect(await missing({ SKEIN_FORGE_REPOSITORY: 'Ada/absent' })).toEqual([
      'write access to Ada/absent',
    ]);
  });

  it('skein watch refuses to start without a required permission, but only warns of other setup problems or an outage', async () => {
    const settings = `forge: gitea
watch: { people: [ADA], base: main }
checks: [{ command: sh -n agent.sh, kind: build }]
agents: { script: { command: sh agent.sh, price: 1 } }\n`;
    const project = scratchProject({
      git: true,
      files: { 'agent.sh': '', 'skein.yaml': settings },
    });
    const place = await gitea.repository(users.Ada, 'start', {
      writers: [users.bob, users.bot],
      isEmpty: true,
      isPrivate: true,
    });
    await using proxy = await startProxy(gitea.url);
    await project.run(`git remote add origin ${place.remoteUrl.replace(gitea.url, proxy.url)}`);
    const command = (token: string) =>
      `GITEA_TOKEN=${token} exec skein watch --agent script --no-sandbox`;
    const token = await tokenWith('write:repository', 'read:issue');
    expect((await documentOf(project, command(token), 4)).what).toBe(
      'the token for gitea lacks: read:user, write:issue',
    );

    for (const [fault, warning] of [
      [null, /"warning".* and bob could/],
      [{ status: 503 }, /"warning".*were not checked.*503/],
    ] as const) {
      proxy.fault = fault;
      project.write({ '../log': '' });
      const running = project.start(`${command(users.bot.token)} > ../log`);
      await expect
        .poll(() => project.read('../log'), { timeout: 180_000, interval: 200 })
        .toContain('"watching"');
      expect(project.read('../log')).toMatch(warning);
      expect((await running.stop()).code).toBe(0);
    }
  });

  it('works in a private repository with a protected base branch, and warns of its limitations there', async () => {
    const { Ada, bob, bot } = users;
    const place = await gitea.repository(Ada, 'guarded', { writers: [bob, bot], isPrivate: true });
    const forge = await open({ SKEIN_FORGE_REPOSITORY: 'Ada/guarded' });
    const warnings = async (needs = {}, client = forge) =>
      (await client.checkAccess!({ ...NEEDS, ...needs })).warnings;
    const [edits, unnamed] = [
      expect.stringContaining('who edited'),
      expect.stringMatching(/description.* bob could/),
    ];
    expect(await warnings({ people: ['ada'] }, await open())).toEqual([edits]);
    expect(await warnings({ people: ['ada'] })).toEqual([edits, unnamed]);
    const id = await place.issue(Ada, 'Title');
    expect(await warnings({ people: ['ada'] })).toEqual([edits, unnamed]);
    expect(await warnings({ people: ['ada'], tickets: false })).toEqual([edits]);

    await place.commit(Ada, 'main', '.gitea/workflows/ci.yml', WORKFLOW);
    await place.commit(Ada, 'release/1', 'a.txt', 'a\n', 'main');
    const allowlists = {
      enable_merge_whitelist: true,
      enable_approvals_whitelist: true,
      approvals_whitelist_username: ['Ada'],
    };
    await Ada.api('POST', `${place.path}/branch_protections`, {
      rule_name: 'release/*',
      ...allowlists,
    });
    const logs = expect.stringContaining('logs of failed CI jobs');
    expect(await warnings({ base: 'release/1' })).toEqual([
      edits,
      logs,
      expect.stringContaining('bot may not merge into release/1'),
    ]);
    expect(await warnings({ base: 'release/1', merge: false })).toEqual([edits, logs]);
    const owners = await open({ SKEIN_FORGE_REPOSITORY: 'Ada/guarded', GITEA_TOKEN: Ada.token });
    expect(await warnings({ tickets: false }, owners)).toEqual([edits]);

    await place.commit(Ada, 'work', 'b.txt', 'b\n', 'main');
    const { number } = await forge.publish({
      branch: 'work',
      base: 'release/1',
      title: 'Work',
      body: '',
    });
    await place.review(bob, number, 'REQUEST_CHANGES', 'Not yet');
    expect((await forge.read(number)).comments).toMatchObject([
      { authors: ['bob'], isFromWriter: true },
    ]);
    const bytes = Uint8Array.of(1, 2, 255);
    const { id: review } = (await Ada.api('GET', `${place.path}/issues/${number}/timeline`)).find(
      ({ type }) => type === 'review',
    );
    expect(await forge.download!(number, await uploadTo(review, bytes, place), 3)).toEqual({
      bytes,
    });
    expect(
      await forge.tickets('any').download!(String(id), await place.upload(Ada, id, bytes), 3),
    ).toEqual({ bytes });
  });

  it.for(['public', 'private'])(
    "never attributes a collaborator's edit in a %s repository to the original author",
    async (name) => {
      const { Ada, bob, bot } = users;
      const place = await gitea.repository(Ada, name, {
        writers: [bot],
        isPrivate: name === 'private',
      });
      const forge = await open({ SKEIN_FORGE_REPOSITORY: `Ada/${name}` });
      const id = await place.issue(Ada, 'Title', 'Text', ['skein']);
      const read = async () => (await forge.tickets('skein').read(String(id)))!;
      expect((await read()).authors).toEqual(['ada']);
      await Ada.api('PUT', `${place.path}/collaborators/bob`, { permission: 'write' });
      expect((await read()).authors).toEqual(name === 'private' ? ['ada', 'bob'] : ['ada']);

      await place.commit(Ada, 'work', 'a.txt', 'a\n', 'main');
      const { number } = await forge.publish({
        branch: 'work',
        base: 'main',
        title: 'Work',
        body: '',
      });
      for (const each of [id, number]) {
        for (const text of ['Kept', 'Edit me']) await place.comment(Ada, each, text);
      }
      const review = await place.review(Ada, number, 'COMMENT', 'Edit me', [
        { path: 'a.txt', line: 1, body: 'Edit me' },
      ]);
      const texts = [];
      for (const path of [
        `issues/${id}/timeline`,
        `pulls/${number}/reviews/${review}/comments`,
        `issues/${number}/timeline`,
        `issues/${number}/timeline?page=2`,
      ]) {
        texts.push(...((await bob.api('GET', `${place.path}/${path}`)) ?? []));
      }
      const targets = new Set(
        texts.filter(({ body }) => body === 'Edit me').map((each) => each.id),
      );
      expect(targets.size).toBe(4);
      await delay(1000); // Gitea's times have whole seconds
      for (const each of targets) {
        await bob.api('PATCH', `${place.path}/issues/comments/${each}`, { body: 'Intruder' });
      }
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
    },
  );

  it('authenticates git to a private repository, follows a rename, and does not mistake a lost permission for a deleted ticket', async () => {
    const secret = await gitea.repository(users.Ada, 'secret', {
      writers: [users.bot],
      isPrivate: true,
    });
    const id = String(await secret.issue(users.Ada, 'Title', '', ['skein']));
    const forge = await open({ SKEIN_FORGE_REPOSITORY: 'ada/secret' });
    const env = {
      PATH: process.env.PATH,
      HOME: temporaryDirectory('home'),
      GIT_TERMINAL_PROMPT: '0',
    };
    const list = (more = {}) =>
      execFileSync('git', ['ls-remote', secret.remoteUrl], {
        env: { ...env, ...more },
        cwd: env.HOME,
        stdio: 'pipe',
      });
    expect(() => list()).toThrow(/Username/);
    expect(String(list(await forge.gitEnvironment()))).toContain('refs/heads/main');

    await users.Ada.api('PATCH', secret.path, { name: 'renamed' });
    await forge.tickets('skein').comment(id, 'status', 'Working');
    expect(await users.Ada.api('GET', `/repos/Ada/renamed/issues/${id}/comments`)).toHaveLength(1);
    await users.Ada.api('DELETE', '/repos/Ada/renamed/collaborators/bot');
    await expect(forge.tickets('skein').read(id)).rejects.toMatchObject({ code: 'refused' });
  });

  it('gets the log of a job of Gitea Actions, which only an owner may find', async () => {
    const head = await repository.commit(
      users.Ada,
      'actions',
      '.gitea/workflows/ci.yml',
      WORKFLOW,
      'main',
    );
    // The test plays the runner, in the JSON form of its protocol.
    let identity = {};
    const call = async (method: string, body: object) => {
      const headers = { 'content-type': 'application/json', ...identity };
      const url = `${gitea.url}/api/actions/runner.v1.RunnerService/${method}`;
      return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json();
    };
    const { token } = await users.Ada.api(
      'POST',
      `${repository.path}/actions/runners/registration-token`,
    );
    const { runner } = await call('Register', { name: 'test', token, labels: ['any'] });
    identity = { 'x-runner-uuid': runner.uuid, 'x-runner-token': runner.token };
    const task = await vi.waitUntil(async () => (await call('FetchTask', {})).task, {
      timeout: 60_000,
    });
    const output = [
      'x'.repeat(20_000),
      'FAIL total',
      '  ❌  Failure - Main false',
      ...Array(50).fill('clean-up '.repeat(100)),
    ];
    const rows = output.map((content) => ({ time: new Date().toISOString(), content }));
    await call('UpdateLog', { taskId: task.id, index: 0, rows, noMore: true });
    await call('UpdateTask', { state: { id: task.id, result: 'RESULT_FAILURE' } });

    expect(await (await open()).log(head, 'CI / test (push)')).toBeNull();
    const log = await (await open({ GITEA_TOKEN: users.Ada.token })).log(head, 'CI / test (push)');
    expect(log).toMatch(/^\[…\]x{15000,16000}\nFAIL total\n {2}❌ {2}Failure - Main false\n\[…\]$/);

    const forge = await open();
    const cancelled = await repository.commit(users.Ada, 'actions', 'first.txt', 'first\n');
    const { number } = await forge.publish({
      branch: 'actions',
      base: 'main',
      title: 'Actions',
      body: '',
    });
    const next = await vi.waitUntil(async () => (await call('FetchTask', {})).task, {
      timeout: 60_000,
    });
    await call('UpdateTask', { state: { id: next.id, result: 'RESULT_CANCELLED' } });
    expect(await forge.read(number)).toMatchObject({
      head: cancelled,
      checks: [{ state: 'cancelled' }],
    });
  });
});
