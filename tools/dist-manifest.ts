/**
 * Gives `dist/` a package.json of its own. Node parses the nearest package.json again for every import statement, and the garbage from
 * parsing our `exports` each time costs a program about 15 MB of resident memory. Code in `dist/` therefore cannot import `skein` by name.
 */
import { writeFileSync } from 'node:fs';

export function writeDistManifest(): void {
  writeFileSync(new URL('../dist/package.json', import.meta.url), '{ "type": "module" }\n');
}
