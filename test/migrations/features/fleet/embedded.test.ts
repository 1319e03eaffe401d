import { describe, expect, it } from 'vitest';
import { runCli } from '../../../features/fleet/places.ts';
import { RELEASES } from '../../../releases.ts';
import { pathsContaining } from '../../../support/stored-files.ts';
import {
  expectErasure,
  expectLetterRetries,
  expectStatesContinue,
  expectUsersStayApart,
  expectWorkFinishes,
  hasUsers,
  openShop,
  readFixture,
  unpack,
} from './stored-shop.ts';

describe.each(Object.keys(RELEASES))(
  'the state directory of a killed fleet of %s',
  { timeout: 120_000 },
  (version) => {
    const fixture = readFixture(version, 'embedded');

    it('finishes its open work, retries its dead letter, keeps its states and keys, and verifies', async ({
      annotate,
    }) => {
      await annotate('opens a fleet twice');
      const home = unpack(fixture);
      const shop = await openShop({ home });
      await expectWorkFinishes(fixture, shop);
      await expectLetterRetries(fixture, shop);
      await expectStatesContinue(shop);
      await shop.app.close();

      const { app, Order, effects } = await openShop({ home });
      await app.send(Order, { name: 'done', lane: 'done' }, 'order done');
      await app.settled();
      await app.close();
      expect(effects).toEqual([]);
      expect(await runCli(['verify', 'shop', '--home', home])).toMatchObject({ code: 0 });
    });

    if (!hasUsers(version)) return;

    it("keeps a user's message from other users, and erases it", async ({ annotate }) => {
      await annotate('erases a user from the history');
      const home = unpack(fixture);
      const shop = await openShop({ home });
      await expectUsersStayApart(fixture, shop);
      expect(pathsContaining(home, 'quince')).not.toEqual([]);
      await expectErasure(shop);
      await shop.app.close();

      expect(pathsContaining(home, 'quince')).toEqual([]);
      expect(await runCli(['verify', 'shop', '--home', home])).toMatchObject({ code: 0 });
    });
  },
);
