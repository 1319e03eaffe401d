import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { openHost } from '../../../src/platform/open-host.ts';
import type { ColdActor, RecordQuery } from '../../../src/core/ports/index.ts';
import { scaled, tiered } from '../../seeds.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { Loose, SmallWorld } from './world.ts';

const directory = temporaryDirectory('cold');

describe("an actor's read of records that stay on disk (cold records)", () => {
  it.each(Array.from({ length: scaled(tiered(3, 10), 500) }, (_, seed) => seed))(
    'is answered in request order, and reflects every write made before the answer (seed %i)',
    (seed) => {
      const random = seededRandom(`cold ${seed}`);
      const anyKey = () => `${'ab'[random.below(2)]}${random.below(8)}`;
      const model = new Map<string, number>();
      const asked: RecordQuery[] = [];
      const [got, expected]: [unknown[], unknown[]] = [[], []];
      const actor: ColdActor = {
        name: 'cold',
        recordVersion: 1,
        contracts: [Loose],
        coldTables: ['t'],
        load() {},
        query: () => null,
        handle(input, _context, out) {
          if (input.kind === 'records') {
            const query = asked[got.length]!;
            const keys =
              'keys' in query
                ? query.keys.filter((key) => model.has(key))
                : [...model.keys()]
                    .filter((key) => key.startsWith(query.prefix) && key > (query.after ?? ''))
                    .toSorted()
                    .slice(0, query.limit);
            expected.push([String(got.length), keys.map((key) => [key, model.get(key)])]);
            got.push([input.key, input.records.map(({ key, value }) => [key, value])]);
          }
          for (let writes = random.below(3); writes > 0; writes--) {
            const [key, value] = [anyKey(), random.chance(0.4) ? null : random.below(1000)];
            out.put('t', key, value);
            if (value === null) model.delete(key);
            else model.set(key, value);
          }
          if (input.kind !== 'message') return;
          const page = { prefix: ['', 'a', 'b'][random.below(3)]!, limit: 1 + random.below(4) };
          const range = random.chance(0.5) ? page : { ...page, after: anyKey() };
          const query = {
            table: 't',
            ...(random.chance(0.4) ? { keys: [anyKey(), anyKey()] } : range),
          };
          out.read(String(asked.push(query) - 1), query);
        },
      };
      const world = new SmallWorld();
      const host = world.host('aaaaaaaaaaaa', { actors: [() => actor] });
      for (let n = 0; n < 200; n++) {
        host.tell(world.say(host, Loose, { to: '', account: '', n }));
        world.pass(random.below(3));
      }
      world.pass(1000);
      expect(got).toHaveLength(200);
      expect(got).toEqual(expected);
    },
  );
});

describe.each([{}, { passphrase: 'correct horse' }])('a host on SQLite with %j', (options) => {
  it('does not load on-disk (cold) tables at startup, but reads their records on demand for its actor and for callers', async () => {
    const loaded: string[] = [];
    const read = Promise.withResolvers<unknown>();
    const actorFactory = (recordVersion: number) => (): ColdActor => ({
      name: 'cold',
      recordVersion,
      contracts: [Loose],
      coldTables: ['done'],
      query: () => null,
      load(records, _now, out) {
        for (const { table, key } of records) {
          loaded.push(`${table}/${key}`);
          out.read('resume', { table: 'done', keys: [key] });
        }
      },
      handle(input, _context, out) {
        if (input.kind === 'records') read.resolve(input);
        if (input.kind !== 'message') return;
        out.put('open', 'x', true);
        out.put('done', 'x', { price: 19.99 });
      },
    });
    const home = temporaryDirectory('home', directory);
    const open = (version: number) =>
      openHost({
        realm: 'test',
        name: 'a',
        home,
        peers: 'none',
        rooms: [actorFactory(version)],
        ...options,
      });
    const first = await open(2);
    await first.say(Loose, { to: '', account: '', n: 1 });
    await first.close();
    await expect(open(1)).rejects.toThrow(
      /cold\/open\/x has version 2, but this program reads up to version 1/,
    );
    const host = await open(2);
    const records = [{ table: 'done', key: 'x', version: 2, value: { price: 19.99 } }];
    expect(await read.promise).toEqual({ kind: 'records', key: 'resume', records });
    expect(loaded).toEqual(['open/x']);
    expect(await host.read('cold', { table: 'done', prefix: '', limit: 10 })).toEqual(records);
    await expect(host.read('cold', { table: 'done', prefix: '', limit: 0 })).rejects.toThrow(
      /`limit` must be/,
    );
    await expect(host.read('nobody', { table: 'done', keys: [] })).rejects.toThrow(
      /"room" must be one of "host", "cold", got "nobody"/,
    );
    await host.close();
    await expect(host.read('cold', { table: 'done', keys: ['x'] })).rejects.toMatchObject({
      code: 'closed',
    });
  });
});
