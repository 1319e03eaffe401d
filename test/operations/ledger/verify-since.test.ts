import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { commitOnce } from '../../../src/platform/commit-once.ts';
import { verifyLedger } from '../../../src/runtime/embedded/index.ts';
import { embeddedPlace } from '../../features/fleet/places.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';
import { verifySinceTests } from './verify-since.ts';

verifySinceTests(() => {
  const place = embeddedPlace();
  const sql = (statement) => {
    const database = new DatabaseSync(join(partitionDirectory(place.home, 'shop', 0), 'store.db'));
    database.exec(statement);
    database.close();
  };
  return { ...place, sql };
});

it('verifies from a checkpoint at any ledger size, but only with the right root hash', async () => {
  const store = { realm: 'r', host: 'a'.repeat(12), path: join(newHome(), 'store.db') };
  const heads = [];
  for (let n = 0; n < 9; n++) {
    await commitOnce(store, [], { n });
    const { entries, root } = verifyLedger(store.path);
    heads.push({ size: entries, root: Buffer.from(root, 'hex') });
  }
  for (const since of heads.slice(1)) {
    expect(verifyLedger(store.path, { since })).toMatchObject({
      sound: true,
      skipped: since.size - 1,
      entries: 9,
    });
    expect(
      verifyLedger(store.path, { since: { ...since, root: heads[0].root } }).skipped,
    ).toBeUndefined();
  }
});
