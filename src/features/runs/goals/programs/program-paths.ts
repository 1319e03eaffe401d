/**
 * Locates the programs that belong to a goal, such as its probe, agent and judge. Each is a script
 * that Node runs, given by its path relative to the goal's module. It has the same extension as
 * that module: `.ts` in source and `.js` when published.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Returns the command line that runs the script `name`, such as `./probe`. `moduleUrl` is the
 * caller's `import.meta.url`. When running from source, the `skein-source` condition makes imports
 * such as `skein/checks` resolve to source too.
 */
export function programArgv(moduleUrl: string, name: string): string[] {
  const file = resolveRelativeModule(moduleUrl, name);
  return [
    process.execPath,
    ...(file.endsWith('.ts')
      ? ['--conditions=skein-source', '--disable-warning=ExperimentalWarning']
      : []),
    file,
  ];
}

/**
 * Returns the path of a plain JavaScript version of the module `name`. When running from source, it
 * strips the types into a temporary file. A test reporter needs this, because it runs under the
 * repository's Node, which may be too old to load TypeScript.
 */
export function plainJavaScriptPath(moduleUrl: string, name: string): string {
  const file = resolveRelativeModule(moduleUrl, name);
  if (!file.endsWith('.ts')) return file;
  const plain = join(tmpdir(), `skein-${basename(name)}.mjs`);
  writeFileSync(plain, stripTypeScriptTypes(readFileSync(file, 'utf8')));
  return plain;
}

function resolveRelativeModule(moduleUrl: string, name: string): string {
  const module = fileURLToPath(moduleUrl);
  return join(dirname(module), `${name}${extname(module)}`);
}
