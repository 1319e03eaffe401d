/**
 * Searches files for a text in every encoding that Skein writes. Use a rare word of eight or more
 * letters as the text.
 */
import { copyFileSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { zstdDecompressSync } from 'node:zlib';
import { temporaryDirectory } from '../../support/temporary.ts';

const ZSTD_MAGIC = Buffer.from([0x28, 0xb5, 0x2f, 0xfd]);
const SQLITE_MAGIC = 'SQLite format 3\0';
const STEM_MIN = 6; // a shorter one occurs by chance

/**
 * The files under `directory` that hold `text`: as UTF-8, UTF-16, JSON escapes, hex or base64, in a
 * Zstandard block, or as a token or stem of a search index. Free pages and write-ahead logs are
 * searched too. For tokens, the text must be a single word.
 */
export function filesHolding(directory: string, text: string): string[] {
  const forms = spellings(text).flatMap(encodings);
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.name.endsWith('-shm')) // closing a -shm file would drop this process's locks
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => contentsOf(path).some((bytes) => forms.some((form) => bytes.includes(form))))
    .toSorted();
}

function spellings(text: string): string[] {
  const folded = text.normalize('NFKD').replaceAll(/\p{M}/gu, '').toLowerCase();
  const stem = /^[a-z]+$/.test(folded) ? stemOf(folded) : '';
  const cases = [text, text.toLowerCase(), text.toUpperCase()];
  const all = [
    ...cases.flatMap((each) => [each.normalize('NFC'), each.normalize('NFD')]),
    text,
    folded,
  ];
  return [...new Set(stem.length >= STEM_MIN ? [...all, stem] : all)];
}

function stemOf(word: string): string {
  const database = new DatabaseSync(':memory:');
  database.exec(
    "CREATE VIRTUAL TABLE t USING fts5(a, tokenize = porter); CREATE VIRTUAL TABLE v USING fts5vocab(t, 'row')",
  );
  database.prepare('INSERT INTO t VALUES (?)').run(word);
  const { term } = database.prepare('SELECT term FROM v').get()!;
  database.close();
  return String(term);
}

function encodings(text: string): Buffer[] {
  const json = JSON.stringify(text).slice(1, -1);
  const ascii = json.replaceAll(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  const utf8 = [...new Set([text, json, JSON.stringify(json).slice(1, -1), ascii])].map((each) =>
    Buffer.from(each),
  );
  const plain = [...utf8, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()];
  const coded = plain.flatMap((bytes) => [
    bytes.toString('hex'),
    bytes.toString('hex').toUpperCase(),
    ...inBase64(bytes),
  ]);
  return [...plain, ...coded.map((each) => Buffer.from(each))];
}

/**
 * The characters that do not depend on the neighbouring bytes, at each alignment and in both
 * alphabets.
 */
function inBase64(bytes: Buffer): string[] {
  return [0, 1, 2].flatMap((shift) =>
    (['base64', 'base64url'] as const).map((alphabet) =>
      Buffer.concat([Buffer.alloc(shift), bytes])
        .toString(alphabet)
        .slice(Math.ceil((shift * 4) / 3), Math.floor(((shift + bytes.length) * 4) / 3)),
    ),
  );
}

function contentsOf(path: string): Buffer[] {
  const bytes = unlessRemoved(() => readFileSync(path)) ?? Buffer.alloc(0);
  const parts =
    bytes.toString('latin1', 0, SQLITE_MAGIC.length) === SQLITE_MAGIC
      ? [bytes, ...cellsOf(path)]
      : [bytes];
  return [...parts, ...parts.flatMap(decompressed)];
}

function unlessRemoved<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

/**
 * In the file, a long value is split across pages, and FTS5 stores only what a term does not share
 * with the one before it.
 */
function cellsOf(path: string): Buffer[] {
  const directory = temporaryDirectory('scan'); // opening the original would create files beside it
  const copy = join(directory, 'copy.db');
  for (const suffix of ['', '-wal']) {
    unlessRemoved(() => copyFileSync(path + suffix, copy + suffix));
  }
  const database = new DatabaseSync(copy);
  try {
    return cellsIn(database);
  } finally {
    database.close();
    rmSync(directory, { recursive: true });
  }
}

function cellsIn(database: DatabaseSync): Buffer[] {
  const tables = database.prepare("SELECT name, sql FROM sqlite_schema WHERE type = 'table'").all();
  return tables.flatMap(({ name, sql }, i) => {
    let table = `"${String(name)}"`;
    if (/USING fts5\s*\(/i.test(String(sql))) {
      database.exec(`CREATE VIRTUAL TABLE temp.terms${i} USING fts5vocab(main, ${table}, 'row')`);
      table = `temp.terms${i}`;
    } else if (/^CREATE VIRTUAL/i.test(String(sql))) {
      return [];
    } // its data is in ordinary tables
    const rows = database.prepare(`SELECT * FROM ${table}`);
    rows.setReadBigInts(true);
    return rows
      .all()
      .flatMap((row) => Object.values(row))
      .flatMap((cell) =>
        typeof cell === 'string'
          ? [Buffer.from(cell)]
          : cell instanceof Uint8Array
            ? [Buffer.from(cell)]
            : [],
      );
  });
}

function decompressed(bytes: Buffer): Buffer[] {
  const blocks: Buffer[] = [];
  for (let at = bytes.indexOf(ZSTD_MAGIC); at !== -1; at = bytes.indexOf(ZSTD_MAGIC, at + 1)) {
    try {
      blocks.push(zstdDecompressSync(bytes.subarray(at)));
    } catch {
      continue; // not a frame, or one that spans pages and is read as a cell
    }
  }
  return blocks;
}
