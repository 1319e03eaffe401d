/** Scheduling priority of the process supervisor and its programs. */
import { getPriority, setPriority } from 'node:os';

const NICE_MAX = 19;
const STEP = 5;

/**
 * Puts process `pid` (0: this one) one step behind this process. The step is relative, so that the order of host, supervisor and
 * programs holds under `nice`, and no process asks for a higher priority, which only root may do.
 */
export function lowerPriority(pid: number): void {
  try {
    setPriority(pid, Math.min(NICE_MAX, getPriority() + STEP));
  } catch {
    // The process has ended, or the system forbids the call: it keeps the priority that it inherited.
  }
}
