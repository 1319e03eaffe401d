/**
 * Runs before `npm pack` and for an install from git. Builds what is published from scratch, removes the comments from the JavaScript, and
 * removes the type declarations that no entry point refers to.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { writeDistManifest } from './dist-manifest.ts';
import { writeBridges } from './pack/bridges.ts';
import { compactJavaScript, indentWithTabs } from './pack/compact.ts';
import { removeInternalComments } from './pack/internal-comments.ts';

rmSync('dist', { recursive: true, force: true });
const projects = ['src/surfaces/cli', 'src', 'src/features/run/goals', 'src/features/decide/core'];
execFileSync('node_modules/.bin/tsc', ['-b', ...projects], { stdio: 'inherit' });
writeDistManifest();
await writeBridges();

const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as {
  readonly exports: Readonly<Record<string, string | { readonly types?: string }>>;
};
const missing = Object.values(exports)
  .flatMap((entry) => (typeof entry === 'string' ? entry : Object.values(entry)))
  .filter((file) => !existsSync(file));
if (missing.length > 0) throw new Error(`package.json exports ${missing.join(', ')}, which the build did not write`);
const reached = new Set<string>();
const ahead = Object.values(exports)
  .flatMap((entry) => (typeof entry === 'string' ? [] : (entry.types ?? [])))
  .map((types) => resolve(types));
const entryPoints = new Set(ahead);
for (let file = ahead.pop(); file !== undefined; file = ahead.pop()) {
  if (reached.has(file) || !existsSync(file)) continue;
  reached.add(file);
  for (const [, name] of readFileSync(file, 'utf8').matchAll(/(?:from|import\(?)\s*["'](\.[^"']+)\.[jt]s["']/g))
    ahead.push(resolve(dirname(file), `${name!}.d.ts`));
}
// The files directly in dist/ are entry points, or parts of one.
removeInternalComments([...reached], (path) => entryPoints.has(path) || dirname(path) === resolve('dist'));

for (const name of readdirSync('dist', { recursive: true, encoding: 'utf8' })) {
  const path = join('dist', name);
  // Without its build info, the next `tsc -b` writes every file again.
  if (name.endsWith('.tsbuildinfo') || (name.endsWith('.d.ts') && !reached.has(resolve(path)))) rmSync(path);
  // The bundle replaces the page's modules, of which the server imports one.
  else if (/^surfaces\/console\/page\/(?!cells\.js$).*\.js$/.test(name)) rmSync(path);
  else if (name.endsWith('.js')) writeFileSync(path, compactJavaScript(readFileSync(path, 'utf8')));
  else if (name.endsWith('.d.ts')) writeFileSync(path, indentWithTabs(readFileSync(path, 'utf8')));
}
await import('./console.ts');
