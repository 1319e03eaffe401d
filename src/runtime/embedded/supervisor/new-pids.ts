/**
 * Lists the pids that Linux has allocated since the previous call, so that a sample finds new
 * processes without reading the whole process table. The kernel allocates pids in cyclic order.
 * Unlike a walk down from a parent, this also finds a daemon whose parent exited between two
 * samples.
 */
import { readFileSync } from 'node:fs';

/** After a longer pause, the pids may have gone through a whole cycle unnoticed. */
const PAUSE_MS_MAX = 2_000;
/** Above this, listing the process table is cheaper than trying each pid. */
const PIDS_MAX = 8_192;

export class NewPids {
  /** The last allocated pid at the previous two calls, oldest first. */
  #cursors: readonly [number, number];
  #readAtMs: number;

  constructor(nowMs: number) {
    const last = readKernelSetting('ns_last_pid');
    this.#cursors = [last, last];
    this.#readAtMs = nowMs;
  }

  /**
   * Returns the new pids, including those of threads and of processes that have exited, or null if
   * they are unknown. Each is returned by two successive calls, because a pid is allocated a moment
   * before its process appears in /proc.
   */
  take(nowMs: number): number[] | null {
    const [from, previous] = this.#cursors;
    const last = readKernelSetting('ns_last_pid');
    const hasPaused = nowMs - this.#readAtMs > PAUSE_MS_MAX;
    this.#cursors = [previous, last];
    this.#readAtMs = nowMs;
    return hasPaused
      ? null
      : pidsBetween(from, last, last < from ? readKernelSetting('pid_max') : Infinity);
  }
}

/**
 * Returns the pids after `from` up to `last`, which wrap around before `limit`. Null if there are
 * too many, or a bound is NaN.
 */
export function pidsBetween(from: number, last: number, limit: number): number[] | null {
  const count = last < from ? limit - 1 - from + last : last - from;
  if (!(count >= 0 && count <= PIDS_MAX)) return null;
  return Array.from({ length: count }, (_, index) => ((from + index) % (limit - 1)) + 1);
}

/** Returns NaN if the system has no such setting. */
function readKernelSetting(name: string): number {
  try {
    return Number.parseInt(readFileSync(`/proc/sys/kernel/${name}`, 'latin1'), 10);
  } catch {
    return Number.NaN;
  }
}
