/** Whether a restore was cut short here. Every call of `skein` looks, so this knows only where the marks are. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Holds the id of a restore until nothing of it is left to do. */
export const MARK = 'restoring';

/** Where a restore is prepared. */
export const besideOf = (home: string): string => `${home}.restore`;

export function isRestoring(top: string, home: string = join(top, '.skein')): boolean {
  return [besideOf(home), home].some((directory) => existsSync(join(directory, MARK)));
}
