/**
 * Runs before `npm pack` and for an install from git. Builds what is published from scratch, and
 * removes the type declarations that no entry point refers to.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { buildIfStale } from './build/dist.ts';
import { reachableFiles, removeInternalDeclarations } from './pack/declarations.ts';

rmSync('dist', { recursive: true, force: true });
const projects = [
  'src/surfaces/cli',
  'src/entry',
  'src/features/runs/goals',
  'src/features/decide/core',
];
execFileSync('node_modules/.bin/tsc', ['-b', ...projects], { stdio: 'inherit' });
await buildIfStale();

const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as {
  readonly exports: Readonly<Record<string, string | { readonly types?: string }>>;
};
const missing = Object.values(exports)
  .flatMap((entry) => (typeof entry === 'string' ? entry : Object.values(entry)))
  .filter((file) => !existsSync(file));
if (missing.length > 0) {
  throw new Error(`package.json exports ${missing.join(', ')}, which the build did not write`);
}
const entryPoints = Object.values(exports)
  .flatMap((entry) => (typeof entry === 'string' ? [] : (entry.types ?? [])))
  .map((types) => resolve(types));
// The files in this folder are entry points, or parts of one.
const entryFolder = resolve('dist/entry');
removeInternalDeclarations(
  reachableFiles(entryPoints),
  (path) => entryPoints.includes(path) || dirname(path) === entryFolder,
);
const reached = reachableFiles(entryPoints);

for (const name of readdirSync('dist', { recursive: true, encoding: 'utf8' })) {
  const path = join('dist', name);
  // Without its build info, the next `tsc -b` writes every file again.
  if (name.endsWith('.tsbuildinfo') || (name.endsWith('.d.ts') && !reached.has(resolve(path)))) {
    rmSync(path);
  }
}
