// An erasure reads only the blocks of the history that concern its user, for any place of a fleet.
import { expect, it } from 'vitest';
import { userHash } from '../../../src/core/protocol/user-key.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { searchTraces } from '../../../src/features/fleet/users/traces.ts';
import { readLinks, storedOutline, UserData } from '../../../src/features/fleet/users/user-data.ts';
import { MESSAGE_TABLES } from '../../../src/features/fleet/users/tables.ts';
import { expectVerified } from './erasure.ts';

const text = Type.Object({
  who: Type.String(),
  text: Type.String(),
  team: Type.Optional(Type.String()),
});
const Say = defineContract('say', text, { user: 'who', orderingKey: 'who' });
const Other = defineContract('other', text, { user: 'who' });
const Reply = defineContract('reply', text, { user: 'who' });
const Case = defineContract('case', Type.Object({}));
const Said = defineContract('said', Type.Object({ text: Type.String() }));
const oldContract = (options) => defineContract('old', text, options);

/** `oldOptions` are those of the contract `old`. */
function shop(oldOptions = { user: 'who' }) {
  const desk = agent('desk', { offers: [Say], outputs: [Said], state: '' }, async (data, ctx) => {
    await ctx.step('think', () => (ctx.spend({ tokens: 1 }), data.text));
    await ctx.write(data.text);
    ctx.setState(data.text);
    ctx.emit(Said, { text: data.text });
  });
  const others = agent('others', { offers: [Other, oldContract(oldOptions)] }, (data) => data.text);
  const cases = agent('cases', { offers: [Case] }, async (_, ctx) => {
    const reply = await ctx.waitForSignal(Reply);
    await ctx.waitForSignal('go');
    await ctx.step('think', () => reply.text);
  });
  return fleet({ name: 'shop', agents: [desk, others, cases] });
}

const Greet = defineContract('greet', Type.Object({ isAnn: Type.Boolean() }));
const greeting = (who) => ({ who, text: who === 'ann' ? 'Quixobar' : 'Zanzubar' });

/** A fleet in which an agent writes to users, so that no input has their data. */
function newsletter(oldOptions) {
  const Old = oldContract(oldOptions);
  const writer = agent('writer', { offers: [Greet] }, async ({ isAnn }, ctx) => {
    await ctx.call(Old, greeting(isAnn ? 'ann' : 'bob'));
  });
  return fleet({ name: 'shop', agents: [writer, agent('post', { offers: [Old] }, () => 'sent')] });
}

/** Adds about 1 MB of other users' history for each round, which is an archive block. */
async function addHistory(app, rounds) {
  for (let batch = 0; batch < rounds * 8; batch++) {
    const call = (i) => app.call(Other, { who: `user ${batch} ${i}`, text: 'y'.repeat(3000) });
    await Promise.all(Array.from({ length: 8 }, (_, i) => call(i)));
  }
}

/**
 * Searches like an erasure. Returns what it has found, and how much it has read. Without
 * `usesIndex`, it reads everything.
 */
async function search(store, usesIndex = true) {
  const read = { rows: 0, entries: 0, records: 0 };
  const counting = {
    ...store,
    async records(query) {
      const records = await store.records(query);
      // That table is a ring of a fixed size.
      if (query.table !== 'event') read.records += records.length;
      return records;
    },
    async *journal(keys) {
      for await (const rows of store.journal(usesIndex ? keys : undefined)) {
        read.rows += rows.length;
        yield rows;
      }
    },
    entries: (mayMatch, keys) =>
      store.entries((bodies) => (read.entries++, mayMatch(bodies)), usesIndex ? keys : undefined),
  };
  const user = userHash('ann');
  const { users } = await storedOutline(store);
  const subject = { user, at: Date.now(), ...(await readLinks(store, user)) };
  const data = new UserData(
    counting,
    { ...subject, traces: await searchTraces(counting, subject, users) },
    users,
  );
  const found = {
    rows: await Array.fromAsync(
      data.rows(),
      ({ incarnation, sequence }) => `${incarnation}/${sequence}`,
    ),
    entries: await Array.fromAsync(data.entries(), ({ index }) => index),
    records: await Array.fromAsync(data.records(MESSAGE_TABLES), ([{ table }]) => table),
  };
  return { read, found };
}

/** Stores messages of ann and bob that the contract `old` links to the user `sales`. */
async function addLinkedToSales(place, oldOptions, as) {
  const app = await place.open(shop(oldOptions));
  const Old = oldContract(oldOptions);
  await as(app).call(Old, { who: 'ann', team: 'sales', text: 'Quixobar' });
  await as(app).call(Old, { who: 'bob', team: 'sales', text: 'Zanzubar' });
  await addHistory(app, 2);
  await app.close();
}

const readOutline = async (place) => storedOutline(await place.indexed());

async function expectOnlyAnnErased(place) {
  await place.indexed();
  const { unreached } = await (await place.open(shop())).forgetUser('ann');
  expect(await place.holders('Quixobar')).toEqual([]);
  expect(await place.holders('Zanzubar')).not.toEqual([]);
  expect(unreached).toEqual([expect.stringContaining('before the contract named a user')]);
}

/**
 * A place has one partition. `indexed()` indexes its history, and returns its `ErasableStore`.
 * `dropKeys()` leaves the blocks without the keys of erasures, as a release that lacks them does.
 * `writeOutline(json)` replaces the stored outline of the stopped fleet.
 */
export function erasureIndexTests(newPlace) {
  it("reads no more after other users' history has grown, and finds what a full scan finds", async () => {
    const place = await newPlace();
    const app = await place.open(shop());
    await app.call(Say, { who: 'ann', text: 'Quixobar' });
    await addHistory(app, 3);
    const before = await search(await place.indexed());
    await addHistory(app, 9);
    const store = await place.indexed();
    const after = await search(store);
    const full = await search(store, false);

    expect(after.found).toEqual(full.found);
    expect(after.found.records).toEqual(expect.arrayContaining(['result', 'chunk', 'output']));
    expect(after.read.rows).toBeLessThanOrEqual(before.read.rows);
    expect(after.read.records).toBe(before.read.records);
    // The newest entries are not indexed yet.
    expect(after.read.entries).toBeLessThan(full.read.entries / 2);
  });

  it.each([
    ['an earlier user field', { user: 'team' }, (app) => app],
    ['its sender, before the contract had a user field', {}, (app) => app.forUser('sales')],
  ])('erases and reports a message that was linked to someone else by %s', async (_, old, as) => {
    const place = await newPlace();
    await addLinkedToSales(place, old, as);
    await (await place.open(shop())).close();

    await expectOnlyAnnErased(place);
  });

  it('does so too if the stored outline does not say which user fields there were', async () => {
    const place = await newPlace();
    await addLinkedToSales(place, { user: 'team' }, (app) => app);
    await (await place.open(shop())).close();
    const { userFields: _, userFieldsSince: __, ...outline } = await readOutline(place);
    await place.writeOutline(JSON.stringify(outline));

    await expectOnlyAnnErased(place);
  });

  it.each(['an agent', 'a sender without durability'])(
    'erases and reports a message from %s, whose contract names a user only later',
    async (from) => {
      const place = await newPlace();
      const isFromAgent = from === 'an agent';
      const earlierOptions = isFromAgent ? {} : { durability: 'ephemeral' };
      const earlier = await place.open(newsletter(earlierOptions));
      for (const who of ['ann', 'bob']) {
        if (isFromAgent) await earlier.call(Greet, { isAnn: who === 'ann' });
        else await earlier.call(oldContract(earlierOptions), greeting(who));
      }
      await earlier.close();

      const app = await place.open(newsletter({ ...earlierOptions, user: 'who' }));
      const { unreached } = await app.forgetUser('ann');

      expect(unreached).toContainEqual(expect.stringContaining('before the contract named a user'));
      expect(await place.holders('Quixobar')).toEqual([]);
      expect(await place.holders('Zanzubar')).not.toEqual([]);
    },
  );

  it('relies on the index again for the history after a user field has changed', async () => {
    const place = await newPlace();
    await addLinkedToSales(place, { user: 'team' }, (app) => app);
    const app = await place.open(shop());
    await app.call(Say, { who: 'ann', text: 'Quixobar' });
    await addHistory(app, 3);
    const before = await search(await place.indexed());
    await addHistory(app, 9);
    const after = await search(await place.indexed());
    const full = await search(await place.indexed(), false);

    expect(after.found).toEqual(full.found);
    expect(after.read.rows).toBeLessThanOrEqual(before.read.rows);
  });

  it.each(['has', 'lacks'])(
    'erases messages, signals and unlinked messages from blocks whose index %s their keys',
    async (has) => {
      const place = await newPlace();
      const earlier = await place.open(shop({}));
      await earlier.call(oldContract({}), { who: 'ann', text: 'Quixobar unlinked' });
      await addHistory(earlier, 2);
      await earlier.close();
      const app = await place.open(shop());
      const { id } = await app.send(Case, {});
      await app.signal(id, Reply, { who: 'ann', text: 'Quixobar reply' });
      await addHistory(app, 2);
      await app.signal(id, 'go');
      await app.result(id);
      await app.call(Say, { who: 'ann', text: 'Quixobar message' });
      await app.call(Say, { who: 'bob', text: 'Zanzubar' });
      await addHistory(app, 2);
      await app.close();
      await place.indexed();
      if (has === 'lacks') await place.dropKeys();

      const reopened = await place.open(shop());
      await reopened.forgetUser('ann');
      expect(await place.holders('Quixobar')).toEqual([]);
      expect(await place.holders('Zanzubar')).not.toEqual([]);
      await expectVerified(place);
    },
  );
}
