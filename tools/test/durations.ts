/**
 * How long each test file took in its latest run in this checkout. Each tier has its own record,
 * because it sizes the tests.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';

/** Both in seconds. `cpu` includes the programs that the file started and waited for. */
export interface Duration {
  readonly wall: number;
  readonly cpu: number;
}

export type Durations = Readonly<Record<string, Duration>>;

const FOLDER = '.ci/durations';
const recordPath = (): string => `${FOLDER}/${process.env.SKEIN_TEST_TIER ?? 'quick'}.json`;

/** A missing or unreadable record is empty: it only orders the files. */
export function readDurations(): Durations {
  try {
    return JSON.parse(readFileSync(recordPath(), 'utf8')) as Durations;
  } catch {
    return {};
  }
}

export function recordDurations(measured: Durations): void {
  const entries = Object.entries({ ...readDurations(), ...measured }).toSorted(([a], [b]) =>
    a < b ? -1 : 1,
  );
  const temporary = `${recordPath()}.${process.pid}`;

  mkdirSync(FOLDER, { recursive: true });
  writeFileSync(temporary, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
  renameSync(temporary, recordPath());
}

/** The total, and a line for each of the `count` slowest files. */
export function formatSlowest(measured: Durations, count: number): string[] {
  const files = Object.entries(measured).toSorted(([, a], [, b]) => b.wall - a.wall);
  if (files.length === 0) return [];

  const total = (field: keyof Duration): number =>
    files.reduce((sum, [, duration]) => sum + duration[field], 0);
  const row = ({ wall, cpu }: Duration, name: string): string =>
    `${wall.toFixed(1).padStart(8)} s${cpu.toFixed(1).padStart(8)} s  ${name}`;
  return [
    `${'wall'.padStart(10)}${'CPU'.padStart(10)}  slowest files (all are in ${recordPath()})`,
    ...files.slice(0, count).map(([file, duration]) => row(duration, file)),
    row({ wall: total('wall'), cpu: total('cpu') }, `sum of ${files.length} files`),
  ];
}
