/** Warns of calls that budgets cannot count. A process gives each warning once. */
import { warnOnce } from '../execution/replay-check.ts';

export function warnOncePerProcess(message: string): void {
  warnOnce(process, message);
}
