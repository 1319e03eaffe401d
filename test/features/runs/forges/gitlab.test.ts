import { execFileSync } from 'node:child_process';
import { buildSchema } from 'graphql';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type ForgeClient, openForge } from '../../../../src/features/runs/forges/index.ts';
import { forgeConformance, trackerConformance } from './conformance.ts';
import { type GitLabProject, PATH, PROJECT_ID } from './gitlab-project.ts';
import { checkExchange, checkGraphqlSchema, hasGitLabSchemas } from './gitlab-schemas.ts';
import { type GitLabServer, PREFIX, SCHEMA, startGitLab } from './gitlab-server.ts';

let gitlab: GitLabServer;
let project: GitLabProject;
const issue = (id: string) => project.issues.get(Number(id));
const request = (number: number) => project.requests.get(number);
const written = (item) => item.notes.filter(({ action }) => action === undefined);
const open = (url = gitlab.url, env = {}) =>
  openForge({
    kind: 'gitlab',
    remoteUrl: `git@git.example:${PATH}.git`,
    env: { SKEIN_FORGE_URL: url + PREFIX, GITLAB_TOKEN: gitlab.token('bot'), ...env },
  });

beforeAll(async () => void ({ project } = gitlab = await startGitLab()));
afterEach(() => expect([...new Set(gitlab.violations.splice(0))]).toEqual([]));
afterAll(() => gitlab[Symbol.asyncDispose]());

describe('GitLab as a tracker', () =>
  trackerConformance(() => ({
    url: gitlab.url,
    token: gitlab.token('bot'),
    manyCount: 101,
    revealsEditors: true,
    account: (person) => person.toLowerCase(),
    open: async (url, label, token) => {
      const forge = await open(url, {
        SKEIN_FORGE_TOKEN: token.value,
        SKEIN_FORGE_TOKEN_FILE: token.file,
      });
      return { ...forge, ...forge.tickets(label) };
    },
    issue: (...fields) => String(project.issue(...fields).iid),
    label: (by, id, ...change) => project.label(by, issue(id), ...change),
    edit: (by, id, fields) => project.edit(by, issue(id), fields),
    remove: (id) => project.issues.delete(Number(id)),
    block: (id, blocker) => issue(id).blockers.push(issue(blocker)),
    comment: (by, id, body) => project.note(by, issue(id), body),
    copyComment: (by, id) => project.note(by, issue(id), written(issue(id))[0].body),
    bodies: (id) => written(issue(id)).map(({ body }) => body),
    upload: (_id, bytes) => project.upload(bytes),
    foreignUpload: (bytes) => `${gitlab.url}${PREFIX}/-/project/99${project.upload(bytes)}`,
  })));

describe('GitLab as a forge', () =>
  forgeConformance(() => ({
    url: gitlab.url,
    revealsApprovedCommit: true,
    open: (url) => open(url),
    openReadOnly: (url) => open(url, { GITLAB_TOKEN: gitlab.token('reader') }),
    push: (branch, file) => project.push(branch, { [file]: `${branch}\n` }),
    conflict: (_number, file) => project.push('main', { [file]: 'Other\n' }),
    pullRequest: (by, head, base) => project.mergeRequest(by, head, base, 'Theirs').iid,
    stored: (number) => ({
      title: request(number).title,
      body: request(number).body,
      base: request(number).base,
    }),
    edit: (by, number, fields) => project.edit(by, request(number), fields),
    setDraft: (number, isDraft) =>
      project.edit('Ada', request(number), { title: `${isDraft ? 'Draft: ' : ''}Fix the total` }),
    comment: (by, number, body) => project.note(by, request(number), body),
    // The comments of an unsent review are no notes yet.
    review: (by, number, state, ...texts) =>
      state === 'PENDING' || project.review(by, request(number), state, ...texts),
    reply: (by, number, _file, body) =>
      project.reply(
        by,
        request(number),
        request(number).notes.find((each) => each.position),
        body,
      ),
    ownComments: (number) =>
      written(request(number)).flatMap(({ by, body, position }) =>
        by === 'bot' ? { body, file: position?.newPath } : [],
      ),
    status: (commit, name, state, summary) =>
      project.status(
        commit,
        name,
        { failure: 'failed', cancelled: 'canceled' }[state] ?? state,
        summary,
      ),
    upload: (_number, bytes) => project.upload(bytes),
  })));

describe('GitLab', () => {
  let [forge, branch, head]: [ForgeClient, string, string] = [];
  let serial = 0;
  const publish = async (fields = {}) =>
    request(
      (await forge.publish({ branch, base: 'main', title: 'Fix', body: 'Text', ...fields })).number,
    );
  const states = async ({ iid }) =>
    Object.fromEntries((await forge.read(iid)).checks.map(({ name, state }) => [name, state]));
  const reviews = async ({ iid }) =>
    (await forge.read(iid)).comments.filter(({ review }) => review !== undefined);
  beforeEach(async () => {
    forge = await open();
    branch = `work/${++serial}`;
    head = project.push(branch, { [`work-${serial}.txt`]: 'New\n' });
    project.quickActions.length = 0;
  });
  afterEach(() => {
    Object.assign(project.settings, {
      visibility: 'private',
      squash_option: 'default_off',
      merge_trains_enabled: undefined,
    });
    Object.assign(gitlab.instance, { version: '18.9.0', edition: 'paid', scopes: ['api'] });
  });

  it('posts text without triggering quick actions such as /close or draft status, and reads "/skein retry" as a comment', async () => {
    const body = '/close\n\n/MERGE\r\n\r/label ~urgent\n/mer\rge\n/usr/bin/env stays\n\n/shrug';
    const item = await publish({
      title: 'Draft: a new policy',
      body,
      template: '/assign me\n\n## Summary\n\n## Risk\n/draft',
    });
    await publish({ title: '[draft] policy', body: `${body}\n/approve` });
    const ticket = project.issue('Ada', 'Title', '', []);
    for (const text of [body, body, `/approve\n${body}`]) {
      await forge.comment!(item.iid, 'note', text);
      await forge.tickets('any').comment(String(ticket.iid), 'note', text);
    }
    await forge.comment!(
      item.iid,
      'reply',
      body,
      project.lineNote('Ada', item, 'Why?', `work-${serial}.txt`, 1).discussion,
    );
    expect(project.quickActions).toEqual([]);
    expect(item.title).toBe('"[draft]" policy');
    expect((await forge.read(item.iid)).isDraft).toBe(false);
    expect(item.body).toContain('\n/usr/bin/env stays');
    expect(item.body).not.toContain('An earlier description');
    project.note('Ada', ticket, '/skein retry\n/close');
    expect(project.quickActions).toEqual([['Ada', 'close']]);
    expect((await forge.tickets('any').read(String(ticket.iid)))!.comments).toMatchObject([
      { text: '/skein retry' },
    ]);
  });

  it('trusts no edited, imported or orphaned text, and leaves out internal notes', async () => {
    const ticket = project.issue('Ada', 'Title', '- [ ] Step', ['trust']);
    project.edit('bob', ticket, { body: '- [x] Step\nAnd more' });
    const edited = project.note('Ada', ticket, 'Text');
    for (const by of ['bob', 'Ada']) project.editNote(by, edited, `Edited by ${by}`);
    project.note('Ada', ticket, 'From elsewhere', { imported: true });
    project.note('ghost', ticket, 'From a deleted account');
    project.note('Ada', ticket, 'Between us', { internal: true });
    const read = () => forge.tickets('trust').read(String(ticket.iid));
    expect(await read()).toMatchObject({
      authors: ['ada', 'bob'],
      comments: [{ authors: ['ada', ''] }, { authors: [''] }, { authors: [''] }],
    });
    // The label is back, but its event has not been written yet.
    project.label('Ada', ticket, 'trust', false);
    Object.assign(ticket, { imported: true, labels: ['trust'] });
    expect(await read()).toMatchObject({ authors: ['', 'bob'], isActive: true, labelledBy: '' });
  });

  it('takes a confidential issue only in a private project', async () => {
    const id = String(
      Object.assign(project.issue('Ada', 'Secret', '', ['secret']), { confidential: true }).iid,
    );
    const tracker = forge.tickets('secret');
    expect([...(await tracker.versions()).keys()]).toEqual([id]);
    project.settings.visibility = 'internal';
    expect(await tracker.versions()).toEqual(new Map());
    expect((await tracker.read(id))!.isActive).toBe(false);
  });

  it('does not mistake an inaccessible project for a deleted ticket', async () => {
    const other = await open(gitlab.url, { SKEIN_FORGE_REPOSITORY: 'acme/hidden' });
    await expect(other.tickets('any').read('1')).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('Project Not Found'),
    });
    expect(
      (await other.checkAccess!({ tickets: true, merge: false, base: 'main', people: [] })).missing,
    ).toEqual(['the role Developer in acme/hidden, which the token cannot see']);
  });

  it('reads each kind of job, also in child pipelines, and its log', async () => {
    const item = await publish();
    const log = 'section_start:1:step_script\r\u001B[0K\u001B[31mError: 1 is not 2\u001B[0m\n';
    const child = project.pipeline({ sha: head, source: 'parent_pipeline', status: 'failed' }, [
      { name: 'unit', status: 'failed', log },
    ]);
    const other = { id: 1, sha: 'a', ref: 'main', source: 'pipeline', status: 'running' };
    project.pipeline({ sha: head, ref: branch, status: 'failed' }, [
      { name: 'superseded', status: 'failed' },
    ]);
    project.pipeline({ sha: head, ref: branch, status: 'failed' }, [
      { name: 'build', status: 'success' },
      { name: 'lint', status: 'failed', allow_failure: true },
      { name: 'deploy', status: 'manual', allow_failure: true },
      { name: 'after deploy', status: 'created' },
      { name: 'gate', status: 'manual' },
      { name: 'later', status: 'skipped' },
      { name: 'stopped', status: 'canceled' },
      { name: 'no runner', status: 'failed', failure_reason: 'stuck_or_timeout_failure' },
      { name: 'tests', status: 'success', downstream_pipeline: child },
      { name: 'other project', status: 'running', downstream_pipeline: other },
    ]);
    project.status(head, 'scanner', 'success');
    expect(await states(item)).toEqual({
      build: 'passed',
      lint: 'skipped',
      deploy: 'skipped',
      'after deploy': 'skipped',
      gate: 'pending',
      later: 'skipped',
      stopped: 'cancelled',
      'no runner': 'cancelled',
      'tests / unit': 'failed',
      'other project': 'pending',
      scanner: 'passed',
    });
    expect((await (await open()).log(head, 'tests / unit'))!.trim()).toBe('Error: 1 is not 2');
    for (const name of ['scanner', 'build', 'unknown']) {
      expect(await forge.log(head, name)).toBeNull();
    }
  });

  it('counts a merged-results pipeline only for its source commit, and reports a pipeline without jobs as a check', async () => {
    const item = await publish();
    const ref = `refs/merge-requests/${item.iid}/merge`;
    project.pipeline({ sha: head, ref: 'other', status: 'failed' }, [
      { name: 'nightly', status: 'failed' },
    ]);
    project.pipeline({ sha: head, ref: branch, status: 'success' }, [
      { name: 'test', status: 'success' },
    ]);
    project.pipeline({ sha: 'b'.repeat(40), sourceSha: head, ref, status: 'failed' }, [
      { name: 'test', status: 'failed', log: 'Red' },
    ]);
    expect(await states(item)).toEqual({ test: 'failed' });
    expect(await forge.log(head, 'test')).toBe('Red');
    const next = project.push(branch, { 'next.txt': '' });
    expect(await states(item)).toEqual({});
    for (const [status, state] of Object.entries({
      skipped: 'skipped',
      created: 'pending',
      failed: 'failed',
    })) {
      project.pipeline({ sha: next, ref: branch, status, yaml_errors: 'Unknown key' });
      expect((await forge.read(item.iid)).checks).toMatchObject([
        { name: `pipeline (${branch})`, state, summary: 'Unknown key', isTransient: true },
      ]);
    }
  });

  it('keeps the failure of a job, with its log, when its retry is skipped', async () => {
    const item = await publish();
    project.pipeline({ sha: head, ref: branch, status: 'success' }, [
      { name: 'test', status: 'failed', log: 'FAIL total' },
      { name: 'flaky', status: 'failed' },
      { name: 'test', status: 'skipped' },
      { name: 'flaky', status: 'success' },
    ]);
    expect(await states(item)).toEqual({ test: 'failed', flaky: 'passed' });
    expect(await forge.log(head, 'test')).toContain('FAIL total');
  });

  it('lets no skipped job or pipeline hide the result of another pipeline', async () => {
    const item = await publish();
    const manual = ['test', 'slow'].map((name) => ({
      name,
      status: 'manual',
      allow_failure: true,
    }));
    const jobs = [...manual, { name: 'lint', status: 'success' }];
    project.pipeline({ sha: head, ref: branch, status: 'running' }, [
      { name: 'test', status: 'failed' },
      { name: 'slow', status: 'running' },
    ]);
    for (const [ref, status, added] of [
      [branch, 'skipped', []],
      [branch, 'success', jobs],
      [`refs/merge-requests/${item.iid}/head`, 'success', jobs],
    ]) {
      project.pipeline({ sha: head, ref, status }, added);
      expect(await states(item)).toMatchObject({ test: 'failed', slow: 'pending' });
    }
  });

  it.each([
    ['paid', 'commented'],
    ['free', 'changes-requested'],
    ['community', 'changes-requested'],
  ])(
    'in the %s edition, a request for changes that GitLab no longer lists counts as %s, and restores no earlier approval',
    async (edition, review) => {
      gitlab.instance.edition = edition;
      const item = await publish();
      project.review('Ada', item, 'APPROVED');
      for (const by of ['Ada', 'bob']) project.review(by, item, 'CHANGES_REQUESTED');
      item.requesters.delete('Ada');
      expect((await reviews(item)).map((each) => each.review)).toEqual([
        'commented',
        review,
        'changes-requested',
      ]);
    },
  );

  it("leaves a user's auto-merge set and does not mistake it for the merge train", async () => {
    project.settings.merge_trains_enabled = true;
    const item = Object.assign(await publish(), {
      autoMerge: 'add_to_merge_train_when_checks_pass',
    });
    await forge.dequeue!(item.iid);
    expect((await forge.read(item.iid)).mergeQueue).toBe('required');
    expect(await forge.enqueue!(item.iid, head)).toEqual(expect.stringContaining('Auto-Merge'));
    item.autoMerge = 'merge_train';
    expect((await forge.read(item.iid)).mergeQueue).toBe('queued');
    expect(await forge.enqueue!(item.iid, head)).toBeNull();
  });

  it.each(['', '/', '.git'])(
    'points git at the .git URL of the project, and leaves similar URLs alone (suffix "%s")',
    async (end) => {
      const bare = `${gitlab.url}${PREFIX}/${PATH}`;
      const env = { SKEIN_FORGE_URL: gitlab.url + PREFIX, GITLAB_TOKEN: gitlab.token('bot') };
      const variables = await (
        await openForge({ kind: 'gitlab', remoteUrl: bare + end, env })
      ).gitEnvironment();
      const options = {
        cwd: project.directory,
        env: { PATH: process.env.PATH, ...variables },
        encoding: 'utf8',
      } as const;
      const resolve = (url: string) =>
        execFileSync('git', ['ls-remote', '--get-url', url], options).trim();
      expect(resolve(bare + end).replace(/\/$/, '')).toBe(`${bare}.git`);
      for (const rest of ['.git', '-docs', 's.git', '2']) {
        expect(resolve(bare + rest)).toBe(bare + rest);
      }
    },
  );

  it('gives a line comment its hunk, and a thread only to comments that are in one', async () => {
    const lines = Array.from({ length: 30 }, (_, i) => `line ${i + 1}\n`);
    project.push('main', { 'long.txt': lines.join('') });
    project.push((branch += '-long'), {
      'long.txt': lines.with(1, '').with(24, 'changed\n').join(''),
    });
    const item = await publish();
    for (const [newLine, oldLine] of [[24], [null, 2], [14, 15], [null]]) {
      project.lineNote('Ada', item, 'Why?', 'long.txt', newLine, oldLine);
    }
    project.note('Ada', item, 'Plain');
    project.note('Ada', item, 'A thread', { isThread: true });
    const { comments } = await forge.read(item.iid);
    expect(comments.map(({ line, hunk, thread }) => [line, hunk, thread !== undefined])).toEqual([
      [24, '@@ -22,7 +21,7 @@ line 21\n line 22\n line 23\n line 24\n-line 25\n+changed', true],
      [2, '@@ -1,5 +1,4 @@\n line 1\n-line 2', true],
      [14, undefined, true],
      [undefined, undefined, true],
      [undefined, undefined, false],
      [undefined, undefined, true],
    ]);
  });

  it('ends an approval that a push has reset, and a request for changes after an approval or a bypass', async () => {
    const item = await publish();
    project.review('Ada', item, 'CHANGES_REQUESTED', '/skein retry');
    project.review('bob', item, 'CHANGES_REQUESTED');
    project.review('Ada', item, 'APPROVED');
    const kinds = async () => (await reviews(item)).map(({ review }) => review);
    expect(await kinds()).toEqual(['commented', 'changes-requested', 'approved']);
    expect((await forge.read(item.iid)).comments[0]).toEqual({
      id: expect.any(String),
      at: expect.any(Number),
      authors: ['ada'],
      text: '/skein retry',
    });
    item.approvals = [];
    project.systemNote('Ada', item, 'override', 'bypassed reviews on this merge request');
    expect(await kinds()).toEqual(['commented', 'commented', 'commented']);
    project.systemNote('Ada', item, 'override', 'removed the bypass on this merge request');
    const next = project.push(branch, { 'next.txt': '' });
    project.review('Ada', item, 'APPROVED');
    expect((await reviews(item)).slice(1)).toMatchObject([
      { review: 'changes-requested' },
      { review: 'commented' },
      { commit: next },
    ]);
  });

  it('attributes an approval without a timestamp to no commit if it coincides with a push', async () => {
    const item = await publish();
    project.push(branch, { 'next.txt': '' });
    project.review('Ada', item, 'APPROVED');
    delete item.approvals[0].approved_at;
    const approvedMs = Date.parse(item.notes.at(-1).createdAt);
    item.versions[1].created_at = new Date(approvedMs - 600_000).toISOString();
    for (const [ageMs, commit] of [
      [5000, ''],
      [300_000, item.sha],
      [-5000, head],
    ]) {
      item.versions[0].created_at = new Date(approvedMs - ageMs).toISOString();
      expect(await reviews(item)).toMatchObject([{ review: 'approved', commit }]);
    }
  });

  it.each([
    ['default_off', 2],
    ['default_on', 1],
    ['always', 1],
  ])('merges with the squash option %s', async (option, parents) => {
    project.settings.squash_option = option;
    expect(await forge.merge((await publish()).iid, head)).toBeNull();
    expect(project.git(['log', '-1', '--format=%P', 'main'])!.split(' ')).toHaveLength(parents);
  });

  it('explains a failed merge without mistaking a missing permission for a bad token', async () => {
    const item = Object.assign(await publish(), { block: 'discussions_not_resolved' });
    expect(await forge.merge(item.iid, head)).toBe('all threads must be resolved');
    item.refusal = 'Commit message does not follow the pattern';
    expect(await forge.merge(item.iid, head)).toBe(`all threads must be resolved: ${item.refusal}`);
    const developer = await open(gitlab.url, { GITLAB_TOKEN: gitlab.token('bob') });
    expect(await developer.merge(item.iid, head)).toBe('bob is not allowed to merge into main');
  });

  it('adds a merge request to the merge train and removes it, and a poll notices each change', async () => {
    const item = await publish();
    const versions = new Set<string | undefined>();
    const queue = async () => (
      versions.add((await forge.versions(branch)).get(branch)),
      (await forge.read(item.iid)).mergeQueue
    );
    expect(await queue()).toBeUndefined();
    project.settings.merge_trains_enabled = true;
    expect(await queue()).toBe('required');
    expect(await forge.merge(item.iid, head)).toEqual(expect.stringContaining('merge train'));
    expect(await forge.enqueue!(item.iid, 'f'.repeat(40))).toMatch(/head/);
    expect(await forge.enqueue!(item.iid, head)).toBeNull();
    expect(await forge.enqueue!(item.iid, head)).toBeNull();
    expect(await queue()).toBe('queued');
    for (let i = 0; i < 2; i++) await forge.dequeue!(item.iid);
    expect(await queue()).toBe('required');
    expect(versions.size).toBe(3);
    item.block = 'not_approved';
    expect(await forge.enqueue!(item.iid, head)).toBe('it needs more approvals');
  });

  it('opens a merge request from a fork', async () => {
    project.push(`eve:${branch}`, { 'fork.txt': '' });
    expect(await publish({ fork: `${PREFIX.slice(1)}/eve` })).toMatchObject({
      source: `eve:${branch}`,
    });
    expect(await publish({ fork: 'acme/web' })).toMatchObject({ source: branch });
  });

  it("downloads each form of a link to the project's uploads", async () => {
    const link = project.upload(Uint8Array.of(1, 2));
    const download = (url: string) => forge.download!(1, url, 10);
    for (const place of [`/-/project/${PROJECT_ID}`, `/${PATH}`, `/${PATH}/-`]) {
      for (const origin of ['', gitlab.url]) {
        expect(await download(origin + PREFIX + place + link)).toEqual({
          bytes: Uint8Array.of(1, 2),
        });
      }
    }
    for (const url of [
      `${PREFIX}/acme/other${link}`,
      link.replace('scr', '..%2F'),
      `${link}/../../../user`,
    ]) {
      expect(await download(url)).toBeNull();
    }
  });

  it('reports a missing scope, a protected base, an unknown user and an old server version', async () => {
    const needs = {
      tickets: true,
      merge: true,
      base: 'main',
      people: ['ada', 'adda', 'ada@example.com'],
    };
    gitlab.instance.version = '17.11.0';
    expect(
      await (
        await open(gitlab.url, { GITLAB_TOKEN: gitlab.token('bob') })
      ).checkAccess!(needs),
    ).toEqual({
      missing: [],
      warnings: [/Allowed to merge/, /"adda"/, /17\.11/].map((text) => expect.stringMatching(text)),
    });
    for (const scope of ['read_api', 'write_repository']) {
      gitlab.instance.scopes = [scope];
      expect((await forge.checkAccess!(needs)).missing).toEqual(['the scope "api"']);
    }
  });

  it('rereads a bounded number of unchanged tickets, and slows down to its share of the rate limit', async () => {
    for (let i = 0; i < 40; i++) {
      project.issue('Ada', 'Title', '', ['many']).updatedAt = '2020-01-01T00:00:00.000Z';
    }
    const tracker = forge.tickets('many');
    await tracker.versions();
    const before = gitlab.requested.length;
    expect((await tracker.versions()).size).toBe(40);
    expect(gitlab.requested.length - before).toBe(2 + 4);
    expect(forge.minimumIntervalMs()).toBe(Math.round((6 / (0.08 * 2000)) * 60_000));
  });
});

describe.skipIf(!hasGitLabSchemas)("with GitLab's published schemas", () => {
  it("the mock server's GraphQL fields exist with the same types", () => {
    expect(checkGraphqlSchema(SCHEMA)).toEqual([]);
    const planted = buildSchema(
      'type Query { project(path: ID!): Note } type Note { body: Int, editors: String }',
    );
    expect(checkGraphqlSchema(planted)).toEqual(['Query.project', 'Note.body', 'Note.editors']);
  });

  it('a wrong route, parameter or field is caught', () => {
    expect(checkExchange('GET /projects/{id}/pulls', {}, null)).toHaveLength(1);
    expect(
      checkExchange('POST /projects/{id}/merge_requests', { title: 'a', source_branch: 'b' }, null),
    ).toHaveLength(1);
    expect(
      checkExchange('GET /projects/{id}/issues', { state: 'open', label: 'a' }, [
        { author: { login: 'a' } },
      ]),
    ).toHaveLength(3);
  });
});
