/**
 * State directories that earlier releases have left with open turns. Each fixture has their files,
 * in Latin-1, and some facts.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';

/** Writes the fixture's files to `home`, and returns its facts. */
export function unpackHome(name, home) {
  const packed = readFileSync(new URL(`../../../fixtures/${name}.json.br`, import.meta.url));
  const { files, facts } = JSON.parse(brotliDecompressSync(packed));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(home, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(home, path), content, { encoding: 'latin1', mode: 0o600 });
  }
  return facts;
}
