/** Follows a test file's imports, to tell whether it can influence the other tests in its process. */
import { posix } from 'node:path';
import type { ReadTree } from '../../../shared/workspace/repository/read-tree.ts';
import { scanImports } from '../checks/io/selection/imports.ts';
import { sourceViews } from './core/screening/source-views.ts';
import { isStateless } from './core/screening/stateless-code.ts';

const FILES_MAX = 50;
const SOURCE_CHARS_MAX = 100_000;
const STATELESS_PYTHON = /^(?:pytest|unittest|__future__|typing|math|re|json|itertools|datetime)$/;
const STATELESS_JAVASCRIPT = /^(?:chai|(?:node:)?assert(?:\/strict)?)$/;

/** Returns false only if this `text` of the test file, and all that it imports at any depth, is stateless. */
export async function mayReachSharedState(tree: ReadTree, test: string, text: string): Promise<boolean> {
  const reached = new Set([test]);
  for (const path of reached) {
    const source = path === test ? text : await tree.readFile(path);
    if (source === null || source.length > SOURCE_CHARS_MAX || !isStateless(path, source, path === test)) return true;

    const imports = (path.endsWith('.py') ? pythonImports : javaScriptImports)(path, source, tree.treeFiles);
    for (const file of imports.flat()) reached.add(file);
    if (reached.size > FILES_MAX || imports.some((files) => files.length === 0)) return true;
  }
  return false;
}

/** The files that each import may load. An import from outside the project has none. */
type Imports = string[][];

function javaScriptImports(path: string, source: string, files: readonly string[]): Imports {
  const { imports, computed } = scanImports(source);
  if (computed || /\brequire\b(?!\()/.test(source)) return [[]];
  const stem = (file: string): string => file.replace(/(?:(?:^|\/)index)?(?:\.[cm]?[jt]sx?)?$|\/$/, '') || '.';
  return imports
    .filter(({ specifier }) => !STATELESS_JAVASCRIPT.test(specifier))
    .map(({ specifier }) => (specifier.startsWith('.') ? stem(posix.join(path, '..', specifier)) : null))
    .map((target) => files.filter((file) => stem(file) === target));
}

function pythonImports(path: string, source: string, files: readonly string[]): Imports {
  const parents = path.split('/').map((_, depth, parts) => posix.join(...parts.slice(0, depth)));
  const among = (paths: string[]): string[] => paths.map((each) => posix.normalize(each)).filter((each) => files.includes(each));
  const roots = parents.filter((at) => among([`${at}/__init__.py`]).length === 0).flatMap((at) => [at, `${at}/src`]);
  const found = [[path, ...among(parents.flatMap((at) => [`${at}/__init__.py`, `${at}/conftest.py`]))]];

  const statements = sourceViews(source, 'python').code.matchAll(/(?:\bfrom +(\.*)([\w.]*) +)?\bimport\b *(\([^)]*|[^;\n]*)/g);
  for (const [, dots = '', from, names = ''] of statements) {
    if (/[*\\]/.test(names)) return [[]];
    const starts = dots === '' ? roots : [path + '/..'.repeat(dots.length)];
    const places = starts.map((at) => posix.join(at, ...(from?.split('.') ?? [])));
    // A package gives access to each of its modules that any other test has loaded.
    for (const name of names.match(/(?<!\.|\bas +)\b(?!as\b)\w+/g) ?? []) {
      const prefixes = places.flatMap((at) => [posix.join(at, `${name}.py`), posix.join(at, name, '/')]);
      const modules = files.filter((file) => file.endsWith('.py') && prefixes.some((prefix) => file.startsWith(prefix)));
      if (from !== undefined) modules.push(...among(places.flatMap((at) => [`${at}.py`, `${at}/__init__.py`])));
      if (modules.length > 0 || !STATELESS_PYTHON.test(dots + (from ?? name))) found.push(modules);
    }
  }
  return found;
}
