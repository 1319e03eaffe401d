import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';
import { openSurfaceRecords } from './surface-records.ts';

test("the A2A server's stored records are refused, and left intact, if a newer Skein wrote them", async () => {
  const top = temporaryDirectory('kept');
  const { value: kept } = await openSurfaceRecords(top, 'a2a');
  await kept.put('task', 7);
  await kept.close();
  const setVersion = (version) => {
    const hosts = join(top, '.skein', 'hosts');
    const database = new DatabaseSync(join(hosts, readdirSync(hosts)[0], 'store.db'));
    database.exec(`UPDATE record SET version = ${version}`);
    database.close();
  };
  setVersion(2);
  expect((await openSurfaceRecords(top, 'a2a')).problem.what).toContain('newer Skein (format 2');
  setVersion(1);
  const { value: again } = await openSurfaceRecords(top, 'a2a');
  expect([...again.before]).toEqual([['task', 7]]);
  await again.close();
});
