import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { findMessageTable, MESSAGE_TABLES } from '../../../../src/features/fleet/users/tables.ts';
import { sqliteErasable } from '../../../../src/runtime/embedded/store/erasable.ts';
import { VALUE_TABLES } from '../../../../src/runtime/embedded/store/history/erasure-keys.ts';
import { erasureIndexTests } from '../erasure-index.ts';
import { filesWith } from '../erasure.ts';
import { embeddedPlace } from '../places.ts';

describe('an erasure in an embedded fleet', { timeout: 120_000 }, () => {
  erasureIndexTests(() => {
    const place = embeddedPlace();
    const path = join(partitionDirectory(place.home, 'shop', 0), 'store.db');
    function change(sql, ...values) {
      const database = new DatabaseSync(path);
      database.prepare(sql).run(...values);
      database.close();
    }
    return {
      ...place,
      holders: (mark) => filesWith(place.home, mark),
      indexed: () => sqliteErasable(path, {}),
      dropKeys: () => change('DELETE FROM archive_index'),
      writeOutline: (json) => change(`UPDATE record SET value = ? WHERE "table" = 'outline'`, json),
    };
  });
});

it('the history index reads the value of every table that names its message there', () => {
  const tables = MESSAGE_TABLES.filter(
    ([actor, table]) => !findMessageTable({ actor, table }).idIn.startsWith('key'),
  );
  expect(new Set(tables.map(([, table]) => table))).toEqual(VALUE_TABLES);
});
