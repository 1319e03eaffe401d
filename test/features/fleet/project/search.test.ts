import { mkdirSync, readdirSync, rmSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { pruneHosts } from '../../../../src/operations/ledger/index.ts';
import { cli, filesWith } from '../erasure.ts';
import { runCli } from '../places.ts';
import { newHome } from '../running-fleets.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { searchCases } from '../../../surfaces/http/search-cases.ts';
import { order, PATIENT, shop } from '../../../surfaces/http/search-shop.ts';

describe('message search in an encrypted embedded fleet', () => {
  const { world, definition } = shop({ encrypts: true });
  let api;
  beforeAll(async () => {
    const key = join(newHome(), 'key');
    writeFileSync(key, 'ab'.repeat(32), { mode: 0o600 });
    api = await startApi({
      fleets: [definition],
      open: { security: { keySource: `file:${key}` } },
    });
  });
  afterAll(() => api.close());

  const prune = (before) => pruneHosts({ home: api.home, host: 'shop', before, dryRun: false });
  const storedIndex = () => {
    const directory = partitionDirectory(api.home, 'shop', 0);
    const names = readdirSync(directory).filter((name) => name.startsWith('search.db'));
    return names.map((name) => readFileSync(join(directory, name), 'latin1')).join();
  };
  searchCases(() => ({ api, app: api.fleets[0], world, prune, storedIndex }));
});

describe('message search in the CLI', () => {
  const inHome =
    (home) =>
    (...args) =>
      cli({ flags: ['--home', home] }, ...args);
  async function openShop(home = newHome(), name = 'shop') {
    const { world, definition } = shop({ name });
    const app = await definition.open({ home });
    onTestFinished(() => app.close());
    return { app, world, home, skein: inHome(home), directory: partitionDirectory(home, name, 0) };
  }

  it('applies a bulk action only after confirmation, and only to the matching messages', async () => {
    const { app, world, skein } = await openShop();
    const [id] = await Promise.all([
      order(app, 'red', 'wait'),
      order(app, 'blue', 'wait'),
      order(app, 'green', 'fail'),
      order(app, 'grey', 'lose'),
    ]);
    const [{ id: cause }] = (await skein('dlq', 'groups', '--error', '503')).groups;
    const [retry, cancel] = [
      ['dlq', 'retry', '--all', '--cause', cause],
      ['cancel', '--all', '--user', 'red@example.com'],
    ];
    world.isDown = false;
    expect(await skein(...retry)).toMatchObject({
      code: 2,
      out: expect.stringContaining('book courier'),
    });
    expect(await skein(...retry, '--dry-run', '--yes')).toMatchObject({
      code: 0,
      letters: { length: 1 },
    });
    expect(await skein(...cancel, '--dry-run', '--yes')).toMatchObject({ ids: [id] });
    for (const args of [
      ['cancel', '--all', '--key', 'red'],
      ['cancel', id, '--dry-run'],
      ['dlq', 'drop', '--all'],
      ['messages', '--state', 'lost'],
    ]) {
      expect((await skein(...args)).code, args.join(' ')).toBe(2);
    }
    // An unset variable must not select everybody.
    await skein('cancel', '--all', '--yes', '--user', '');
    expect(await skein(...cancel, '--yes')).toMatchObject({ code: 0, cancelled: [id] });
    expect(await skein(...retry, '--yes')).toMatchObject({ code: 0, retried: { length: 1 } });
    const states = async () =>
      Object.fromEntries((await skein('messages')).messages.map(({ key, state }) => [key, state]));
    await expect
      .poll(states, PATIENT)
      .toEqual({ red: 'cancelled', blue: 'waiting', green: 'completed', grey: 'failed' });
    expect((await skein('dlq', 'list', '--key', 'green')).letters).toEqual([]);
    expect((await skein('dlq', 'drop', '--all', '--key', 'grey', '--yes')).dropped).toHaveLength(1);
  });

  it('covers all stopped fleets, survives a restore and damage, and leaves an erased user in no file', async () => {
    const { app, home, skein, directory } = await openShop();
    const { app: outlet } = await openShop(home, 'outlet');
    await order(app, 'quixobar', 'fail');
    await order(outlet, 'quixobar');
    await Promise.all([app.close(), outlet.close()]);
    const { messages } = await skein('messages', 'Quixobar');
    expect(messages).toMatchObject([{ fleet: 'outlet' }, { fleet: 'shop' }]);
    expect((await runCli(['messages', '--home', home], true)).out).toContain(
      'user quixobar@example.com, key quixobar',
    );

    const [file, restored] = [join(newHome(), 'backup.tar.gz'), inHome(join(newHome(), 'home'))];
    expect(await skein('backup', file)).toMatchObject({
      code: 0,
      out: expect.not.stringContaining('search.db'),
    });
    expect(await restored('restore', file)).toMatchObject({ code: 0 });
    expect((await restored('messages')).messages).toEqual(messages);

    writeFileSync(join(directory, 'search.db'), 'not a database'.repeat(100));
    expect(await skein('messages')).toMatchObject({
      messages,
      notes: [expect.stringContaining('damaged')],
    });
    expect(await skein('messages')).toMatchObject({ messages, notes: [] });
    expect(filesWith(home, 'quixobar')).toContain(join(directory, 'search.db'));
    expect((await skein('forget', '--user', 'quixobar@example.com')).code).toBe(0);
    expect(filesWith(home, 'quixobar')).toEqual([]);
  });

  it('rebuilds its index from the compressed journal, and reports a damaged commit', async () => {
    const { app, skein, directory } = await openShop();
    for (let round = 1; round <= 3; round++) {
      await Promise.all(Array.from({ length: 200 }, (_, i) => order(app, `${round}-${i}`)));
      expect(
        (await skein('messages', '--state', 'completed', '--limit', '999')).messages,
      ).toHaveLength(200 * round);
    }
    await order(app, 'last', 'fail');
    await app.close();
    const { messages } = await skein('messages', '--limit', '999');
    rmSync(join(directory, 'search.db'));
    expect((await skein('messages', '--limit', '999')).messages).toEqual(messages);
    const store = new DatabaseSync(join(directory, 'store.db'));
    expect(store.prepare('SELECT 1 FROM archive').get()).toBeDefined();
    store.exec(`INSERT INTO journal SELECT realm, host, 99, 1, 0, '{', x'', NULL, NULL FROM host`);
    store.close();
    expect(await skein('messages')).toMatchObject({
      code: 1,
      notes: [expect.stringContaining('skein verify')],
    });
    expect((await skein('dlq', 'groups')).groups).toMatchObject([{ count: 1 }]);
  });

  // Each store was written by the release that had this layout, whose process was killed.
  it.each([3, 4])(
    "finds the messages in an earlier release's store with format version %i",
    async (layout) => {
      const home = join(newHome(), '.skein');
      const [skein, directory] = [inHome(home), partitionDirectory(home, 'kit', 0)];
      const fixture = new URL(`../../../fixtures/flow-layout-${layout}.db.gz`, import.meta.url);
      mkdirSync(directory, { recursive: true });
      writeFileSync(join(directory, 'store.db'), gunzipSync(readFileSync(fixture)));
      const found = async (...args) =>
        (await skein('messages', '--fleet', 'kit', ...args)).messages.map(
          (one) => `${one.idempotencyKey} ${one.state}`,
        );
      expect(await found()).toEqual([
        'fourth queued',
        'third running',
        'second failed',
        'first completed',
      ]);
      expect(await found('not today')).toEqual(['second failed']);
      expect(await found(layout === 3 ? 'first' : 'acme')).toEqual(['first completed']);
    },
  );
});
