/**
 * What every tracker and every forge must do. Skein acts as `bot`; `Ada` and `bob` can write, and
 * `eve` is a stranger.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type {
  ForgeClient,
  ServiceClient,
  Tracker,
  Upload,
} from '../../../../src/features/runs/forges/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { type CannedResponse, type Proxy, startProxy } from './proxy.ts';

export type Person = 'Ada' | 'bob' | 'eve' | 'bot';
type Eventually<T> = T | Promise<T>;

export interface TrackerService {
  readonly url: string;
  readonly token: string;
  /** More than one page holds. */
  readonly manyCount: number;
  readonly revealsEditors: boolean;
  account(person: Person): string;
  open(
    url: string,
    label: string,
    token: { value: string } | { file: string },
  ): Promise<Tracker & ServiceClient>;
  issue(by: Person, title: string, body: string, labels: string[]): Eventually<string>;
  /** Adds the label, or removes it. */
  label(by: Person, id: string, label: string, isAdded: boolean): Eventually<unknown>;
  edit(
    by: Person,
    id: string,
    fields: { title?: string; body?: string; state?: 'open' | 'closed' },
  ): Eventually<unknown>;
  remove(id: string): Eventually<unknown>;
  block(id: string, blocker: string): Eventually<unknown>;
  comment(by: Person, id: string, body: string): Eventually<unknown>;
  /** Posts a copy of the first comment, with its marker. */
  copyComment(by: Person, id: string): Eventually<unknown>;
  bodies(id: string): Eventually<string[]>;
  /**
   * Ada uploads a file and links to it in the description or in a new comment. Returns the link as
   * it is written there.
   */
  upload(id: string, bytes: Uint8Array, place: 'description' | 'comment'): Eventually<string>;
  /**
   * A link to an upload of another project that the token can read. Absent if the service's uploads
   * belong to no project.
   */
  foreignUpload?(bytes: Uint8Array): Eventually<string>;
}

export interface ForgeService {
  readonly url: string;
  /** Whether an approval has its `commit`. */
  readonly revealsApprovedCommit: boolean;
  /** Set if a poll cannot afford to tell Skein's comments on a pull request from other people's. */
  readonly isVersionChangedByOwnComments?: boolean;
  open(url: string): Promise<ForgeClient>;
  /** A client whose token can read the repository, but not write to it. */
  openReadOnly(url: string): Promise<ForgeClient>;
  /**
   * Adds a commit that writes `file`, and returns it. A new branch starts from main. `eve:NAME` is
   * in her fork.
   */
  push(branch: string, file: string): Eventually<string>;
  /** Makes main conflict with the pull request, which wrote `file`. */
  conflict(number: number, file: string): Eventually<unknown>;
  pullRequest(by: Person, head: string, base: string): Eventually<number>;
  stored(number: number): Eventually<{ title: string; body: string; base: string }>;
  edit(
    by: Person,
    number: number,
    fields: { title?: string; body?: string; base?: string; state?: 'open' | 'closed' },
  ): Eventually<unknown>;
  setDraft(number: number, isDraft: boolean): Eventually<unknown>;
  comment(by: Person, number: number, body: string): Eventually<unknown>;
  review(
    by: Person,
    number: number,
    state: 'APPROVED' | 'CHANGES_REQUESTED' | 'PENDING',
    body: string,
    lines?: object[],
  ): Eventually<unknown>;
  /** Adds a comment to the thread on line 1 of `file`. */
  reply(by: Person, number: number, file: string, body: string): Eventually<unknown>;
  /** The visible comments of `bot`, oldest first. `file` is that of a comment in a line thread. */
  ownComments(number: number): Eventually<{ body: string; file?: string }[]>;
  /**
   * Reports a check. A skipped or cancelled one, or one named `job`, is reported as the service's
   * own CI does it.
   */
  status(
    commit: string,
    name: string,
    state: 'pending' | 'success' | 'failure' | 'skipped' | 'cancelled',
    summary?: string,
  ): Eventually<unknown>;
  /**
   * Ada uploads a file and links to it in a new comment, or in a new one on line 1 of `file`.
   * Returns the link as written.
   */
  upload(number: number, bytes: Uint8Array, file?: string): Eventually<string>;
}

/** The start of a PNG file, which is not valid UTF-8. */
const IMAGE = Uint8Array.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a, 0x00, 0xff, 0xfe]);
const NEEDS = { tickets: true, merge: true, base: 'main', people: ['ada', 'bob'] };

let serial = 0;

/**
 * Checks the download of `link`, which is an upload of `IMAGE`, and of the same path on another
 * server.
 */
async function expectDownload(
  download: (url: string, bytesMax: number) => Promise<Upload | null>,
  link: string,
): Promise<void> {
  expect([...(await download(link, IMAGE.length))!.bytes]).toEqual([...IMAGE]);
  await expect(download(link, IMAGE.length - 1)).rejects.toMatchObject({
    code: 'refused',
    message: expect.stringContaining(String(IMAGE.length - 1)),
  });
  await using other = await startProxy('');
  const path = new URL(link, other.url).pathname;
  for (const url of [other.url + path, other.url.replace('http:', '') + path]) {
    expect(await download(url, 1000)).toBeNull();
  }
  expect(other.requests).toEqual([]);
}

/**
 * Returns a check that the version of `key` has changed since the check before, and is the same
 * when nothing happens.
 */
function versionWatcher(
  poll: () => Promise<ReadonlyMap<string, string>>,
  key: string,
): () => Promise<void> {
  let last: string | undefined;
  return async () => {
    const version = (await poll()).get(key);
    expect(version).toEqual(expect.any(String));
    expect(version).not.toBe(last);
    expect((await poll()).get(key)).toBe(version);
    last = version;
  };
}

export function trackerConformance(getService: () => TrackerService): void {
  let [service, proxy, tracker, label]: [TrackerService, Proxy, Tracker & ServiceClient, string] =
    [];
  const open = () => service.open(proxy.url, label, { value: service.token });
  const ticket = (by: Person = 'Ada') =>
    service.issue(by, 'Fix the total', 'It is off by one.', [label]);
  beforeEach(async () => {
    service = getService();
    proxy = await startProxy(service.url);
    label = `Ready "${++serial}" & more`;
    tracker = await open();
  });
  afterEach(async () => {
    vi.useRealTimers();
    await proxy[Symbol.asyncDispose]();
  });

  it('lists the open tickets that have the label, and nothing while the label does not exist', async () => {
    const unlabelled = await service.issue('Ada', 'Other', '', ['other']);
    expect(await tracker.versions()).toEqual(new Map());
    const [active, closed, removed] = [await ticket(), await ticket(), await ticket()];
    await service.edit('Ada', closed, { state: 'closed' });
    await service.remove(removed);
    expect([...(await tracker.versions()).keys()]).toEqual([active]);
    expect(await tracker.read(active)).toEqual({
      id: active,
      title: 'Fix the total',
      text: 'It is off by one.',
      url: expect.stringContaining(active),
      authors: [service.account('Ada')],
      isActive: true,
      labelledBy: service.account('Ada'),
      blockers: [],
      comments: [],
      reference: expect.stringMatching(new RegExp(`^Closes #?${active}$`)),
    });
    expect(await tracker.read(closed)).toMatchObject({ isActive: false });
    expect(await tracker.read(unlabelled)).toMatchObject({
      isActive: false,
      labelledBy: '',
      text: '',
    });
    for (const id of [removed, '../../user', '']) expect(await tracker.read(id)).toBeNull();
    expect(await tracker.account()).toBe(service.account('bot'));
  });

  it('names everyone who wrote or renamed a ticket, and who added the label last', async () => {
    const id = await service.issue('eve', 'Title', 'Text', []);
    await service.label('bob', id, label, true);
    await service.label('bob', id, label, false);
    await service.label('Ada', id, label, true);
    await service.label('bob', id, 'other', true);
    await service.edit('bob', id, { title: 'Renamed' });
    await service.edit('Ada', id, { body: 'Edited' });
    const { authors, ...rest } = (await tracker.read(id))!;
    expect(rest).toMatchObject({
      title: 'Renamed',
      text: 'Edited',
      labelledBy: service.account('Ada'),
    });
    expect(authors[0]).toBe(service.account('eve'));
    expect(authors.slice(1).toSorted()).toEqual([
      service.revealsEditors ? service.account('Ada') : '',
      service.account('bob'),
    ]);
  });

  it('names who last reopened a ticket, until the label is added again', async () => {
    const id = await service.issue('eve', 'Title', 'Text', []);
    await service.label('Ada', id, label, true);
    const expectChange = versionWatcher(() => tracker.versions(), id);
    await expectChange();
    for (const person of ['bob', 'eve'] as const) {
      await service.edit('Ada', id, { state: 'closed' });
      await service.edit(person, id, { state: 'open' });
      await expectChange();
      expect(await tracker.read(id)).toMatchObject({
        isActive: true,
        labelledBy: service.account('Ada'),
        reopenedBy: service.account(person),
      });
    }
    await service.label('Ada', id, label, false);
    await service.label('Ada', id, label, true);
    await expectChange();
    expect((await tracker.read(id))!.reopenedBy).toBeUndefined();
  });

  it("downloads the uploads of a ticket and its comments up to a size, and nobody else's files", async () => {
    const id = await ticket();
    // Links name the service's own address, not the proxy's.
    const direct = await service.open(service.url, label, { value: service.token });
    for (const place of ['description', 'comment'] as const) {
      await expectDownload(
        (...rest) => direct.download!(id, ...rest),
        await service.upload(id, IMAGE, place),
      );
    }
    if (service.foreignUpload !== undefined) {
      expect(await direct.download!(id, await service.foreignUpload(IMAGE), 1000)).toBeNull();
    }
    for (const url of [
      '',
      'docs/screen.png',
      '/api/v1/user',
      `${proxy.url}/user`,
      'data:image/png;base64,AAAA',
    ]) {
      expect(await tracker.download!(id, url, 1000)).toBeNull();
    }
    expect(proxy.requests).toEqual([]);
  });

  it('changes the version that polls compare when a ticket, its comments or its open blockers change', async () => {
    const [id, blocker] = [await ticket(), await service.issue('Ada', 'First', '', [])];
    const expectChange = versionWatcher(() => tracker.versions(), id);
    await expectChange();
    for (const [change, blockers] of [
      [() => service.edit('Ada', id, { body: 'Edited' }), []],
      [() => service.comment('eve', id, 'Hello'), []],
      [() => service.block(id, blocker), [blocker]],
      [() => service.edit('Ada', blocker, { state: 'closed' }), []],
      [() => service.edit('Ada', blocker, { state: 'open' }), [blocker]],
    ] as const) {
      await change();
      await expectChange();
      expect((await tracker.read(id))!.blockers).toEqual(blockers);
    }
    expect(await tracker.read(id)).not.toHaveProperty('closedBlockers');
    await service.edit('Ada', blocker, { state: 'closed' });
    expect((await tracker.read(id))!.closedBlockers).toEqual([blocker]);
  });

  it("changes a ticket's version for other accounts' changes, but not for its own comments", async () => {
    const id = await ticket();
    const before = await tracker.versions();
    await tracker.comment(id, 'status', 'Queued');
    await tracker.comment(id, 'status', 'Working');
    await tracker.comment(id, 'question', 'Which one?');
    expect(await (await open()).versions()).toEqual(before);
    const expectChange = versionWatcher(() => tracker.versions(), id);
    await expectChange();
    for (const change of [
      () => service.comment('bot', id, 'A person who uses the same account'),
      () => service.edit('Ada', id, { title: 'Renamed' }),
      () => service.edit('Ada', id, { body: 'Edited' }),
      async () => (
        await service.label('bob', id, label, false),
        service.label('bob', id, label, true)
      ),
      async () => (
        await service.comment('Ada', id, 'This one'),
        tracker.comment(id, 'third', 'Thanks')
      ),
    ]) {
      await change();
      await tracker.comment(id, 'status', `Step ${++serial}`);
      await tracker.comment(id, 'question', `Question ${serial}`);
      await expectChange();
    }
  });

  it('reads every page of tickets, comments, events and blockers', async () => {
    const [id, ...others] = [await ticket()];
    const texts = Array.from({ length: service.manyCount }, (_, i) => `Comment ${i}`);
    for (const text of texts) {
      others.push(await ticket());
      await service.block(id, others.at(-1));
      await service.comment('bob', id, text);
      await service.edit('Ada', id, { title: text });
    }
    await service.edit('bob', id, { title: 'Last' });
    await tracker.comment(id, 'status', 'One');
    await (await open()).comment(id, 'status', 'Two');
    expect([...(await tracker.versions()).keys()].toSorted()).toEqual([id, ...others].toSorted());
    const read = (await tracker.read(id))!;
    expect(read.comments.map(({ text }) => text)).toEqual(texts);
    expect(new Set(read.comments.map((each) => each.id)).size).toBe(texts.length);
    expect(read.blockers.toSorted()).toEqual(others.toSorted());
    expect(read.authors).toContain(service.account('bob'));
    expect(await service.bodies(id)).toHaveLength(texts.length + 1);
  });

  it('keeps one ticket comment per comment key, also after a lost response, and edits it only if its text changed', async () => {
    const id = await ticket();
    proxy.losesNextWrite = true;
    await expect(tracker.comment(id, 'status', 'Working')).rejects.toMatchObject({
      code: 'unavailable',
    });
    await (await open()).comment(id, 'status', 'Working');
    expect(proxy.writes()).toBe(1);
    await tracker.comment(id, 'status-2', 'A question');
    await tracker.comment(id, 'status', '- done\r\n- checked\n');
    await tracker.comment(id, 'status', '- done\r\n- checked\n');
    expect(proxy.writes()).toBe(3);
    expect(await service.bodies(id)).toEqual([
      expect.stringMatching(/done\n. checked$/),
      expect.stringMatching(/A question$/),
    ]);
    expect((await tracker.read(id))!.comments).toEqual([]);
    await expect(tracker.comment(id, 'a --> b', 'Text')).rejects.toMatchObject({ code: 'refused' });
    await expect(tracker.comment('999999', 'status', 'Text')).rejects.toMatchObject({
      code: 'refused',
    });
  });

  it("tells its own marked comments from another account's, from quotations and from unmarked ones", async () => {
    const id = await ticket();
    await tracker.comment(id, 'status', 'Working');
    await service.copyComment('eve', id);
    const quotation = `${(await service.bodies(id))[0].replace(/^/gm, '> ')}\n\nWhy?`;
    await service.comment('bot', id, quotation);
    await service.comment('bot', id, 'Please hurry');
    await tracker.comment(id, 'status', 'Done');
    const own = [
      await tracker.readComment(id, 'status'),
      await tracker.readComment(id, 'other'),
      await tracker.readComment('999999', 'status'),
    ];
    expect(own).toEqual(['Done', null, null]);
    expect((await service.bodies(id)).map((body) => body.split(/\s/).at(-1))).toEqual([
      'Done',
      'Working',
      'Why?',
      'hurry',
    ]);
    expect((await tracker.read(id))!.comments.map(({ authors }) => authors)).toEqual(
      (['bot', 'bot'] as const).map((each) => [service.account(each)]),
    );
  });

  it('marks a ticket as completed only once', async () => {
    const id = await ticket();
    for (const each of [id, id, '999999']) await tracker.complete(each);
    expect(await tracker.read(id)).toMatchObject({ isActive: false });
    expect(proxy.writes()).toBe(1);
  });

  it('reports a bad token, and takes a new one from the file', async () => {
    const file = join(temporaryDirectory('token'), 'token');
    writeFileSync(file, 'expired-secret\n');
    const rotating = await service.open(proxy.url, label, { file });
    await expect(rotating.account()).rejects.toMatchObject({
      code: 'token',
      message: expect.stringContaining('_FILE'),
    });
    writeFileSync(file, `${service.token}\n`);
    expect(await rotating.account()).toBe(service.account('bot'));
    renameSync(file, `${file}.old`);
    await expect(rotating.versions()).rejects.toMatchObject({ code: 'token' });
    expect(proxy.requests.filter(({ url }) => url.includes(service.token))).toEqual([]);
  });

  describe('when a request fails', () => {
    const json = (status: number, body: object, headers = {}): CannedResponse => ({
      status,
      headers,
      body: JSON.stringify(body),
    });
    const date = 'Wed, 01 Jan 2020 00:00:00 GMT';
    const reset = {
      date,
      'x-ratelimit-remaining': 0,
      'x-ratelimit-reset': Date.parse(date) / 1000 + 900,
    };

    it('classifies the error without retrying, reporting a missing ticket or leaking the token', async () => {
      const id = await ticket();
      await tracker.read(id);
      for (const [fault, code] of [
        ['drop', 'unavailable'],
        [{ status: 502, body: '<html>Bad gateway</html>' }, 'unavailable'],
        [{ status: 200, body: '<html>Sign in</html>' }, 'unavailable'],
        [{ status: 404, body: '<html>No such site</html>' }, 'unavailable'],
        [{ status: 200, body: '{"data":{"issu' }, 'unavailable'],
        [{ status: 200 }, 'unavailable'],
        [json(500, { message: service.token }), 'unavailable'],
        [json(401, { message: service.token }), 'token'],
        [json(403, { message: `${service.token} lacks a scope` }), 'refused'],
      ] as const) {
        proxy.fault = fault;
        proxy.requests.length = 0;
        const error = await tracker.read(id).catch((cause) => cause);
        expect(error, JSON.stringify(fault)).toMatchObject({ name: 'ForgeError', code });
        expect(inspect(error, { depth: null, showHidden: true })).not.toContain(service.token);
        expect(proxy.requests).toHaveLength(1);
      }
    });

    it('gives up on a server that does not answer', async () => {
      proxy.fault = 'hang';
      using timers = vi.spyOn(globalThis, 'setTimeout');
      const failed = tracker.account().catch((cause) => cause);
      await vi.waitUntil(() => proxy.requests.length > 0, { timeout: 30_000 });
      timers.mock.calls.findLast(([, ms]) => ms === 60_000)![0]();
      expect(await failed).toMatchObject({
        code: 'unavailable',
        message: expect.stringContaining('no response within 60 s'),
      });
    });

    it('does not follow a redirect to another server', async () => {
      await using other = await startProxy(service.url);
      proxy.fault = { status: 307, headers: { location: other.url } };
      await expect(tracker.versions()).rejects.toMatchObject({
        code: 'refused',
        message: expect.stringContaining(other.url),
      });
      expect(other.requests).toEqual([]);
    });

    it.each([
      ['429 with seconds', { status: 429, headers: { 'retry-after': 7 }, body: 'Slow down' }, 7000],
      [
        '429 with a date',
        { status: 429, headers: { date, 'retry-after': 'Wed, 01 Jan 2020 00:02:00 GMT' } },
        120_000,
      ],
      ['the primary limit', json(403, { message: 'Forbidden' }, reset), 900_000],
      [
        'a secondary limit',
        json(403, { message: 'You have exceeded a secondary rate limit' }),
        60_000,
      ],
      [
        'a GraphQL error',
        json(200, { errors: [{ type: 'RATE_LIMITED', message: 'Exceeded' }] }, reset),
        900_000,
      ],
    ])(
      'sends no further request until the rate-limit delay given by %s has passed',
      async (_, fault, retryAfterMs) => {
        vi.useFakeTimers({ toFake: ['Date'] });
        proxy.fault = fault;
        await expect(tracker.versions()).rejects.toMatchObject({
          code: 'rate-limit',
          retryAfterMs,
        });
        proxy.fault = null;
        vi.setSystemTime(Date.now() + retryAfterMs - 1);
        await expect(tracker.complete('1')).rejects.toMatchObject({
          code: 'rate-limit',
          retryAfterMs: 1,
        });
        expect(proxy.requests).toHaveLength(1);
        vi.setSystemTime(Date.now() + 1);
        expect(await tracker.account()).toBe(service.account('bot'));
      },
    );
  });
}

export function forgeConformance(getService: () => ForgeService): void {
  let [service, proxy, forge, branch, file, head]: [
    ForgeService,
    Proxy,
    ForgeClient,
    string,
    string,
    string,
  ] = [];
  const publish = (fields = {}) =>
    forge.publish({ branch, base: 'main', title: 'Fix the total', body: 'First text', ...fields });
  beforeEach(async () => {
    service = getService();
    proxy = await startProxy(service.url);
    forge = await service.open(proxy.url);
    [branch, file] = [`skein/${++serial}/a#é`, `${serial}.txt`];
    head = await service.push(branch, file);
  });
  afterEach(async () => {
    vi.useRealTimers();
    await proxy[Symbol.asyncDispose]();
  });

  it("opens one pull request despite a lost response, and preserves users' edits in updates", async () => {
    proxy.losesNextWrite = true;
    await expect(publish()).rejects.toMatchObject({ code: 'unavailable' });
    const { number, url, isNew } = await publish();
    expect(isNew).toBe(false);
    expect(proxy.writes()).toBe(1);
    expect(url.endsWith(`/${number}`)).toBe(true);
    const body = `Note above\r\n${(await service.stored(number)).body.replaceAll('\n', '\r\n')}\r\nNote below`;
    await service.edit('Ada', number, { title: 'WIP: Fix the total', body });
    await publish();
    expect(proxy.writes()).toBe(1);
    expect((await forge.read(number)).hasConflict).not.toBe(true);
    await service.push(`base-${serial}`, 'base.txt');
    expect(
      await publish({ title: 'Fix both totals', body: 'Second text', base: `base-${serial}` }),
    ).toEqual({
      number,
      url,
      isNew,
    });
    expect(await service.stored(number)).toEqual({
      title: 'WIP: Fix both totals',
      body: expect.stringMatching(
        /^Note above\s+<!--[^>]+>\s+Second text\s+<!--[^>]+>\s+Note below$/,
      ),
      base: `base-${serial}`,
    });
    await service.edit('Ada', number, { state: 'closed' });
    expect(await publish({ head })).toEqual({ number, url, isNew });
    expect((await forge.read(number)).state).toBe('closed');
    expect(proxy.writes()).toBe(2);
    expect(await forge.merge(number, head)).toMatch(/closed/);
    expect(await forge.versions(branch)).toEqual(new Map());
  });

  it("finds its own pull request, even a concurrently created one, and ignores another user's fork", async () => {
    await service.push(`eve:${branch}`, file);
    const strangers = await service.pullRequest('eve', `eve:${branch}`, 'main');
    const before = await service.stored(strangers);
    expect(await forge.versions(branch)).toEqual(new Map());
    let earlier;
    proxy.beforeNextWrite = async () => (earlier = await publish());
    const { number, isNew } = await publish();
    expect(earlier.isNew).toBe(true);
    expect(earlier.number).toEqual(number);
    expect(isNew).toBe(false);
    expect(await service.stored(strangers)).toEqual(before);
    expect(await publish({ fork: 'EVE' })).toMatchObject({ number: strangers, isNew: false });
    await expect(publish({ branch: 'missing' })).rejects.toMatchObject({ code: 'refused' });
    await expect(forge.read(999_999)).rejects.toMatchObject({ code: 'refused' });
  });

  it("reads a pull request's checks, comments and submitted reviews, and a poll notices a change in each", async () => {
    const { number, url } = await publish();
    await expect.poll(async () => (await forge.read(number)).hasConflict).toBe(false);
    const expectChange = versionWatcher(() => forge.versions(`skein/${serial}/`), branch);
    await expectChange();
    await service.review('bot', number, 'PENDING', 'Unsent', [
      { path: file, line: 1, body: 'Unsent line' },
    ]);
    await forge.comment!(number, 'status', 'Checked');
    for (const change of [
      () => service.status(head, 'test', 'pending'),
      () => service.status(head, 'lint', 'success'),
      () => service.status(head, 'test', 'failure', '2 tests failed'),
      () => service.comment('eve', number, 'Hello'),
      () =>
        service.review('Ada', number, 'CHANGES_REQUESTED', 'Not yet', [
          { path: file, line: 1, body: 'Rename this' },
        ]),
      () => service.review('bob', number, 'APPROVED', ''),
    ]) {
      await change();
      await expectChange();
    }
    const common = { id: expect.any(String), at: expect.any(Number) };
    const hunk = expect.stringMatching(/^@@ -\d.* @@.*\n\+.+\n?$/);
    const commit = service.revealsApprovedCommit ? { commit: head } : {};
    const read = await forge.read(number);
    expect(read).toMatchObject({
      number,
      url,
      state: 'open',
      head,
      base: 'main',
      isDraft: false,
      hasConflict: false,
      checks: [
        { name: 'lint', state: 'passed', summary: '', url: '' },
        { name: 'test', state: 'failed', summary: '2 tests failed', url: '' },
      ],
      comments: [
        { ...common, authors: ['eve'], text: 'Hello' },
        {
          ...common,
          authors: ['ada'],
          text: 'Rename this',
          path: file,
          line: 1,
          hunk,
          thread: expect.any(String),
        },
        {
          ...common,
          authors: ['ada'],
          text: 'Not yet',
          review: 'changes-requested',
          isFromWriter: true,
        },
        { ...common, authors: ['bob'], text: '', review: 'approved', ...commit },
      ],
    });
    expect(
      [read.reopenedBy, read.mergeQueue, read.comments[0].review, read.comments[1].review].filter(
        Boolean,
      ),
    ).toEqual([]);
    expect(new Set(read.comments.map(({ id }) => id)).size).toBe(4);
    expect(await forge.log(head, 'test')).toBeNull();
  });

  it('tells skipped and cancelled checks from passed and failed ones', async () => {
    const { number } = await publish();
    const expectChange = versionWatcher(() => forge.versions(branch), branch);
    for (const [reported, state] of [
      ['skipped', 'skipped'],
      ['success', 'passed'],
      ['cancelled', 'cancelled'],
      ['failure', 'failed'],
    ] as const) {
      await expect.poll(async () => (await forge.read(number)).hasConflict).toBe(false);
      await service.status(head, 'test', reported);
      await expectChange();
      expect((await forge.read(number)).checks.map((check) => check.state)).toEqual([state]);
    }
  });

  it('keeps a failure when later runs of the check are skipped, until one of them passes', async () => {
    const { number } = await publish();
    await service.status(head, 'lint', 'success');
    for (const [reports, state] of [
      [['pending', 'skipped'], 'skipped'],
      [['failure', 'skipped'], 'failed'],
      [['pending'], 'pending'],
      [['skipped', 'skipped'], 'failed'],
      [['success'], 'passed'],
      [['pending', 'skipped'], 'passed'],
    ] as const) {
      for (const reported of reports) await service.status(head, 'job', reported);
      const { checks } = await forge.read(number);
      expect(checks.filter(({ name }) => name.includes('job')).map((check) => check.state)).toEqual(
        [state],
      );
    }
  });

  it('reports that a pull request became a draft, was reopened or has a new base branch, which keepsBase preserves', async () => {
    const base = `release-${serial}`;
    await service.push(base, 'base.txt');
    const { number } = await publish();
    const version = async () => (await forge.versions(branch)).get(branch);
    for (const [change, expected] of [
      [() => service.setDraft(number, true), { isDraft: true }],
      ...(['bob', 'Ada'] as const).map((person) => [
        async () => (
          await service.edit('Ada', number, { state: 'closed' }),
          service.edit(person, number, { state: 'open' })
        ),
        { state: 'open', reopenedBy: person.toLowerCase() },
      ]),
      [() => service.edit('Ada', number, { base }), { base }],
      [() => service.setDraft(number, false), { isDraft: false }],
    ] as const) {
      const before = await version();
      await change();
      expect([undefined, before]).not.toContain(await version());
      expect(await forge.read(number)).toMatchObject(expected);
    }
    expect(await publish({ body: 'Second text', keepsBase: true })).toMatchObject({
      number,
      isNew: false,
    });
    expect(await service.stored(number)).toMatchObject({
      base,
      body: expect.stringContaining('Second text'),
    });
  });

  it("does not move an approval to a later commit, and tells a writer's request for changes from a stranger's", async () => {
    const { number } = await publish();
    await service.review('Ada', number, 'APPROVED', '');
    const next = await service.push(branch, `next-${file}`);
    await expect.poll(async () => (await forge.read(number)).head).toBe(next);
    for (const person of ['eve', 'bob'] as const) {
      await service.review(person, number, 'CHANGES_REQUESTED', 'Not yet');
    }
    const { comments } = await forge.read(number);
    const commits = comments
      .filter(({ review }) => review === 'approved')
      .map(({ commit }) => commit);
    expect(commits).not.toContain(next);
    if (service.revealsApprovedCommit) expect(commits).toEqual([head]);
    expect(
      comments.filter(({ isFromWriter }) => isFromWriter).map(({ authors }) => authors),
    ).toEqual([['bob']]);
  });

  it('keeps one pull request comment per comment key, also in a review thread, and omits its own comments when reading', async () => {
    const { number } = await publish();
    await service.review('Ada', number, 'CHANGES_REQUESTED', 'Not yet', [
      { path: file, line: 1, body: 'Rename this' },
    ]);
    await expect.poll(async () => (await forge.read(number)).hasConflict).toBe(false);
    const [before, versions] = [await forge.read(number), await forge.versions(branch)];
    const { thread } = before.comments.find(({ path }) => path === file)!;
    for (const [key, place] of [
      ['note', undefined],
      ['answer', thread],
    ] as const) {
      const writes = proxy.writes();
      proxy.losesNextWrite = true;
      await expect(forge.comment!(number, key, 'First', place)).rejects.toMatchObject({
        code: 'unavailable',
      });
      await (
        await service.open(proxy.url)
      ).comment!(number, key, 'First', place);
      expect(proxy.writes()).toBe(writes + 1);
      for (const text of [`The ${key}`, `The ${key}\r\n`]) {
        await forge.comment!(number, key, text, place);
      }
      expect(proxy.writes()).toBe(writes + 2);
    }
    const own = [
      { body: expect.stringMatching(/The note$/) },
      { body: expect.stringMatching(/The answer$/), file },
    ];
    expect(await service.ownComments(number)).toEqual(own);
    expect(await forge.read(number)).toEqual(before);
    const ownVersions = await forge.versions(branch);
    if (!service.isVersionChangedByOwnComments) expect(ownVersions).toEqual(versions);
    await expect(forge.comment!(number, 'a --> b', 'Text')).rejects.toMatchObject({
      code: 'refused',
    });
    await expect(forge.comment!(999_999, 'note', 'Text')).rejects.toMatchObject({
      code: 'refused',
    });

    // Skein may have written a marked comment with an earlier account. It is neither listed nor
    // updated.
    const copy = (await service.ownComments(number))[1].body;
    await service.reply('bob', number, file, copy);
    await forge.comment!(number, 'answer', 'Changed', thread);
    await service.comment('bob', number, copy);
    expect((await forge.read(number)).comments).toEqual(before.comments);
    expect((await service.ownComments(number))[1].body).toMatch(/Changed$/);
    await service.reply('bob', number, file, 'Thanks');
    expect(await forge.versions(branch)).not.toEqual(ownVersions);
    const inThread = (await forge.read(number)).comments.filter(
      (comment) => comment.thread === thread,
    );
    expect(inThread).toMatchObject([
      { authors: ['ada'] },
      { authors: ['bob'], text: 'Thanks', path: file },
    ]);
  });

  it('posts a reply as a top-level pull request comment if its review thread was deleted', async () => {
    const { number: other } = await publish();
    await service.review('Ada', other, 'CHANGES_REQUESTED', 'Not yet', [
      { path: file, line: 1, body: 'Rename this' },
    ]);
    const { thread } = (await forge.read(other)).comments.find(({ path }) => path === file)!;
    await service.push(`${branch}-2`, file);
    const { number } = await publish({ branch: `${branch}-2` });
    for (const text of ['First', 'Second']) await forge.comment!(number, 'answer', text, thread);
    expect(await service.ownComments(number)).toEqual([{ body: expect.stringMatching(/Second$/) }]);
    expect(await service.ownComments(other)).toEqual([]);
  });

  it('downloads the uploads of comments and line comments', async () => {
    const { number } = await publish();
    const direct = await service.open(service.url);
    for (const place of [undefined, file]) {
      await expectDownload(
        (...rest) => direct.download!(number, ...rest),
        await service.upload(number, IMAGE, place),
      );
    }
  });

  it("reports a token's missing permissions without writing or mistaking an outage for one", async () => {
    const { number } = await publish();
    const before = await service.stored(number);
    expect((await forge.checkAccess!(NEEDS)).missing).toEqual([]);
    expect(
      (await (await service.openReadOnly(proxy.url)).checkAccess!(NEEDS)).missing,
    ).toContainEqual(expect.stringMatching(/\w/));
    expect(await service.stored(number)).toEqual(before);
    expect(await service.ownComments(number)).toEqual([]);
    proxy.fault = { status: 502, body: '<html>Bad gateway</html>' };
    await expect(forge.checkAccess!(NEEDS)).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('reports that a pull request conflicts with its base branch, and gives the reason why it cannot be merged', async () => {
    const { number } = await publish();
    await expect.poll(async () => (await forge.read(number)).hasConflict).toBe(false);
    const before = (await forge.versions(branch)).get(branch);
    await service.conflict(number, file);
    vi.useFakeTimers({ toFake: ['Date'] });
    await expect
      .poll(
        async () => (vi.setSystemTime(Date.now() + 10_000), (await forge.read(number)).hasConflict),
      )
      .toBe(true);
    expect((await forge.versions(branch)).get(branch)).not.toBe(before);
    expect(await forge.merge(number, head)).toEqual(expect.any(String));
  });

  it('merges a pull request only at the expected head commit, and only once', async () => {
    const { number } = await publish();
    await expect.poll(async () => (await forge.read(number)).hasConflict).toBe(false);
    expect(await forge.merge(number, 'f'.repeat(40))).toMatch(/head/i);
    proxy.losesNextWrite = true;
    await expect(forge.merge(number, head)).rejects.toMatchObject({ code: 'unavailable' });
    expect(await forge.merge(number, head)).toBeNull();
    expect((await publish({ head })).number).toBe(number);
    expect(await forge.read(number)).toMatchObject({ state: 'merged', head });
  });
}
