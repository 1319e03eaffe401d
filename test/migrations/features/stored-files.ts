/**
 * Stores a directory as a fixture, together with what the release that wrote it has reported, and
 * restores it.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';

/** SQLite's shared memory, and the files that name a live process or its sockets. */
const TRANSIENT_FILE = /-shm$|\.path$|socket-directory$|^\.skein\/run\//;

export function writeFixture(fixture: URL, directory: string, reported: object): void {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)))
    .filter((path) => !TRANSIENT_FILE.test(path));
  const files = Object.fromEntries(
    paths.map((path) => [path, readFileSync(join(directory, path), 'latin1')]),
  );
  writeFileSync(fixture, brotliCompressSync(JSON.stringify({ ...reported, files })));
}

/** Returns what the release has reported. */
export function restoreFixture(fixture: URL, directory: string) {
  const { files, ...reported } = JSON.parse(brotliDecompressSync(readFileSync(fixture)).toString());
  for (const [path, content] of Object.entries<string>(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(directory, path), content, { encoding: 'latin1', mode: 0o600 });
  }
  return reported;
}
