// `skein verify --since`, for any place of a fleet.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { cli } from '../../features/fleet/erasure.ts';
import { runCli } from '../../features/fleet/places.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';

const Keep = defineContract('keep', Type.Object({ key: Type.String(), text: Type.String() }), {
  orderingKey: 'key',
});
const shop = fleet({
  name: 'shop',
  agents: [agent('keep', { offers: [Keep], state: '' }, ({ key }, ctx) => ctx.setState(key))],
});

async function work(place, key, count = 1, bytes = 1) {
  const app = await place.open(shop);
  await Promise.all(
    Array.from({ length: count }, () =>
      app.call(Keep, { key, text: randomBytes(bytes).toString('hex') }),
    ),
  );
  await app.close();
}

async function checkpoint(place, ...flags) {
  const [file, { code, out }] = [
    join(newHome(), 'checkpoint'),
    await cli(place, 'verify', '--all', '--checkpoint', ...flags),
  ];
  expect(code, out).toBe(0);
  writeFileSync(file, out);
  return file;
}

/**
 * `newPlace` resolves with a place from `places.ts` that also has `sql(statement)`, on tables named
 * without a schema.
 */
export function verifySinceTests(newPlace) {
  const verify = (place, ...flags) => cli(place, 'verify', '--all', ...flags);
  const replace = (place, from, to) =>
    place.sql(`UPDATE record SET value = replace(value, '${from}', '${to}')`);

  it('reads only what follows the checkpoint, and never calls that a full verification', async () => {
    const place = await newPlace();
    await work(place, 'Quixobar', 60, 10_000);
    await work(place, 'last');
    const [saved, before] = [await checkpoint(place), await verify(place)];
    await work(place, 'Zanzubar', 2, 100_000);
    const [full, partial] = [await verify(place), await verify(place, '--since', saved)];
    expect(full.code).toBe(0);
    expect(full.partial).toBeUndefined();
    expect(full.ledgers[0].skipped).toBeUndefined();
    expect(partial).toMatchObject({ code: 0, partial: true, checkpoint: full.checkpoint });
    expect(partial.ledgers).toMatchObject([
      { entries: full.ledgers[0].entries, skipped: before.ledgers[0].entries - 1 },
    ]);
    const newCommits = full.ledgers[0].journal.commits - before.ledgers[0].journal.commits;
    expect([newCommits, newCommits + 1]).toContain(partial.ledgers[0].journal.commits);
    expect(
      (await runCli(['verify', 'fleet/shop', '--since', saved, ...place.flags], true)).out,
    ).toContain('not a full verification');

    await replace(place, 'Zanzubar', 'Zanzubaz');
    expect(await verify(place, '--since', saved)).toMatchObject({
      code: 1,
      ledgers: [{ finding: expect.stringContaining('differs') }],
    });
    await replace(place, 'Zanzubaz', 'Zanzubar');
    await replace(place, 'Quixobar', 'Quixobaz');
    expect(await verify(place, '--since', saved)).toMatchObject({ code: 0, partial: true });
    expect((await verify(place)).code).toBe(1);
    await replace(place, 'Quixobaz', 'Quixobar');

    const next = await checkpoint(place, '--since', saved);
    await cli(place, 'prune', '--older-than', '0s');
    await work(place, 'later');
    for (const file of [saved, next]) expect((await verify(place, '--since', file)).code).toBe(0);
  }, 300_000);

  it('fails if the ledger does not extend the checkpoint, or its new part was changed', async () => {
    const [place, other] = [await newPlace(), await newPlace()];
    await work(place, 'a');
    await work(other, 'b');
    const [saved, foreign] = [await checkpoint(place), await checkpoint(other)];
    await work(place, 'c');
    const refused = await verify(place, '--since', foreign);
    expect(refused.code).toBe(1);
    expect(refused.partial).toBeUndefined();
    await place.sql(
      'DELETE FROM journal WHERE incarnation = (SELECT max(incarnation) FROM journal)',
    );
    expect(await verify(place, '--since', saved)).toMatchObject({
      code: 1,
      ledgers: [{ finding: expect.stringContaining('deleted') }],
    });
  }, 300_000);
}
