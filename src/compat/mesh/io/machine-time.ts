/** Returns the machine's monotonic time in fractional milliseconds. It is the same in all threads and processes. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
