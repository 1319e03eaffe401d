import { describe, expect, it } from 'vitest';
import { removeNode, writeNode } from '../../src/features/fleet/cluster/roster.ts';
import { ensureFleetSettings } from '../../src/features/fleet/cluster/settings.ts';
import { tablesWith } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { countCopies, newItem, pipeline, Process, storedCopiesTests } from '../features/fleet/stored-copies.ts';
import { hasCluster, until, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the copies of a payload', { timeout: 120_000 }, () => {
  const servers = useCluster();

  async function newPlace() {
    const cluster = await servers.create({ partitions: 1 });
    let link = null;
    const database = async () => (await (link ??= cluster.link({ fleet: 'shop' }))).database;
    const query = async (sql, values?) => (await database()).query(sql, values);
    return {
      ...clusterPlace(cluster),
      holders: async (mark) => tablesWith(await database(), mark),
      tablesOfRecords: async (text) =>
        (await query('SELECT "table" FROM skein.record WHERE strpos(value, $1) > 0', [text])).map(({ table }) => table),
      // The rows are compressed, and a random payload only to the size of its bytes.
      journalCopies: async (text) => {
        const [{ bytes }] = await query('SELECT sum(length(inputs) + length(writes)) AS bytes FROM skein.journal');
        return Math.floor(Number(bytes) / Buffer.from(text, 'base64').length);
      },
    };
  }

  storedCopiesTests(newPlace);

  it('a payload that is the input, the result of three steps and the result is in four records and three journal rows', async () => {
    const place = await newPlace();
    const { item, inFlight, finished } = await countCopies(place, place.tablesOfRecords);
    expect([inFlight.toSorted(), finished]).toEqual([['activity', 'payload', 'step'], ['result']]);
    expect(await place.journalCopies(item.text)).toBe(3);
  });

  it('steps share no value until the last node of an earlier release has left', async () => {
    const cluster = await servers.create({ partitions: 1 });
    const { database } = await cluster.join('other');
    const settings = await ensureFleetSettings(database, 'shop', cluster.settings);
    const old = { name: 'old', session: 's', state: 'up', labels: {}, nats: 'down', accepts: [], refuses: {} };
    await writeNode(database, { ...settings, leaseMs: 3_600_000 }, old);
    let copies = 0;
    const count = `SELECT 1 FROM skein.record WHERE "table" = 'step' AND length(value) > 20000`;
    const app = await cluster.open(pipeline(async () => (copies = (await database.query(count)).length)).definition);
    const stepCopies = () => app.call(Process, newItem()).then(() => copies);
    expect(await stepCopies()).toBe(3);
    await removeNode(database, 'shop', 's');
    await until(async () => (await stepCopies()) === 1);
  });
});
