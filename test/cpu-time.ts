/** The CPU time that a test file is charged with. */
import { existsSync, readFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const TICKS_PER_SECOND = 100; // USER_HZ, which Linux keeps fixed for programs

/** The seconds used so far by this worker and, on Linux, by the programs that it has waited for. */
export function readCpuSeconds(): number {
  // Worker threads share their process, and their tests start no programs.
  const { user, system } =
    (isMainThread ? undefined : process.threadCpuUsage?.()) ?? process.cpuUsage();
  return (user + system) / 1e6 + (isMainThread ? readChildrenSeconds() : 0);
}

function readChildrenSeconds(): number {
  if (!existsSync('/proc/self/stat')) return 0;

  const stat = readFileSync('/proc/self/stat', 'utf8');
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15); // cutime and cstime in proc(5)
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
}
