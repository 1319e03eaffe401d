/** The warnings of the model adapters, each of which a process gives once. */
import { warnOnce } from '../execution/replay-check.ts';

export function warnOncePerProcess(message: string): void {
  warnOnce(process, message);
}
