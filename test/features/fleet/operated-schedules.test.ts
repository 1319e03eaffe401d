import { join } from 'node:path';
import { describe } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/index.ts';
import { sqliteErasable } from '../../../src/runtime/embedded/store/erasable.ts';
import { operatedScheduleTests } from './operated-schedules.ts';
import { embeddedPlace } from './places.ts';

describe('the schedules of an embedded fleet', { timeout: 60_000 }, () => {
  operatedScheduleTests(() => {
    const place = embeddedPlace();
    async function readJournal() {
      const store = sqliteErasable(join(partitionDirectory(place.home, 'news', 0), 'store.db'), {});
      const rows = (await Array.fromAsync(store.journal())).flat();
      return Buffer.concat(rows.flatMap(({ inputs, writes }) => [inputs, writes])).toString();
    }
    return { ...place, readJournal };
  });
});
