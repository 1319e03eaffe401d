/** Writes the files of `dist/` that the compiler does not. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';

const ROOT = new URL('../', import.meta.url);

/**
 * Gives `dist/` a package.json of its own. Node parses the nearest package.json again for every import statement, and the garbage from
 * parsing our `exports` each time costs a program about 15 MB of resident memory. Code in `dist/` therefore cannot import `skein` by name.
 */
export function writeDistManifest(): void {
  writeFileSync(new URL('dist/package.json', ROOT), '{ "type": "module" }\n');
}

/** The CommonJS files that bundlers and jest get in place of the entry points. `bridge.cjs` says why. */
export function writeBridges(): void {
  const { exports } = JSON.parse(readFileSync(new URL('package.json', ROOT), 'utf8')) as {
    readonly exports: Readonly<Record<string, { readonly require?: string; readonly default?: string }>>;
  };
  mkdirSync(new URL('dist/bridge', ROOT), { recursive: true });
  writeFileSync(new URL('dist/bridge/load.cjs', ROOT), readFileSync(new URL('tools/bridge.cjs', ROOT)));
  for (const entry of Object.values(exports))
    if (entry.require !== undefined)
      writeFileSync(new URL(entry.require, ROOT), `module.exports = require('./load.cjs')('${entry.default!}');\n`);
}
