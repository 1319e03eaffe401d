import { cpSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { cli, erasureTests, expectVerified, filesWith, shop, Tell, visit } from '../erasure.ts';
import { expectRefusedSignal } from '../encrypted-signals.ts';
import { embeddedPlace } from '../places.ts';
import { newHome } from '../running-fleets.ts';

function newPlace() {
  const place = embeddedPlace();
  return { ...place, holders: (mark) => filesWith(place.home, mark) };
}

async function stoppedShop(options) {
  const place = newPlace();
  const app = await place.open(shop(), options);
  await Promise.all([visit(app, 'ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
  await app.close();
  return place;
}

describe('in an embedded fleet', () => {
  erasureTests(newPlace);

  it('a user is erased while the fleet is down, and again after a restore', async () => {
    const place = await stoppedShop();
    const backup = join(newHome(), 'backup');
    expect((await cli(place, 'backup', backup)).code).toBe(0);
    expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({ code: 0, unreached: [] });
    expect(place.holders('Quixobar')).toEqual([]);
    await expectVerified(place);
    const { code, out, before } = await cli(place, 'restore', backup, '--replace');
    onTestFinished(() => rmSync(before, { recursive: true }));
    expect(code, out).toBe(0);
    expect(place.holders('Quixobar'), out).toEqual([]);
    await expectVerified(place);
    const app = await place.open(shop());
    expect(await app.call(Tell, { who: 'bob', text: '', how: 'recall' })).toContain(
      'note Zanzubar',
    );
  });

  it('a user is erased from compressed history, and pruned history verifies', async () => {
    const place = newPlace();
    const app = await place.open(shop());
    const tell = (i) =>
      app.call(Tell, {
        who: `user ${i % 40}`,
        text: `${i % 40 === 7 ? 'Quixobar' : 'other'} ${`${i} `.repeat(i * 4)}`,
      });
    await Promise.all(Array.from({ length: 160 }, (_, i) => tell(i)));
    await app.settled();
    expect(await app.forgetUser('user 7')).toMatchObject({ memories: 4, unreached: [] });
    expect(place.holders('Quixobar')).toEqual([]);
    await app.close();
    const database = new DatabaseSync(join(partitionDirectory(place.home, 'shop', 0), 'store.db'), {
      readOnly: true,
    });
    expect(database.prepare('SELECT count(*) AS n FROM archive').get().n).toBeGreaterThan(0);
    database.close();
    await expectVerified(place);
    expect((await cli(place, 'prune', '--older-than', '1s')).code).toBe(0);
    await expectVerified(place);
  });

  it('an encrypted state directory has no plain text, and needs its key', async () => {
    const key = join(newHome(), 'key');
    writeFileSync(key, 'ab'.repeat(32));
    const options = { security: { keySource: `file:${key}` } };
    const place = await stoppedShop(options);
    expect(place.holders('Quixobar')).toEqual([]);
    for (const name of [
      '.',
      ...readdirSync(join(place.home, 'hosts')).map((host) => `hosts/${host}`),
    ]) {
      expect(statSync(join(place.home, name)).mode & 0o77).toBe(0);
    }
    await expectVerified(place);
    expect((await cli(place, 'proof', 'of ann')).out).toContain('step Quixobar');
    const app = await place.open(shop());
    expect(await app.call(Tell, { who: 'ann', text: '', how: 'recall' })).toContain(
      'note Quixobar',
    );
    expect(await app.forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
    expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('Quixobar');
    await app.close();
    await expectVerified(place);
    writeFileSync(key, 'cd'.repeat(32));
    await expect(place.open(shop(), options)).rejects.toThrow('is wrong');
  });

  it('an encryption key that is added later encrypts what was stored, also if the first attempt fails', async () => {
    const place = newPlace();
    const plain = await place.open(shop());
    await visit(plain, 'ann', 'Quixobar');
    await Promise.all(
      Array.from({ length: 160 }, (_, i) =>
        plain.call(Tell, { who: `user ${i % 40}`, text: `Quixobar ${`${i} `.repeat(i * 4)}` }),
      ),
    );
    await plain.settled();
    await plain.close();
    await (
      await place.connect({ name: 'shop', queueWhenDown: true })
    ).send(Tell, { who: 'cy', text: 'Quixobar' }, { id: 'queued' });
    const key = join(newHome(), 'key');
    writeFileSync(key, 'ab'.repeat(32));
    const obstacle = join(partitionDirectory(place.home, 'shop', 0), 'blobs', 'unreadable');
    symlinkSync('nowhere', obstacle);
    await expect(place.open(shop(), { security: { keySource: `file:${key}` } })).rejects.toThrow(
      'unreadable',
    );
    rmSync(obstacle);
    const app = await place.open(shop());
    expect(await app.result('queued')).toEqual(['step Quixobar', 'echo Quixobar']);
    expect(await app.call(Tell, { who: 'ann', text: '', how: 'recall' })).toContain(
      'note Quixobar',
    );
    expect((await app.exportUser('ann')).states).toMatchObject([{ value: { length: 2 } }]);
    await expectVerified(place);
    expect(place.holders('Quixobar')).toEqual([]);
  });

  it('a fleet with an encrypted field does not open without a key, and opens its earlier data with one', async () => {
    const place = newPlace();
    const bank = (options) => {
      const Pay = defineContract('pay', Type.Object({ card: Type.String() }), options);
      const pay = agent('pay', { inputs: [Pay] }, ({ card }, ctx) =>
        ctx.waitForSignal('go').then(() => card),
      );
      return { Pay, definition: fleet({ name: 'bank', agents: [pay] }) };
    };
    const before = bank({});
    const plain = await place.open(before.definition);
    await plain.send(before.Pay, { card: 'Quixobar' }, { id: 'first' });
    await plain.close();

    const { definition } = bank({ encrypted: ['card'] });
    await expect(place.open(definition)).rejects.toMatchObject({
      code: 'key-missing',
      message: expect.stringContaining('(card)'),
    });

    const key = join(newHome(), 'key');
    writeFileSync(key, 'ab'.repeat(32));
    const app = await place.open(definition, { security: { keySource: `file:${key}` } });
    await app.signal('first', 'go');
    expect(await app.result('first')).toBe('Quixobar');
    expect(place.holders('Quixobar')).toEqual([]);
  });

  it.each([
    ['waits for', (ctx, Secret) => ctx.waitForSignal(Secret)],
    ['sends', (ctx, Secret) => ctx.sendSignal('other', Secret, { card: 'Quixobar' })],
    ['calls', (ctx, Secret) => ctx.call(Secret, { card: 'Quixobar' })],
  ])(
    'without a key, a handler fails that %s a contract with an encrypted field',
    async (_, use) => {
      const place = newPlace();
      const Secret = defineContract('secret', Type.Object({ card: Type.String() }), {
        encrypted: ['card'],
      });
      const Start = defineContract('start', Type.Null());
      const app = await place.open(
        fleet({
          name: 'bank',
          agents: [agent('pay', { offers: [Start] }, (_data, ctx) => use(ctx, Secret))],
        }),
      );
      await expect(app.call(Start, null)).rejects.toThrow('the fleet has no key');
      expect(place.holders('Quixobar')).toEqual([]);
    },
  );

  it('without a key, a signal with an encrypted field is refused before any handler waits for it', async () => {
    await expectRefusedSignal(
      newPlace(),
      {},
      'the fleet has no key',
      (place) => place.holders('Quixobar').length > 0,
    );
  });

  it("pruning one fleet leaves another's policy log", async () => {
    const place = newPlace();
    for (const name of ['quixobar', 'zanzubar']) {
      const app = await place.open(shop({ name }));
      await app.call(Tell, { who: 'ann', text: `for ${name}` });
      await app.close();
    }
    const logs = (name) => filesWith(join(place.home, 'policy'), `for ${name}`).length;
    await expect.poll(() => logs('quixobar') + logs('zanzubar')).toBe(2);
    await expect
      .poll(
        () => cli(place, 'prune', 'zanzubar', '--older-than', '1s').then(() => logs('zanzubar')),
        { interval: 500 },
      )
      .toBe(0);
    expect(logs('quixobar')).toBe(1);
  });

  it('skein verify detects each tampering with the history or the stored records', async () => {
    const place = newPlace();
    const app = await place.open(shop());
    await app.call(Tell, { who: 'ann', text: 'Quixobar' });
    await app.settled();
    await app.close();
    const swap = (column) => `${column} = replace(${column}, 'Quixobar', 'Quixobaz')`;
    const edits = [
      `UPDATE journal SET ${swap('inputs')}`,
      "UPDATE journal SET writes = CAST(replace(writes, 'step Quixobar', 'step Quixobaz') AS BLOB)",
      `UPDATE journal SET inputs = replace(inputs, '"tokens":7', '"tokens":1')`,
      'DELETE FROM journal WHERE sequence = 3',
      ...['result', 'output', 'state', 'chunk'].map(
        (table) => `UPDATE record SET ${swap('value')} WHERE "table" = '${table}'`,
      ),
      'DELETE FROM record WHERE "table" = \'output\'',
      "UPDATE record SET key = key || '0' WHERE \"table\" = 'result'",
    ];
    for (const edit of edits) {
      const home = newHome();
      cpSync(place.home, home, { recursive: true });
      const database = new DatabaseSync(join(partitionDirectory(home, 'shop', 0), 'store.db'));
      database.exec(edit);
      database.close();
      expect((await cli({ flags: ['--home', home] }, 'verify', '--all')).code, edit).toBe(1);
    }
    await expectVerified(place);
  });
});
