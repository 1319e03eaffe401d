// A backup that is restored where the erasures since then are unknown.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { cli, filesWith } from './erasure.ts';
import { embeddedPlace } from './places.ts';
import { newHome } from './running-fleets.ts';

const WAITS = /was restored.*skein forget --apply FILE.*skein forget --none/;
const Note = defineContract('note', Type.String());
const definition = fleet({
  name: 'shop',
  agents: [agent('notes', { offers: [Note] }, (text) => text)],
});

/** Backs up a fleet that has one message of `user`, if given, and then calls `afterwards`. */
async function backedUp(user, afterwards = async (_app) => {}) {
  const original = embeddedPlace();
  const backup = join(newHome(), 'backup');
  const app = await original.open(definition);
  await (user === undefined ? app : app.forUser(user)).call(Note, 'Quixobar');
  await cli(original, 'backup', backup);
  await afterwards(app);
  await app.close();
  return { original, backup };
}

async function saveList(place, change = {}) {
  const file = join(newHome(), 'list.json');
  writeFileSync(
    file,
    JSON.stringify({ ...JSON.parse((await cli(place, 'forget', '--list')).out), ...change }),
  );
  return file;
}

async function expectWorking(place) {
  const app = await place.open(definition);
  expect(await app.call(Note, 'again')).toBe('again');
  await app.close();
}

describe('a fleet that is restored on another machine', { timeout: 120_000 }, () => {
  it('does not start until a complete list has erased its users again', async () => {
    const { original, backup } = await backedUp('ann', (app) => app.forgetUser('ann'));
    const copy = embeddedPlace();
    expect(await cli(copy, 'restore', backup)).toMatchObject({
      code: 0,
      erasuresUnknown: ['shop'],
    });
    await expect(copy.open(definition)).rejects.toThrow(WAITS);

    expect((await cli(copy, 'forget', '--list')).code).toBe(4);
    const ofAnotherFleet = await saveList(original, { erasures: [], embedded: ['other'] });
    for (const list of [await saveList(copy), ofAnotherFleet]) {
      expect((await cli(copy, 'forget', '--apply', list)).code).toBe(1);
    }
    expect(await cli(copy, 'restore', backup, '--replace')).toMatchObject({
      erasuresUnknown: ['shop'],
    });
    await expect(copy.open(definition)).rejects.toThrow(WAITS);

    expect((await cli(copy, 'forget', '--apply', await saveList(original))).code).toBe(0);
    expect(filesWith(copy.home, 'Quixobar')).toEqual([]);
    await expectWorking(copy);
  });

  it('starts after a list without erasures, or after forget --none', async () => {
    const { original, backup } = await backedUp('ann');
    for (const flags of [['--apply', await saveList(original)], ['--none']]) {
      const copy = embeddedPlace();
      await cli(copy, 'restore', backup);
      expect((await cli(copy, 'forget', ...flags)).code).toBe(0);
      await expectWorking(copy);
    }
  });

  it('waits if it replaces a fleet that was started empty there, and not if it replaces the original', async () => {
    const { original, backup } = await backedUp('ann');
    const copy = embeddedPlace();
    await expectWorking(copy);
    await cli(copy, 'restore', backup, '--replace');
    await expect(copy.open(definition)).rejects.toThrow(WAITS);

    await cli(original, 'restore', backup, '--replace');
    await expectWorking(original);
  });

  it('starts at once if it replaces the original with a damaged store', async () => {
    const { original, backup } = await backedUp('ann', (app) => app.forgetUser('ann'));
    writeFileSync(
      join(partitionDirectory(original.home, 'shop', 0), 'store.db'),
      'not a database'.repeat(1000),
    );
    const { code, out } = await cli(original, 'restore', backup, '--replace');
    expect(code, out).toBe(0);
    expect(filesWith(original.home, 'Quixobar')).toEqual([]);
    await expectWorking(original);
  });

  it('starts at once if it has no users', async () => {
    const { backup } = await backedUp(undefined);
    const copy = embeddedPlace();
    expect(await cli(copy, 'restore', backup)).toMatchObject({ code: 0, err: '' });
    await expectWorking(copy);
  });
});
