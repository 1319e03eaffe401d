/** The commit of each released version, oldest first. */
import { readFileSync } from 'node:fs';

const lines = readFileSync(new URL('releases.txt', import.meta.url), 'utf8').match(/^\d.*/gm);

export const RELEASES: Record<string, string> = Object.fromEntries(
  lines.map((line) => line.split(' ')),
);
