/** Runs before `npm pack` and for an install from git: builds what is published anew, and takes out the types of files that no door of the package leads to. */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

rmSync('dist', { recursive: true, force: true });
const projects = ['src/surfaces/cli', 'src', 'src/features/run/goals', 'src/features/decide/core'];
execFileSync('node_modules/.bin/tsc', ['-b', ...projects], { stdio: 'inherit' });

const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as {
  readonly exports: Readonly<Record<string, string | { readonly types?: string }>>;
};
const missing = Object.values(exports)
  .flatMap((entry) => (typeof entry === 'string' ? entry : Object.values(entry)))
  .filter((file) => !existsSync(file));
if (missing.length > 0) throw new Error(`package.json exports ${missing.join(', ')}, which the build did not write`);
const reached = new Set<string>();
const ahead = Object.values(exports)
  .flatMap((door) => (typeof door === 'string' ? [] : (door.types ?? [])))
  .map((door) => resolve(door));
for (let file = ahead.pop(); file !== undefined; file = ahead.pop()) {
  if (reached.has(file) || !existsSync(file)) continue;
  reached.add(file);
  for (const [, name] of readFileSync(file, 'utf8').matchAll(/(?:from|import\()\s*["'](\.[^"']+)\.[jt]s["']/g))
    ahead.push(resolve(dirname(file), `${name!}.d.ts`));
}
for (const name of readdirSync('dist', { recursive: true, encoding: 'utf8' }))
  // Without its notes on what is there, the next `tsc -b` makes all of it again.
  if (name.endsWith('.tsbuildinfo') || (name.endsWith('.d.ts') && !reached.has(resolve('dist', name))))
    rmSync(join('dist', name));
