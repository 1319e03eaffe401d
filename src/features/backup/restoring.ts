/** Whether a restore was cut short here. Every call of `skein` looks, so this knows only where the marks are. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export const BESIDE = '.skein.restore';
/** Holds the id of a restore until nothing of it is left to do. */
export const MARK = 'restoring';

export function isRestoring(top: string): boolean {
  return [BESIDE, '.skein'].some((directory) => existsSync(join(top, directory, MARK)));
}
