import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { zstdCompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';
import { filesHolding } from './erased-text.ts';

const found = (directory: string, text: string) =>
  filesHolding(directory, text).map((path) => basename(path));

it('the file scan finds exactly the files that contain a text, in any encoding', () => {
  const directory = temporaryDirectory('planted');
  const text = 'Zörblax "pays"';
  const sentence = `customer ${text} late`;
  const planted = {
    utf8: sentence,
    lower: sentence.toLowerCase(),
    decomposed: sentence.normalize('NFD'),
    utf16: Buffer.from(sentence, 'utf16le'),
    json: JSON.stringify(sentence),
    nested: JSON.stringify(JSON.stringify(sentence)),
    escaped: JSON.stringify(sentence).replace('ö', '\\u00f6'),
    hex: Buffer.from(sentence).toString('hex'),
    ...Object.fromEntries(
      ['', 'a', 'ab'].map((lead) => [
        `base64-${lead}`,
        Buffer.from(lead + sentence).toString('base64'),
      ]),
    ),
    block: Buffer.concat([
      Buffer.from('head'),
      zstdCompressSync(`${sentence} abcdefg `.repeat(50)),
      Buffer.from('tail'),
    ]),
  };
  for (const [name, content] of Object.entries(planted)) {
    writeFileSync(join(directory, name), content);
  }
  writeFileSync(join(directory, 'clean'), 'customer Quuxly pays late');
  expect(found(directory, text)).toEqual(Object.keys(planted).toSorted());
});

it('the file scan finds an indexed stem, a compressed multi-page value and a deleted row', () => {
  const directory = temporaryDirectory('planted');
  const make = (name: string, sql: string, ...values: Uint8Array[]) => {
    const database = new DatabaseSync(join(directory, name));
    database.exec(`PRAGMA secure_delete = OFF; ${sql}`);
    for (const value of values) database.prepare('INSERT INTO t VALUES (?)').run(value);
    database.close();
  };
  const index =
    "CREATE VIRTUAL TABLE t USING fts5(a, content = '', tokenize = porter); INSERT INTO t VALUES";
  make('index', `${index} ('zorbla Zorblaxing')`);
  make('clean', `${index} ('zorbla')`);
  make(
    'block',
    'CREATE TABLE t (a)',
    zstdCompressSync(`${randomBytes(20_000).toString('hex')} Zorblaxing`),
  );
  make(
    'deleted',
    "CREATE TABLE t (a); INSERT INTO t VALUES ('one'), ('a Zorblaxing b'); DELETE FROM t WHERE rowid = 2",
  );
  expect(found(directory, 'Zorblaxing')).toEqual(['block', 'deleted', 'index']);
});
