/**
 * `npm run docs` serves the manual on loopback as a searchable site, and `npm run docs -- build`
 * writes it to tools/site/dist. The generator, VitePress, has its own package in tools/site, which
 * the first start installs, so that `npm ci` does not have to.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, globSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '..');
const SITE = join(import.meta.dirname, 'site');
/**
 * The pages that the package ships. They are copied, so that the server has no access to the rest
 * of the checkout.
 */
const PAGES = ['README.md', 'CHANGELOG.md', 'docs/**/*.{md,png}', 'examples/**/README.md'];

function run(program: string, args: readonly string[]): void {
  const { status, error } = spawnSync(program, args, { cwd: SITE, stdio: 'inherit' });
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}

const changedAt = (path: string): number =>
  statSync(join(SITE, path), { throwIfNoEntry: false })?.mtimeMs ?? 0;

// npm writes the first file last, so it is older than the lock file after a change or an
// interrupted install.
if (changedAt('node_modules/.package-lock.json') < changedAt('package-lock.json')) {
  run('npm', ['ci', '--ignore-scripts']);
}
rmSync(join(SITE, 'pages'), { recursive: true, force: true });
for (const path of globSync(PAGES, { cwd: ROOT })) {
  cpSync(join(ROOT, path), join(SITE, 'pages', path));
}
cpSync(join(ROOT, 'README.md'), join(SITE, 'pages/index.md'));
const args = process.argv.slice(2);
run(process.execPath, [
  'node_modules/vitepress/bin/vitepress.js',
  ...(args[0] === 'build' ? args : ['dev', ...args]),
]);
