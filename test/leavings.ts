/**
 * What helpers of tests leave on the machine while a file runs. All files of a worker share these
 * modules, so it is cleared by set-up.ts.
 */
const leavings: (() => unknown)[] = [];

/** Called when the running test file has ended, the last one first. */
export function atFileEnd(clear: () => unknown): void {
  leavings.push(clear);
}

export async function clearLeavings(): Promise<void> {
  for (const clear of leavings.splice(0).toReversed()) await clear();
}
