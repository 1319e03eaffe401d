import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { replayFlow } from '../../../../src/features/fleet/engine/index.ts';
import { archiveRows } from '../../../../src/runtime/embedded/store/history/history-archive.ts';
import { decodeReads } from '../../../../src/runtime/embedded/store/encryption.ts';
import { transaction } from '../../../../src/runtime/embedded/transaction.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { timelinePath } from '../../../surfaces/http/fleets-desk.ts';
import { cli, expectVerified, filesWith } from '../erasure.ts';
import { embeddedPlace } from '../places.ts';
import { newHome } from '../running-fleets.ts';
import { countCopies, newItem, pipeline, Process, storedCopiesTests } from '../stored-copies.ts';

function newPlace() {
  const place = embeddedPlace();
  const path = join(partitionDirectory(place.home, 'shop', 0), 'store.db');
  return {
    ...place,
    holders: (mark) => filesWith(place.home, mark),
    /**
     * The name of a table for each copy that it has. Compression leaves a random payload the size
     * of its bytes.
     */
    copies(text) {
      const database = new DatabaseSync(path, { readOnly: true });
      const columns = { record: 'value', journal: 'inputs || writes', large_value: 'value' };
      const plain = Object.entries(columns).flatMap(([table, column]) =>
        database
          .prepare(`SELECT CAST(${column} AS BLOB) AS bytes FROM ${table}`)
          .all()
          .flatMap(({ bytes }) =>
            Buffer.from(bytes as Uint8Array)
              .toString()
              .split(text)
              .slice(1)
              .fill(table),
          ),
      );
      const { bytes } = database
        .prepare('SELECT total(length(data)) AS bytes FROM archive WHERE kind > 0')
        .get()!;
      database.close();
      return [
        ...plain,
        ...Array.from(
          { length: Number(bytes) / Buffer.from(text, 'base64').length },
          () => 'archive',
        ),
      ];
    },
    archive() {
      const database = new DatabaseSync(path);
      decodeReads(database, path);
      transaction(database, () =>
        archiveRows(database, database.prepare('SELECT * FROM host').get() as never, 0),
      );
      database.close();
    },
  };
}

describe('in an embedded fleet', () => {
  storedCopiesTests(newPlace);

  it('stores a value that the input, three steps and the result share once, plus once in the archive', async () => {
    const place = newPlace();
    const { app, item, inFlight, finished } = await countCopies(place, (...args) =>
      place.copies(...args),
    );
    expect(inFlight).toEqual(['large_value']);
    expect(finished).toEqual(['large_value']);
    await app.close();
    place.archive();
    expect(place.copies(item.text)).toEqual(['large_value', 'archive']);
    await expectVerified(place);
    await (await place.open(pipeline().definition)).forgetUser('ann');
    expect(place.copies(item.text)).toEqual([]);
    await expectVerified(place);
  });

  it('verify names a damaged large value, and a new message does not use it', async () => {
    const [place, item] = [newPlace(), newItem()];
    const app = await place.open(pipeline().definition);
    await app.call(Process, item);
    const database = new DatabaseSync(join(partitionDirectory(place.home, 'shop', 0), 'store.db'), {
      timeout: 30_000,
    });
    database.prepare('UPDATE large_value SET value = ?').run(Buffer.from(newItem().text));
    database.close();
    const { id } = await app.send(Process, item);
    await app.settled();
    expect(await app.result(id)).toEqual({ ...item, n: 3 });
    const { code, out } = await cli(place, 'verify', '--all');
    expect(code).toBe(1);
    expect(out).toMatch(/the large value 1, which is part of .* does not match its hash/);
  });

  it('a user\'s export shows "[pruned]" for a deduplicated value whose only copy is no longer in the journal', async () => {
    const [place, item] = [newPlace(), newItem()];
    const app = await place.open(pipeline().definition);
    await app.call(Process, item);
    await app.settled();
    const database = new DatabaseSync(join(partitionDirectory(place.home, 'shop', 0), 'store.db'), {
      timeout: 30_000,
    });
    database.exec(
      `DELETE FROM journal WHERE instr(inputs, '"name":"one"') AND instr(inputs, '"store"')`,
    );
    database.close();
    const exported = await app.exportUser('ann');
    expect(exported.report.messages[0].steps).toContainEqual({
      name: 'three',
      result: { ...item, n: 3, text: '[pruned]' },
    });
    expect(JSON.stringify(exported)).not.toContain('$skein.shared');
  });

  it('a backup restores large values, and an encryption key that is added later encrypts them', async () => {
    const [place, restored, item, files] = [newPlace(), newPlace(), newItem(), newHome()];
    const { definition } = pipeline();
    const plain = await place.open(definition);
    await plain.call(Process, item, { id: 'job' });
    await plain.close();
    expect(await cli(place, 'backup', join(files, 'backup'))).toMatchObject({ code: 0 });
    expect(await cli(restored, 'restore', join(files, 'backup'))).toMatchObject({ code: 0 });
    expect(await cli(restored, 'forget', '--none')).toMatchObject({ code: 0 });
    writeFileSync(join(files, 'key'), 'ab'.repeat(32));
    const app = await restored.open(definition, {
      security: { keySource: `file:${join(files, 'key')}` },
    });
    expect(await app.result('job')).toEqual({ ...item, n: 3 });
    expect(restored.holders(item.text.slice(100, 140))).toEqual([]);
    await expectVerified(restored);
  });

  it('an encrypted store returns deduplicated step results whole, and holds none as plain text', async () => {
    const [place, item, key] = [newPlace(), newItem(), join(newHome(), 'key')];
    writeFileSync(key, 'ab'.repeat(32));
    const app = await place.open(pipeline().definition, { security: { keySource: `file:${key}` } });
    expect(await app.call(Process, item)).toEqual({ ...item, n: 3 });
    await expectVerified(place);
    await app.close();
    place.archive();
    await expectVerified(place);
    expect(place.holders(item.text.slice(100, 140))).toEqual([]);
  });

  it("a replay and a message's timeline get the full value when several steps' results share one stored copy", async () => {
    const [api, item, { work, definition }] = [await startApi(), newItem(), pipeline()];
    const app = await embeddedPlace().open(definition, { home: api.home });
    const { id } = await app.send(Process, item);
    await app.settled();
    const { items } = (await api.get(timelinePath(id, 'shop'))).body;
    const event = encodeURIComponent(items.find(({ name }) => name === 'three').id);
    const { body } = await api.get(`/fleets/shop/messages/${id}/value?event=${event}`);
    expect(body).toMatchObject({ state: 'shown', json: { ...item, n: 3 } });
    expect(await replayFlow({ home: api.home, name: 'shop', agents: [work] })).toMatchObject({
      messages: 1,
      differing: 0,
    });
  });
});
