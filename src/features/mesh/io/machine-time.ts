/** The same for all threads and processes of this machine since it started, in ms with its fraction. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
