/** CPU time, memory and disk space of a process tree, from Linux's /proc. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';

interface ProcessStat {
  readonly pid: number;
  readonly parent: number;
  /** Including children that have exited. */
  readonly cpuSeconds: number;
}

const TICKS_PER_SECOND = 100;

export function cpuSecondsBelow(root: number): number {
  return descendants(root).reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0);
}

/** Of a process and its descendants. Throws if the process has ended. */
export function cpuSecondsOf(pid: number): number {
  const { cpuSeconds } = readStat(pid);
  if (readProc(pid, 'stat') === '') throw new Error(`process ${pid} has ended`);
  return cpuSeconds + cpuSecondsBelow(pid);
}

/**
 * Resident memory. PostgreSQL's processes share their buffers, so each counts with its proportional
 * share.
 */
export function megabytesBelow(root: number): number {
  return descendants(root).reduce((sum, { pid }) => {
    const field = readProc(pid, 'comm').startsWith('postgres')
      ? /^Pss:\s+(\d+)/m
      : /^Rss:\s+(\d+)/m;
    return sum + Number(field.exec(readProc(pid, 'smaps_rollup'))?.[1] ?? 0) / 1024;
  }, 0);
}

export function diskBytes(directory: string, excluded: readonly string[]): number {
  const args = ['-sB1', ...excluded.map((pattern) => `--exclude=${pattern}`), directory];
  return Number.parseInt(execFileSync('du', args, { encoding: 'utf8' }));
}

function descendants(root: number): ProcessStat[] {
  const all = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((name) => readStat(Number(name)));
  const found = all.filter(({ parent }) => parent === root);
  for (const { pid } of found) found.push(...all.filter(({ parent }) => parent === pid));
  return found;
}

function readStat(pid: number): ProcessStat {
  const stat = readProc(pid, 'stat');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
  return { pid, parent: Number(fields[1]), cpuSeconds: ticks / TICKS_PER_SECOND };
}

/** Empty when the process has exited meanwhile. */
function readProc(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
}
