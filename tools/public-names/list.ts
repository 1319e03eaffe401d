/** The committed list of public names: one on each line, sorted. */
import { readFileSync, writeFileSync } from 'node:fs';

export const NAMES_FILE = 'test/public-api/names.txt';
const HEADER = '# Names that users may depend on. `npm run generate` adds lines. Never delete one that was released.';

export function readNames(path: string): string[] {
  return readFileSync(path, 'utf8')
    .split(/\r?\n/)
    .filter((line) => line !== '' && !line.startsWith('#'));
}

export function addNames(path: string, names: readonly string[]): void {
  const all = [...new Set([...readNames(path), ...names])].toSorted();
  writeFileSync(path, `${[HEADER, ...all].join('\n')}\n`);
}
