/** A backup of real work, restored elsewhere; and files that only look like one. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { commitOnce } from '../../../src/platform/commit-once.ts';
import { backUp, type BackupReport } from '../../../src/operations/backup/backup.ts';
import { restore, type RestoreReport } from '../../../src/operations/backup/restore.ts';
import { ArchiveWriter } from '../../../src/operations/backup/io/index.ts';
import { readStore, SegmentKeys, SqliteRegister } from '../../../src/runtime/embedded/index.ts';
import { ownIdentity } from '../../../src/runtime/embedded/process-identity.ts';
import { Partition } from '../../../src/runtime/embedded/store/partition.ts';
import { CALCULATOR, fleetOf, git, repository } from '../../features/runs/repositories.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const onStep = (): void => {};

async function takeBackup(
  top: string,
  passphrase: string | null = null,
  meanwhile: (step: string) => void = onStep,
): Promise<BackupReport> {
  const written = await backUp(top, {
    file: join(temporaryDirectory('backup'), 'kept'),
    passphrase,
    version: '0',
    onStep: meanwhile,
  });
  if (!written.ok) throw new Error(written.problem.what);
  return written.value;
}

const tryRestore = (
  top: string,
  file: string,
  over: { replace?: boolean; passphrase?: string } = {},
) =>
  restore(top, {
    file,
    replace: over.replace ?? false,
    passphrase: over.passphrase ?? null,
    onStep,
  });

async function restored(...args: Parameters<typeof tryRestore>): Promise<RestoreReport> {
  const done = await tryRestore(...args);
  if (!done.ok) throw new Error(`${done.problem.what} ${done.problem.details.join()}`);
  return done.value;
}

const incarnationOf = (store: string): number => {
  const database = new DatabaseSync(store, { readOnly: true });
  try {
    return Number(database.prepare('SELECT incarnation FROM host').get()!['incarnation']);
  } finally {
    database.close();
  }
};

const HOST = 'a'.repeat(12);

function writeStateFile(top: string, path: string, text: string): void {
  mkdirSync(dirname(join(top, '.skein', path)), { recursive: true });
  writeFileSync(join(top, '.skein', path), text);
}

describe('a backup', () => {
  it('restores a ledger elsewhere with an incarnation number that the original host cannot reach', async ({
    annotate,
  }) => {
    await annotate('opens stores four times, and calls git some forty times');
    const top = repository('backup', CALCULATOR);
    const host = 'a'.repeat(12);
    const path = join('.skein', 'hosts', host, 'store.db');
    const wish = {
      realm: 'r',
      host,
      witness: { path: join(top, '.skein', 'witness', 'seen.db'), name: `host/r/${host}` },
    };
    await commitOnce({ ...wish, path: join(top, path) }, [], { said: 'once' });
    const report = await takeBackup(top);
    expect(report).toMatchObject({
      ledgers: [{ name: `host/r/${host}`, sound: true, entries: 1 }],
      keys: null,
      left: [],
    });
    const copy = repository('copy', {});
    await restored(copy, report.file);
    expect((await takeBackup(copy)).left, 'a restore leaves nothing of its own').toEqual([]);
    expect(await (await fleetOf(copy)).verifyAll(null)).toMatchObject({
      ok: true,
      value: { sound: true, ledgers: [{ entries: 1, witnessed: 1 }] },
    });
    // The original may be opened again and again: it counts from where it was.
    expect(incarnationOf(join(top, path))).toBe(1);
    expect(incarnationOf(join(copy, path)) > 1_700_000_000).toBe(true);
    await commitOnce({ realm: 'r', host, path: join(copy, path) }, [], { said: 'there' });
    expect(await (await fleetOf(copy)).verifyAll(null)).toMatchObject({
      value: { sound: true, ledgers: [{ entries: 3 }] },
    });
  });

  it("saves both a run's branch and its other refs when it replaces them", async () => {
    const top = repository('backup', CALCULATOR);
    writeStateFile(top, 'removed-runs/1', '');
    const moveRefs = () => {
      git(top, 'commit', '-q', '--allow-empty', '-m', 'Work');
      for (const ref of ['refs/heads/skein/4', 'refs/skein/4/task']) {
        git(top, 'update-ref', ref, 'HEAD');
      }
    };
    moveRefs();
    const { file } = await takeBackup(top);
    moveRefs();
    await restored(top, file, { replace: true });
    expect(
      git(top, 'for-each-ref', '--points-at=HEAD', '--format=%(refname:lstrip=4)', 'refs/skein'),
    ).toBe('4\nrefs/4/task');
  });

  it('omits private keys, socket addresses and host membership records, but preserves halts', async ({
    annotate,
  }) => {
    await annotate('two backups, three restores');
    const top = repository('backup-keys', CALCULATOR);
    const fleet = await fleetOf(top);
    await fleet.halt({ scope: 'venue/x', level: 'HALTED', reason: 'bad day', key: null });
    const home = join(top, '.skein');
    const register = new SqliteRegister({ path: join(home, 'register.db'), realm: 'r' });
    const lease = JSON.stringify({ holder: 'host:r/1', token: 7, beat: 3, ttlMs: 1000 });
    for (const [key, value] of [
      ['hub', 'a socket'],
      ['member/1', 'a key'],
      ['lease/x', lease],
      ['agent/a', 'host:r/1'],
    ] as const) {
      await new Promise((resolve) => register.swap(key, 0, value, resolve));
    }
    register.close();
    const seed = readFileSync(join(home, 'operator.seed'));
    const [open, sealed] = [await takeBackup(top), await takeBackup(top, 'a long text')];
    for (const { file } of [open, sealed]) {
      expect(readFileSync(file).includes(seed.subarray(4, 36))).toBe(false);
    }

    const copy = repository('copy', {});
    await restored(copy, open.file);
    const rows = new DatabaseSync(join(copy, '.skein', 'register.db'), { readOnly: true });
    const entries = rows.prepare('SELECT key, value, revision FROM entry ORDER BY key').all();
    rows.close();
    expect(entries.map(({ key }) => key)).toEqual(['agent/a', 'lease/x', 'restored']);
    expect(
      JSON.parse(String(entries[1]!['value'])).token,
      'no token is given twice',
    ).toBeGreaterThan(1_700_000_000);
    expect(readFileSync(join(copy, '.skein', 'operator.seed')).equals(seed)).toBe(false);
    const halts = await (await fleetOf(copy)).halts();
    expect(halts).toMatchObject({ ok: true, value: [{ scope: 'venue/x', level: 'HALTED' }] });
    expect(await (await fleetOf(copy)).resumeHalt('halt/1', 'seen', null)).toMatchObject({
      ok: true,
    });

    const moved = repository('moved', {});
    expect(await tryRestore(moved, sealed.file, { passphrase: 'another' })).toMatchObject({
      ok: false,
      problem: { kind: 'missing' },
    });
    expect(existsSync(join(moved, '.skein'))).toBe(false);
    expect((await restored(moved, sealed.file, { passphrase: 'a long text' })).keys).toBe(
      'taken over',
    );
    expect(readFileSync(join(moved, '.skein', 'operator.seed')).equals(seed)).toBe(true);
  });

  it('replaces existing state only on request, and keeps a copy of it', async () => {
    const top = repository('backup-there', CALCULATOR);
    const fleet = await fleetOf(top);
    await fleet.halt({ scope: 'venue/x', level: 'HALTED', reason: 'first', key: null });
    const { file } = await takeBackup(top);
    await fleet.halt({ scope: 'venue/y', level: 'HALTED', reason: 'newer', key: null });
    cpSync(join(top, '.skein'), join(top, 'copy'), { recursive: true });
    expect(await tryRestore(top, file)).toMatchObject({ ok: false, problem: { kind: 'refused' } });
    expect((await fleet.halts()).ok && readdirSync(top).includes('.skein.restore')).toBe(false);
    const { before } = await restored(top, file, { replace: true });
    expect(readFileSync(join(before!, 'halt.db')).length).toBeGreaterThan(0);
    expect(await (await fleetOf(top)).halts()).toMatchObject({
      ok: true,
      value: [{ scope: 'venue/x' }],
    });
  });

  it('can be restored though a host was killed before its store had tables', async () => {
    const top = repository('backup-unopened', {});
    writeStateFile(top, `hosts/${HOST}/store.db`, '');
    expect(await restored(repository('copy', {}), (await takeBackup(top)).file)).toMatchObject({
      ledgers: [],
      left: [],
    });
  });

  it('includes blobs that were stored while it was being written', async () => {
    const top = repository('backup-outputs', {});
    await commitOnce({ realm: 'r', host: HOST, path: join(top, '.skein/runs/1/store.db') }, [], {});
    writeStateFile(top, 'memory/host', 'earlier in the file');
    const blob = `runs/1/blobs/ab/${'c'.repeat(62)}`;
    const { file } = await takeBackup(top, null, (step) => {
      if (step === 'memory/host') writeStateFile(top, blob, 'a patch');
    });
    const copy = repository('copy', {});
    await restored(copy, file);
    expect(readFileSync(join(copy, '.skein', blob), 'utf8')).toBe('a patch');
  });

  it('verifies even if the witness countersigns a ledger for the first time while the backup is being written', async () => {
    const top = repository('backup-young', {});
    const wish = { realm: 'r', host: HOST, path: join(top, '.skein/hosts', HOST, 'store.db') };
    await commitOnce(wish, [], {});
    const witness = { path: join(top, '.skein/witness/seen.db'), name: 'host/r/young' };
    const host = new Partition({
      ...wish,
      witness,
      owner: ownIdentity(),
      instance: 'one',
      journal: null,
      erases: false,
    });
    const { ledgers } = await takeBackup(top, null, () => host.submitToWitness()).finally(() =>
      host.close(),
    );
    expect(ledgers).toMatchObject([{ sound: true, finding: null }]);
  });

  it('includes the keys for its encrypted data, even if they were rotated after the store was copied', async () => {
    const top = repository('backup-renewed', {});
    const [store, master] = [join('.skein/hosts', HOST, 'store.db'), new Uint8Array(32)];
    const keysIn = (place: string) =>
      new SegmentKeys({ path: join(place, '.skein/memory/m.keys'), master });
    const keys = keysIn(top);
    const write = {
      actor: 'r',
      table: 't',
      key: 'k',
      version: 1,
      value: keys.seal('a', '', 'words'),
    };
    await commitOnce({ realm: 'r', host: HOST, path: join(top, store) }, [write], {});
    let renewals = 0;
    const { file } = await takeBackup(top, null, (step) => {
      if (step !== 'memory/m.keys' || renewals++ > 0) return;
      keys.rotate('a');
      const database = new DatabaseSync(join(top, store));
      database.prepare('UPDATE record SET value = ?').run(keys.seal('a', '', 'words'));
      database.close();
      keys.retire('a');
    });
    const copy = repository('copy', {});
    await restored(copy, file);
    expect(keysIn(copy).open('a', '', readStore(join(copy, store)).records[0]!.value)).toBe(
      'words',
    );
  });

  it('is restored without destroying existing key files or state that was written during the restore', async () => {
    const top = repository('backup-meanwhile', {});
    writeStateFile(top, 'memory/host', 'kept');
    const { file } = await takeBackup(top);
    const busy = repository('busy', {});
    const startWork = (): void => writeStateFile(busy, 'policy/new', 'work');
    expect
      .soft(await restore(busy, { file, replace: false, passphrase: null, onStep: startWork }))
      .toMatchObject({ problem: { kind: 'refused' } });
    expect.soft(existsSync(join(busy, '.skein/policy/new'))).toBe(true);
    const joined = repository('joined', {});
    writeStateFile(joined, 'realm.seed', 'copied by hand');
    const { before } = await restored(joined, file);
    expect(before && readFileSync(join(before, 'realm.seed'), 'utf8')).toBe('copied by hand');
  });

  it('keeps data that was written before an interrupted restore is finished', async () => {
    const top = repository('backup-unfinished', {});
    writeStateFile(top, 'memory/host', 'kept');
    git(top, 'update-ref', 'refs/skein/x', 'HEAD');
    const copy = repository('copy', {});
    writeStateFile(copy, '../.git/refs/skein/x.lock', '');
    expect(await tryRestore(copy, (await takeBackup(top)).file)).toMatchObject({
      problem: { what: expect.stringContaining('a restore is incomplete') },
    });
    writeStateFile(copy, 'policy/new', 'work');
    rmSync(join(copy, '.git/refs/skein/x.lock'));
    await fleetOf(copy);
    expect(readdirSync(copy).filter((name) => existsSync(join(copy, name, 'policy/new')))).toEqual([
      expect.stringContaining('.skein.before-'),
    ]);
  });

  it('cannot be restored from a missing file or a directory', async () => {
    const top = repository('absent', {});
    for (const file of [join(top, 'absent'), top]) {
      expect(await tryRestore(top, file)).toMatchObject({
        ok: false,
        problem: { what: `file ${file} does not exist` },
      });
    }
    expect(existsSync(join(top, '.skein'))).toBe(false);
  });

  it("from an untrusted source cannot write arbitrary files, the user's branches or unlisted ledgers", async () => {
    const says = {
      schema: 'skein.backup.v1',
      at: '',
      repository: '',
      ledgers: [],
      refs: {},
      keys: null,
      left: [],
    };
    const head = 'a'.repeat(40);
    const hostile: readonly (readonly [RegExp, string, object])[] = [
      [/contains policy\/\.\.\/\.\.\/x/, 'policy/../../x', says],
      [/contains operator\.seed/, 'operator.seed', says],
      [/contains \.gitignore/, '.gitignore', says],
      [/would set refs\/heads\/main/, 'policy/x', { ...says, refs: { 'refs/heads/main': head } }],
      [
        /would set refs\/skein\/\.\.\/heads/,
        'policy/x',
        { ...says, refs: { 'refs/skein/../heads/main': head } },
      ],
      [/its branches are missing/, 'policy/x', { ...says, refs: { 'refs/heads/skein/1': head } }],
      [/manifest is invalid/, 'policy/x', { schema: 'skein.backup.v1' }],
      [
        /the backup has format 3, this version reads 1 and 2/,
        'policy/x',
        { ...says, schema: 'skein.backup.v3' },
      ],
      [
        /the ledger of run\/1 does not match the manifest/,
        'policy/x',
        { ...says, ledgers: [{ name: 'run/1', sound: true, entries: 3 }] },
      ],
      [/is damaged/, 'halt.db', says],
    ];
    const top = repository('backup-hostile', CALCULATOR);
    const filesBefore = readdirSync(top);
    const refsBefore = git(top, 'for-each-ref');
    for (const [index, [why, path, manifest]] of hostile.entries()) {
      const file = join(temporaryDirectory('hostile'), String(index));
      const archive = await ArchiveWriter.open(file);
      await archive.add(
        path,
        Buffer.from('no database, and long enough to be read as one'.repeat(20)),
      );
      await archive.finish(manifest);
      const answer = await tryRestore(top, file);
      expect(answer.ok ? 'restored' : answer.problem.what).toMatch(why);
    }
    // It would change what is written later, when nobody looks.
    const path = join(temporaryDirectory('trigger'), 'register.db');
    const database = new DatabaseSync(path);
    database.exec('CREATE TABLE entry (realm, key, value, revision); CREATE TABLE other (x)');
    database.exec('CREATE TRIGGER later AFTER INSERT ON entry BEGIN DELETE FROM other; END');
    database.close();
    const trap = await ArchiveWriter.open(`${path}.kept`);
    await trap.add('register.db', path);
    await trap.finish(says);
    expect(await tryRestore(top, `${path}.kept`)).toMatchObject({
      problem: { what: expect.stringContaining('triggers or views') },
    });
    writeFileSync(join(top, 'empty'), '');
    expect(await tryRestore(top, join(top, 'empty'))).toMatchObject({
      ok: false,
      problem: { what: expect.stringContaining('is not a backup') },
    });
    rmSync(join(top, 'empty'));
    expect(readdirSync(top)).toEqual(filesBefore);
    expect(git(top, 'for-each-ref')).toEqual(refsBefore);
  });
});
