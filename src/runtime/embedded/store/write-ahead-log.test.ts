import { copyFileSync, fdatasyncSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { seededRandom } from '../../../core/kernel/index.ts';
import { openForWriting } from './database.ts';
import { WriteAheadLog } from './write-ahead-log.ts';

const FOLD_PAGES = 128;
const TURNS = 150;
const TEXT = 'x'.repeat(4000); // a page each

it.each([0, Infinity])(
  'the write-ahead log is checkpointed during commits, and a power cut loses no synced data (inline sync below %d ms)',
  async (inlineSyncMsMax) => {
    const directory = temporaryDirectory('log');
    const place = (name: string): string => join(directory, name);
    const [path, wal] = [place('store.db'), place('store.db-wal')];
    const random = seededRandom('power cuts');
    const database = openForWriting(path);
    database.exec('CREATE TABLE row (n INTEGER PRIMARY KEY, text TEXT)');
    const insert = database.prepare('INSERT INTO row VALUES (?, ?)');
    let isSyncing = false; // the file
    let settle: (() => void) | null = null;
    let settled = 0;
    let settledBefore = 0;
    const log = new WriteAheadLog(database, path, {
      foldPages: FOLD_PAGES,
      inlineSyncMsMax,
      syncFile: (file, done) => {
        isSyncing = true;
        fdatasyncSync(file);
        settle = () => done(null);
      },
    });
    /** What is there when the disk has this file and this log. */
    const found = (file: string, itsLog: string): number => {
      copyFileSync(file, place('cut.db'));
      copyFileSync(itsLog, place('cut.db-wal'));
      const cut = new DatabaseSync(place('cut.db'));
      cut.exec('PRAGMA synchronous = OFF');
      expect(cut.prepare('PRAGMA integrity_check').get()).toEqual({ integrity_check: 'ok' });
      const { n } = cut.prepare('SELECT count(*) AS n FROM row').get() as { n: number };
      cut.close();
      return n;
    };
    // New each time the log starts over.
    const salt = (): string => readFileSync(wal).subarray(16, 24).toString('hex');
    copyFileSync(path, place('synced.db'));
    let restarts = 0;
    let n = 0;
    const write = (): void => {
      const before = salt();
      copyFileSync(path, place('before.db'));
      insert.run(++n, TEXT);
      log.wrote(0, TEXT.length);
      if (salt() === before) return;
      expect(isSyncing, 'the log starts over while the file is being synced').toBe(false);
      expect(settled, 'the log starts over though the file was never synced').toBeGreaterThan(
        settledBefore,
      );
      settledBefore = settled;
      copyFileSync(place('before.db'), place('synced.db'));
      restarts += 1;
    };
    for (let turn = 0; turn < TURNS; turn++) {
      write();
      copyFileSync(wal, place('synced.db-wal'));
      const acknowledged = n;
      const synced = new Promise<void>((resolve, reject) =>
        log.sync((error) => (error === null ? resolve() : reject(error))),
      );
      if (random.chance(0.3)) write();
      await synced;
      expect(found(place('synced.db'), wal), 'nothing of the file was synced since').toBe(n);
      expect(
        found(path, place('synced.db-wal')),
        'all of the file is on the disk, and of the log what was synced',
      ).toBe(acknowledged);
      if (settle !== null && random.chance(0.5)) {
        const end = settle as () => void;
        settle = null;
        isSyncing = false;
        end();
        settled += 1;
      }
    }
    expect(restarts > 2).toBe(true);
    expect(settled > 4).toBe(true);
    expect(statSync(wal).size).toBeLessThan(FOLD_PAGES * 8 * 4096);
    log.close();
  },
);

it('is not reported as empty while a reader pins deleted data in it', () => {
  const directory = temporaryDirectory('log');
  const path = join(directory, 'store.db');
  const database = openForWriting(path);
  database.exec(
    "PRAGMA busy_timeout = 0; PRAGMA secure_delete = ON; CREATE TABLE row (text); INSERT INTO row VALUES ('secret')",
  );
  const log = new WriteAheadLog(database, path);
  const isThere = (): boolean =>
    [path, `${path}-wal`].some((file) => readFileSync(file).includes('secret'));
  const reader = new DatabaseSync(path, { readOnly: true });
  reader.exec('BEGIN; SELECT * FROM row');
  database.exec('DELETE FROM row');
  expect(() => log.empty()).toThrow('is being read');
  expect(isThere()).toBe(true);
  reader.close();
  log.empty();
  expect(isThere()).toBe(false);
  log.close();
});
