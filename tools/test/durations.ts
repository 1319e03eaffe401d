/** The recorded duration of every test file, in seconds on two cores that the other workers share. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';

export const DURATIONS_FILE = 'test/durations.json';

export function readDurations(): Readonly<Record<string, number>> {
  return existsSync(DURATIONS_FILE) ? (JSON.parse(readFileSync(DURATIONS_FILE, 'utf8')) as Record<string, number>) : {};
}

/** Also drops the files that no longer exist. */
export function recordDuration(file: string, ms: number): void {
  const entries = Object.entries({ ...readDurations(), [file]: Math.ceil(ms / 100) / 10 }).filter(([path]) => existsSync(path));
  const sorted = entries.toSorted(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(DURATIONS_FILE, `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`);
}
