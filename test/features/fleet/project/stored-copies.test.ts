import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { replayFlow } from '../../../../src/features/flow/index.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { timelinePath } from '../../../surfaces/http/fleets-desk.ts';
import { expectVerified, filesWith } from '../erasure.ts';
import { embeddedPlace } from '../places.ts';
import { newHome } from '../running-fleets.ts';
import { newItem, pipeline, Process, storedCopiesTests } from '../stored-copies.ts';

function newPlace() {
  const place = embeddedPlace();
  const select = (sql) => {
    const database = new DatabaseSync(join(partitionDirectory(place.home, 'shop', 0), 'store.db'), { readOnly: true });
    const rows = database.prepare(sql).all() as { name: string; text: string }[];
    database.close();
    return rows;
  };
  const copies = (sql, payload) => select(sql).flatMap(({ name, text }) => Array.from(text.split(payload).slice(1), () => name));
  return {
    ...place,
    holders: (mark) => filesWith(place.home, mark),
    tablesOfRecords: (payload) => copies('SELECT "table" AS name, value AS text FROM record', payload),
    journalCopies: (payload) =>
      copies('SELECT inputs AS text FROM journal', payload).length +
      copies('SELECT hex(writes) AS text FROM journal', Buffer.from(payload).toString('hex').toUpperCase()).length,
  };
}

describe('in an embedded fleet', () => {
  storedCopiesTests(newPlace);

  it('an encrypted store reads its references back', async () => {
    const [place, item, key] = [newPlace(), newItem(), join(newHome(), 'key')];
    writeFileSync(key, 'ab'.repeat(32));
    const app = await place.open(pipeline().definition, { security: { keySource: `file:${key}` } });
    expect(await app.call(Process, item)).toEqual({ ...item, n: 3 });
    await expectVerified(place);
    expect(place.holders(item.text.slice(100, 140))).toEqual([]);
  });

  it('a replay and a timeline read the values that steps share', async () => {
    const [api, item, { work, definition }] = [await startApi(), newItem(), pipeline()];
    const app = await embeddedPlace().open(definition, { home: api.home });
    const { id } = await app.send(Process, item);
    await app.settled();
    const { items } = (await api.get(timelinePath(id, 'shop'))).body;
    const event = encodeURIComponent(items.find(({ name }) => name === 'three').id);
    const { body } = await api.get(`/fleets/shop/messages/${id}/value?event=${event}`);
    expect(body).toMatchObject({ state: 'shown', json: { ...item, n: 3 } });
    expect(await replayFlow({ home: api.home, name: 'shop', agents: [work] })).toMatchObject({ messages: 1, differing: 0 });
  });
});
