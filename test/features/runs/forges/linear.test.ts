import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSchema, validate } from 'graphql';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openLinear } from '../../../../src/features/runs/forges/index.ts';
import { trackerConformance } from './conformance.ts';
import { type LinearServer, startLinear } from './linear-server.ts';
import { SCHEMAS } from './local-server.ts';

/** A copy of packages/sdk/src/schema.graphql from Linear's repository. */
const PUBLISHED = join(SCHEMAS, 'linear.graphql');

const open = (server: LinearServer, label: string, env = {}, team = 'eng') =>
  openLinear({
    team,
    label,
    env: { SKEIN_LINEAR_URL: server.url, LINEAR_API_KEY: server.token('bot'), ...env },
  });

let linear: LinearServer & AsyncDisposable;
beforeAll(async () => void (linear = await startLinear()));
afterEach(() => expect(linear.violations.splice(0)).toEqual([]));
afterAll(() => linear[Symbol.asyncDispose]());

describe('Linear', () => {
  describe('as a tracker', () =>
    trackerConformance(() => ({
      url: linear.url,
      token: linear.token('bot'),
      manyCount: 51,
      revealsEditors: true,
      account: (person) => `${person.toLowerCase()}@example.invalid`,
      open: (url, label, token) =>
        open(linear, label, {
          SKEIN_LINEAR_URL: url,
          LINEAR_API_KEY: token.value,
          LINEAR_API_KEY_FILE: token.file,
        }),
      issue: (by, title, body, labels) => {
        const id = linear.issue(by, title, body);
        linear.edit(by, id, { labels });
        return id;
      },
      upload: (id, bytes, place) => {
        const link = linear.upload(bytes);
        if (place === 'comment') linear.comment('Ada', id, `![Screen](${link})`);
        else linear.edit('Ada', id, { description: `![Screen](<${link}>)` });
        return link;
      },
      label: (by, id, label, isAdded) => {
        const names = linear.issues.get(id).labels.map(({ name }) => name);
        linear.edit(by, id, {
          labels: isAdded ? [...names, label] : names.filter((name) => name !== label),
        });
      },
      edit: (by, id, { title, body, state }) =>
        linear.edit(by, id, {
          ...(title && { title }),
          ...(body && { description: body }),
          ...(state && { stateId: state === 'open' ? 'todo' : 'canceled' }),
        }),
      remove: (id) =>
        Object.assign(linear.issues.get(id), {
          trashed: true,
          archivedAt: new Date().toISOString(),
        }),
      block: (id, blocker) => linear.relate(id, 'blocks', blocker),
      comment: (...comment) => linear.comment(...comment),
      copyComment: (by, id) => {
        const [first] = linear.issues.get(id).stored;
        linear.comment(
          by,
          id,
          first.body,
          first.id.replace(/-4(.)/, (_, digit) => (digit === '0' ? '-41' : '-40')),
        );
      },
      bodies: (id) => linear.issues.get(id).stored.map(({ body }) => body),
    })));

  it('distinguishes integrations and external users from the user they act for', async () => {
    const id = linear.issue('ada[bot]', 'Title');
    linear.edit('ada[bot]', id, { labels: ['apps'] });
    linear.comment('ada', id, 'From a chat').externalUser = { id: 'outsider' };
    linear.comment('ada', id, 'From an app').user.app = true;
    linear.relate(id, 'related', linear.issue('ada', 'Related'));
    expect(await (await open(linear, 'APPS')).read(id)).toMatchObject({
      authors: ['ada[bot]'],
      labelledBy: 'ada[bot]',
      blockers: [],
      comments: [{ authors: [''] }, { authors: ['ada@example.invalid[bot]'] }],
    });
  });

  it("attributes a ticket's label to the ticket's creator if the history does not say who added it", async () => {
    const id = linear.issue('ada', 'Title', '', ['early']);
    const tracker = await open(linear, 'early');
    const labeller = async () => (await tracker.read(id))!.labelledBy;
    for (const by of ['ada', 'eve']) linear.comment(by, id, '/skein retry');
    expect(await labeller()).toBe('ada@example.invalid');
    const relayed = linear.issue('ada', 'From a customer', '', ['early']);
    linear.issues.get(relayed).externalUserCreator = { id: 'outsider' };
    expect((await tracker.read(relayed))!.labelledBy).toBe('');
    for (const labels of [[], ['early']]) linear.edit('eve', id, { labels });
    linear.comment('ada', id, '/skein retry');
    expect(await labeller()).toBe('eve@example.invalid');
  });

  it.each([
    [{ trashed: false }, 'eve@example.invalid'],
    [{ archived: false }, 'eve@example.invalid'],
    [{ toTeamId: 'team' }, 'eve@example.invalid'],
    [{ fromStateId: 'deleted', toState: { type: 'started' } }, 'eve@example.invalid'],
    [
      { fromStateId: 'todo', fromState: { type: 'unstarted' }, toState: { type: 'started' } },
      undefined,
    ],
  ])('after the change %j, the ticket was reopened by %s', async (change, account) => {
    const id = linear.issue('ada', 'Title');
    linear.edit('ada', id, { labels: ['again'] });
    linear.edit('eve', id, {});
    Object.assign(linear.issues.get(id).history[0], change);
    expect((await (await open(linear, 'again')).read(id))!.reopenedBy).toBe(account);
  });

  it('refuses an upload that the ticket does not link to', async () => {
    const download = (await open(linear, 'skein')).download!(
      linear.issue('ada', 'Title'),
      linear.upload(Uint8Array.of(1)),
      10,
    );
    await expect(download).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('has no upload'),
    });
  });

  it("completes a ticket with the team's first completed state, and drops one that moved to another team", async () => {
    const [id, moved] = [
      linear.issue('ada', 'Title', '', ['done']),
      linear.issue('ada', 'Title', '', ['done']),
    ];
    linear.issues.get(moved).team = { key: 'OPS' };
    const tracker = await open(linear, 'done');
    await tracker.complete(id);
    expect(linear.issues.get(id).state.id).toBe('done');
    expect((await tracker.versions()).size).toBe(0);
    expect((await tracker.read(moved))!.isActive).toBe(false);
  });

  it('names a team that does not exist', async () => {
    const versions = (await open(linear, 'skein', {}, 'Engineering')).versions();
    await expect(versions).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('Engineering'),
    });
  });

  it('polls 500 tickets within 8 % of the request and query-complexity rate limits, and waits when the latter is used up', async () => {
    await using large = await startLinear();
    for (let i = 0; i < 500; i++) large.issue('ada', 'Title', '', ['skein']);
    const tracker = await open(large, 'skein');
    await tracker.versions();
    Object.assign(large.usage, { requests: 0, complexity: 0 });
    expect((await tracker.versions()).size).toBe(500);
    expect(large.usage.requests).toBe(3);
    expect(tracker.minimumIntervalMs()).toBe(54_000);
    large.limits.complexity = large.usage.complexity * 10;
    await tracker.versions();
    expect(tracker.minimumIntervalMs()).toBe(4_500_000);
    large.limits.complexity = large.usage.complexity + 1;
    const error = await tracker.versions().catch((cause) => cause);
    expect(error.code).toBe('rate-limit');
    expect(error.retryAfterMs > 30 * 60_000).toBe(true);
    expect(large.violations).toEqual([]);
  });

  it('the mock server rejects a query outside the schema', async () => {
    const headers = { authorization: linear.token('bot') };
    const query = '{ issues(first: 1, filter: { colour: 1 }) { nodes { id } } }';
    await fetch(`${linear.url}/graphql`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ query }),
    });
    expect(linear.violations.splice(0)).toEqual([expect.stringContaining('colour')]);
  });
});

it.skipIf(!existsSync(PUBLISHED))(
  "with Linear's schema.graphql, every query that was sent is valid too",
  async () => {
    await (await open(linear, 'skein')).versions();
    const schema = buildSchema(readFileSync(PUBLISHED, 'utf8'), {
      assumeValid: true,
      noLocation: true,
    });
    expect(
      [...linear.graphql.documents.values()].flatMap((document) =>
        validate(schema, document).map(String),
      ),
    ).toEqual([]);
  },
);
