import { existsSync, linkSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliDecompressSync, crc32 } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { shred } from '../../../src/features/memory/keys.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { shop, visit } from '../fleet/erasure.ts';
import { embeddedPlace, runCli } from '../fleet/places.ts';
import { withStore } from './storage-probes.ts';

const agent = 'agent:memory/ann';
const verify = async (home, name = '--all') => {
  const { code, out, err } = await runCli(['verify', name, '--home', home]);
  return { code, out: out + err, ...JSON.parse(out) };
};
const sql = (home, statement, ...values) =>
  withStore(home, (store) => {
    // Recomputes an entry's checksum, as a careful editor would.
    store.function('summed', (key, value) => {
      const rest = value.replace(/^\{"sum":\d+,/, '');
      return `{"sum":${crc32(key + rest)},${rest}`;
    });
    expect(store.prepare(statement).run(...values).changes).toBeGreaterThan(0);
  });
const replaced = (from, to) =>
  `UPDATE record SET value = summed(key, replace(value, '${from}', '${to}')) WHERE key = ?`;

function setEnv(name, value) {
  vi.stubEnv(name, value);
  onTestFinished(() => vi.unstubAllEnvs());
}

/** A closed memory with three logs. `id` is the only memory of the second. */
async function stored(more = {}) {
  const options = { home: temporaryDirectory('verify'), agent, ...more };
  const ids = [];
  for (const text of [
    'the ferry leaves at ten',
    'the harbour closes at six',
    'the pilot is on call',
  ]) {
    const memory = await openMemory(options);
    ids.push(await memory.learn({ text, tags: ['port'], metadata: { berth: 'north' } }));
    await memory.close();
  }
  return { options, home: options.home, id: ids[1] };
}

describe('skein verify on a memory', { timeout: 60_000 }, () => {
  it.each([
    [
      'a changed text',
      [`UPDATE record SET value = replace(value, 'six', 'two') WHERE key = ?`],
      'does not match its checksum',
    ],
    ['a changed text with a new checksum', [replaced('six', 'two')], 'signed log in: text'],
    [
      'a record that is made to look encrypted',
      [`UPDATE record SET value = '"sealed.1.AAAA"' WHERE key = ?`],
      'cannot be decrypted',
    ],
    ['another author', [replaced(agent, 'agent:memory/bob')], 'signed log in: author'],
    ['another scope', [replaced('"agent/ann"', '"universal"')], 'signed log in: scope'],
    ['another tag', [replaced('"port"', '"sport"')], 'signed log in: tags'],
    ['other metadata', [replaced('north', 'south')], 'signed log in: metadata'],
    ['a deleted entry', ['DELETE FROM record WHERE key = ?'], 'its record was deleted'],
    [
      'a deleted log',
      [`DELETE FROM record WHERE "table" = 'log' AND instr(key, substr(?, 1, 16))`],
      'is in no signed log',
    ],
    [
      'a deleted entry and log',
      ['DELETE FROM record WHERE instr(key, substr(?, 1, 16))'],
      'operations were deleted',
    ],
    [
      'a changed log',
      [
        `UPDATE record SET value = substr(value, 1, 200) || 'AAAA' || substr(value, 205) WHERE "table" = 'log' AND instr(key, substr(?, 1, 16))`,
      ],
      'of the scope agent/ann was changed',
    ],
  ])('detects and names tampering: %s', async (_, [statement], finding) => {
    const { home, id } = await stored();
    expect(await verify(home)).toMatchObject({
      code: 0,
      memories: [{ memories: 3, unchecked: null }],
    });
    sql(home, statement, id);
    const all = await verify(home);
    expect(all).toMatchObject({
      code: 1,
      ledgers: [{ sound: false }],
      out: expect.stringContaining(finding),
    });
    expect(await verify(home, all.ledgers[0].name)).toMatchObject({
      code: 1,
      out: expect.stringContaining(finding),
    });
  });

  it('checks an encrypted memory with its key, and says that it cannot without', async () => {
    const { home, id } = await stored({ passphrase: 'secret' });
    const keyless = await verify(home);
    const memories = [{ unchecked: expect.stringContaining('SKEIN_MEMORY_KEY') }];
    expect(keyless).toMatchObject({ code: 0, sound: true, keyMissing: true, memories });
    expect(await verify(home, keyless.ledgers[0].name)).toMatchObject({
      code: 0,
      keyMissing: true,
    });
    setEnv('SKEIN_MEMORY_KEY', 'wrong');
    expect(await verify(home)).toMatchObject({ code: 0, keyMissing: true });
    setEnv('SKEIN_MEMORY_KEY', 'secret');
    expect(await verify(home)).toMatchObject({
      code: 0,
      memories: [{ memories: 3, unchecked: null }],
    });
    sql(
      home,
      `UPDATE record SET value = (SELECT value FROM record WHERE "table" = 'engram' AND key <> ?1) WHERE key = ?1`,
      id,
    );
    expect(await verify(home)).toMatchObject({
      code: 1,
      out: expect.stringContaining(`${id} was changed: it cannot be decrypted`),
    });
    sql(home, 'DELETE FROM record WHERE key = ?', id);
    expect(await verify(home)).toMatchObject({
      code: 1,
      out: expect.stringContaining('its record was deleted'),
    });
  });

  it.each(['', 'secret'])(
    'accepts revisions, facts, erasures and compaction, open and closed: "%s"',
    async (passphrase) => {
      setEnv('SKEIN_MEMORY_KEY', passphrase);
      const home = temporaryDirectory('verify');
      const memory = await openMemory({
        home,
        agent,
        config: { retention: 0, ceilings: { [agent]: 700 } },
      });
      const [kept, erased] = [
        await memory.learn({ text: 'kept' }),
        await memory.learn({ text: 'erased' }),
      ];
      const conclusion = await memory.learn({ text: 'a conclusion', sources: [kept] });
      await memory.learn({ text: 'a later conclusion', replaces: [conclusion] });
      for (const [object, validFrom] of [
        ['Lyon', 1000],
        ['Ghent', 2000],
        ['Oslo', 2000],
      ]) {
        await memory.learn({
          text: `lives in ${object}`,
          subject: 'ann',
          relation: 'is',
          object,
          validFrom,
        });
      }
      for (let n = 0; n < 80; n++) {
        await Promise.all(
          Array.from({ length: 20 }, () =>
            memory.revise(kept, { text: `revision ${n} `.repeat(20) }),
          ),
        );
      }
      await memory.erase(erased);
      const open = await verify(home);
      expect(open.code, open.out).toBe(0);
      await expect
        .poll(
          () =>
            withStore(home, (store) =>
              store.prepare("SELECT 1 FROM record WHERE key LIKE '%/cut.%'").all(),
            ),
          {
            timeout: 30_000,
          },
        )
        .not.toEqual([]);
      await memory.close();
      expect(await verify(home)).toMatchObject({
        code: 0,
        memories: [{ memories: 6, unchecked: null }],
      });
    },
  );

  it.each(['plain', 'encrypted'])(
    'accepts a memory of 0.1.0, before and after it is opened: %s',
    async (kind) => {
      const fixture = readFileSync(new URL('../../fixtures/memory-0.1.0.json.br', import.meta.url));
      const { files, engrams } = JSON.parse(brotliDecompressSync(fixture).toString())[kind];
      const home = temporaryDirectory('verify');
      for (const [path, bytes] of Object.entries(files)) {
        mkdirSync(dirname(join(home, path)), { recursive: true, mode: 0o700 });
        writeFileSync(join(home, path), Buffer.from(bytes, 'hex'), { mode: 0o600 });
      }
      if (kind === 'encrypted') setEnv('SKEIN_MEMORY_KEY', 'test passphrase');
      expect((await verify(home)).memories).toMatchObject([
        { memories: engrams.length, findings: [], unchecked: null },
      ]);
      await (await openMemory({ home, agent })).close();
      expect((await verify(home)).memories).toMatchObject([{ findings: [] }]);
    },
  );

  it("checks an encrypted fleet's memory after an erasure", async () => {
    setEnv('SKEIN_ENCRYPTION_KEY', 'ab'.repeat(32));
    const place = embeddedPlace();
    const app = await place.open(shop(), { security: { keySource: 'env:SKEIN_ENCRYPTION_KEY' } });
    await Promise.all([visit(app, 'ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
    await app.forgetUser('ann');
    await app.close();
    expect(await verify(place.home, 'fleet/shop/memory')).toMatchObject({
      code: 0,
      memory: { memories: 2, unchecked: null },
    });
  });
});

it.each([
  ['changed', `UPDATE record SET value = replace(value, 'six', 'two') WHERE key = ?`],
  ['deleted', 'DELETE FROM record WHERE key = ?'],
])(
  'a recall reports a %s record, which is then rebuilt from the log',
  { timeout: 60_000 },
  async (_, statement) => {
    const { options, home, id } = await stored();
    sql(home, statement, id);
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warned.mockRestore());
    const memory = await openMemory(options);
    onTestFinished(() => memory.close());
    expect((await memory.recall({ text: 'harbour' })).gaps[0]).toContain('run skein verify');
    expect(warned).toHaveBeenCalledWith(expect.stringContaining(id), 'SkeinWarning');
    await expect
      .poll(async () => (await memory.recall({ text: 'harbour' })).found, { timeout: 30_000 })
      .toMatchObject([{ id }]);
    expect((await verify(home)).code).toBe(0);
  },
);

it('shredding a key overwrites its file and deletes it', () => {
  const [path, link] = ['key', 'link'].map((name) => join(temporaryDirectory('shred'), name));
  writeFileSync(path, 'secret');
  linkSync(path, link);
  shred(path);
  expect(existsSync(path)).toBe(false);
  expect(readFileSync(link)).toEqual(Buffer.alloc(6));
});
