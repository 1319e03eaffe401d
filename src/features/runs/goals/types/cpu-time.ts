/**
 * Milliseconds of CPU time that this process has used. The compiler's time limits count this: it
 * leaves out a sleep of the machine, and unlike `awakeNow` it also works while the event loop is
 * blocked.
 */
export function cpuNow(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
