import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs, { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import type { Commit, Store, StoredWrite } from '../../../core/ports/index.ts';
import { SealedStore, SegmentKeys, type SegmentResolver } from './sealed-store.ts';

const directory = temporaryDirectory('sealed');

const byScope: SegmentResolver = (actor, table, key) =>
  actor === 'memory' && table === 'log' ? key.split('/')[0]! : null;

/** A disk that keeps what reaches it. */
function disk() {
  const records = new Map<string, StoredWrite>();
  const store: Store = {
    survives: 'nothing',
    open: (done) => done(null, { incarnation: 1, records: [...records.values()] }),
    commit({ writes, sequence }: Commit, done) {
      for (const one of writes) {
        if (one.value === null) records.delete(one.key);
        else records.set(one.key, { ...one, value: one.value });
      }
      done(null, sequence);
    },
    readRecords: (queries, done) =>
      done(
        null,
        queries.map((query) =>
          'keys' in query
            ? []
            : [...records.values()]
                .filter(({ key }) => key > (query.after ?? ''))
                .slice(0, query.limit),
        ),
      ),
    close: (done) => done(),
  };
  return { store, text: () => JSON.stringify([...records.values()]) };
}

function write(store: Store, key: string, text: string): void {
  const value = JSON.stringify(text);
  store.commit(
    {
      sequence: 1,
      writes: [{ actor: 'memory', table: 'log', key, version: 1, value }],
      entries: [],
    },
    () => {},
  );
}

function read(store: Store): readonly string[] {
  let all: readonly string[] = [];
  store.open(
    (_, opened) => (all = opened!.records.map(({ value }) => JSON.parse(value) as string)),
  );
  return all;
}

describe('an encrypted store', () => {
  it('fills a page by skipping records whose key was erased', () => {
    const keys = new SegmentKeys({
      path: join(directory, 'pages.keys'),
      master: new Uint8Array(32),
    });
    const sealed = new SealedStore(disk().store, keys, byScope);
    for (const key of ['a/1', 'b/1', 'b/2', 'b/3', 'c/1', 'c/2']) write(sealed, key, key);
    keys.erase('b');
    let page: readonly string[] = [];
    sealed.readRecords(
      [{ actor: 'memory', table: 'log', prefix: '', limit: 2 }],
      (_, [records]) => {
        page = records!.map(({ value }) => JSON.parse(value) as string);
      },
    );
    expect(page).toEqual(['a/1', 'c/1']);
  });

  it('reads back what was written, and stores no plaintext', () => {
    const { store, text } = disk();
    const path = join(directory, 'a.keys');
    const master = randomBytes(32);
    write(new SealedStore(store, new SegmentKeys({ path, master }), byScope), 's1/x', 'a secret');
    expect(text()).not.toContain('secret');
    expect(readFileSync(path, 'utf8')).not.toContain(master.toString('base64'));
    expect(read(new SealedStore(store, new SegmentKeys({ path, master }), byScope))).toEqual([
      'a secret',
    ]);
    expect(() => new SegmentKeys({ path, master: randomBytes(32) })).toThrow(
      'encrypted with a different key',
    );
  });

  it('stays readable after key rotation, except for segments whose keys were erased', () => {
    const { store } = disk();
    const path = join(directory, 'b.keys');
    const keys = new SegmentKeys({ path, master: randomBytes(32) });
    const sealed = new SealedStore(store, keys, byScope);
    write(sealed, 's1/x', 'first');
    keys.rotate('s1');
    write(sealed, 's1/y', 'second');
    write(sealed, 's2/x', 'other');
    const next = randomBytes(32);
    keys.rewrap(next);
    const again = new SegmentKeys({ path, master: next });
    expect(read(new SealedStore(store, again, byScope))).toEqual(['first', 'second', 'other']);
    again.erase('s1');
    expect(read(new SealedStore(store, new SegmentKeys({ path, master: next }), byScope))).toEqual([
      'other',
    ]);
  });

  it('rejects a value that was copied from another record', () => {
    const { store } = disk();
    const keys = new SegmentKeys({ path: join(directory, 'c.keys'), master: randomBytes(32) });
    write(new SealedStore(store, keys, byScope), 's1/x', 'mine');
    let moved: readonly StoredWrite[] = [];
    store.open(
      (_, opened) => (moved = opened!.records.map((record) => ({ ...record, key: 's1/y' }))),
    );
    const forged: Store = {
      ...store,
      open: (done) => done(null, { incarnation: 1, records: moved }),
    };
    expect(read(new SealedStore(forged, keys, byScope))).toEqual([]);
  });
});

describe('the key file', () => {
  const master = randomBytes(32);
  afterEach(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });

  it('is unchanged after a partial write of its replacement', () => {
    const path = join(directory, 'full.keys');
    const sealed = new SegmentKeys({ path, master }).seal('a', '', 'words');
    const program = `
      import { SegmentKeys } from '${new URL('./sealed-store.ts', import.meta.url).href}';
      const keys = new SegmentKeys({ path: process.argv[1], master: Buffer.from(process.argv[2], 'hex') });
      keys.rotate('b'.repeat(4000));`;
    const node = [
      process.execPath,
      '--input-type=module',
      '-e',
      program,
      path,
      master.toString('hex'),
    ];
    const { stderr } = spawnSync('/bin/sh', ['-c', 'ulimit -f 1; exec "$@"', 'sh', ...node], {
      encoding: 'utf8',
      env: {},
    });
    expect(new SegmentKeys({ path, master }).open('a', '', sealed)).toBe('words');
    expect(stderr).toContain('EFBIG');
  });

  it('contains every key in use, also after a failed write', () => {
    const path = join(directory, 'again.keys');
    const keys = new SegmentKeys({ path, master });
    fs.mkdirSync(`${path}.new`);
    expect(() => keys.seal('a', '', 'words')).toThrow('EISDIR');
    fs.rmdirSync(`${path}.new`);
    const sealed = keys.seal('a', '', 'words');
    expect(new SegmentKeys({ path, master }).open('a', '', sealed)).toBe('words');
  });

  it('is wiped only after its replacement is durable', () => {
    const path = join(directory, 'cut.keys');
    const keys = new SegmentKeys({ path, master });
    const sealed = keys.seal('a', '', 'words');
    // What the name leads to on the disk, until its directory is synced.
    const named = join(directory, 'named.keys');
    fs.linkSync(path, named);
    const afterCut: (string | null)[] = [];
    let onDisk = named;
    vi.spyOn(fs, 'fsyncSync').mockImplementation((file) => {
      afterCut.push(new SegmentKeys({ path: onDisk, master }).open('a', '', sealed));
      if (fs.fstatSync(file).isDirectory()) onDisk = path;
    });
    syncBuiltinESMExports();
    keys.rotate('b');
    expect(new Set(afterCut)).toEqual(new Set(['words']));
    expect(onDisk).toEqual(path);
  });
});
