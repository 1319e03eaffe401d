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
import { reachableFiles, removeInternalDeclarations } from './pack/declarations.ts';

rmSync('dist', { recursive: true, force: true });
const projects = ['src/surfaces/cli', 'src/entry', 'src/features/run/goals', 'src/features/decide/core'];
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
const entryPoints = Object.values(exports)
  .flatMap((entry) => (typeof entry === 'string' ? [] : (entry.types ?? [])))
  .map((types) => resolve(types));
// The files in these folders are entry points, or parts of one.
const entryFolders = new Set([resolve('dist/entry'), resolve('dist/compat/deprecated')]);
removeInternalDeclarations(reachableFiles(entryPoints), (path) => entryPoints.includes(path) || entryFolders.has(dirname(path)));
const reached = reachableFiles(entryPoints);

for (const name of readdirSync('dist', { recursive: true, encoding: 'utf8' })) {
  const path = join('dist', name);
  // Without its build info, the next `tsc -b` writes every file again.
  if (name.endsWith('.tsbuildinfo') || (name.endsWith('.d.ts') && !reached.has(resolve(path)))) rmSync(path);
  // The bundle replaces the page's modules, of which the server imports one.
  else if (/^surfaces\/console\/page\/(?!cells\.js$).*\.js$/.test(name)) rmSync(path);
  else if (name.endsWith('.js')) writeFileSync(path, compactJavaScript(readFileSync(path, 'utf8')));
  else if (name.endsWith('.d.ts')) writeFileSync(path, indentWithTabs(readFileSync(path, 'utf8')));
}
// Skein uses one file of hash-wasm, so users get that file instead of the package.
const hashWasm = (path: string): string => readFileSync(join('node_modules/hash-wasm', path), 'utf8');
writeFileSync(
  'dist/runtime/embedded/crypto/blake3-wasm.cjs',
  `/*\n${hashWasm('LICENSE')}*/\n${hashWasm('dist/blake3.umd.min.js')}`,
);
await import('./console.ts');
