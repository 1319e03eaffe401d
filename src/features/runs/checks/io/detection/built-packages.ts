/**
 * Finds the packages that must be built before they can be checked. Their entry points are build
 * output, which exists in the user's tree but not in a fresh checkout. Copying that output would
 * test the old code, so the build runs as the first check.
 */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Tree } from './tree.ts';

export interface Buildable {
  readonly directory: string;
  readonly name: string;
  readonly scripts: Readonly<Record<string, string>>;
  /** Paths in `main`, `exports` and the like, relative to `directory`. */
  readonly entries: readonly string[];
  /** Names of its dependencies of every kind. */
  readonly needs: readonly string[];
}

const TEST_FILE =
  /(?:^|\/)(?:tests?|__tests__|spec)\/.*\.[cm]?[jt]sx?$|(?:^|[/._-])(?:test|spec)\.[cm]?[jt]sx?$/;
/**
 * The most test files read per package. A package's tests nearly always import the package in the
 * same way, and reading a file may start a process.
 */
const TESTS_READ_MAX = 12;

/**
 * Returns the packages that must be built, with dependencies first. These are the packages whose
 * build output is imported by another package or by their own tests. `top` is the user's working
 * tree.
 */
export async function packagesToBuild<P extends Buildable>(
  top: string,
  tree: Tree,
  packages: readonly P[],
): Promise<P[]> {
  const files = new Set(tree.treeFiles);
  const toBuild = new Set<P>();
  for (const pkg of packages) {
    if (pkg.scripts.build === undefined) continue;
    const outputs = pkg.entries.filter((entry) => {
      const path = posix.join(pkg.directory, entry);
      return (
        !entry.startsWith('..') &&
        /\.\w+$/.test(entry) &&
        !files.has(path) &&
        existsSync(join(top, path))
      );
    });
    if (outputs.length === 0) continue;
    const isNeeded = packages.some((other) => other !== pkg && other.needs.includes(pkg.name));
    if (isNeeded || (await testsImportOutput(tree, pkg, outputs))) toBuild.add(pkg);
  }
  const ordered: P[] = [];
  const seen = new Set<P>();
  const visit = (pkg: P): void => {
    if (seen.has(pkg)) return;
    seen.add(pkg);
    for (const other of packages) if (pkg.needs.includes(other.name)) visit(other);
    if (toBuild.has(pkg)) ordered.push(pkg);
  };
  for (const pkg of toBuild) visit(pkg);
  return ordered;
}

/** Returns the entry point paths in a package.json. */
export function entryPoints({
  main,
  module,
  types,
  bin,
  exports,
}: Readonly<Record<string, unknown>>): string[] {
  const found: string[] = [];
  const values = [main, module, types, bin, exports];
  for (const value of values) {
    if (typeof value === 'string') {
      found.push(posix.normalize(value));
    } else if (typeof value === 'object' && value !== null) {
      for (const inner of Object.values(value)) values.push(inner);
    }
  }
  return found;
}

/** Whether a test imports the package by its name, its directory or its output directory. */
async function testsImportOutput(
  tree: Tree,
  { directory, name }: Buildable,
  outputs: readonly string[],
): Promise<boolean> {
  const outputDirectories = outputs.map((entry) => posix.join(directory, entry.split('/')[0]!));
  const tests = tree.treeFiles.filter(
    (path) => (directory === '' || path.startsWith(`${directory}/`)) && TEST_FILE.test(path),
  );
  for (const path of tests.slice(0, TESTS_READ_MAX)) {
    const text = (await tree.readFile(path)) ?? '';
    for (const [, specifier = ''] of text.matchAll(
      /\b(?:from|import|require)[\s(]{1,8}['"]([^'"\n]{1,200})['"]/g,
    )) {
      const target = specifier.startsWith('.')
        ? posix.join(posix.dirname(path), specifier).replace(/\/$/, '')
        : null;
      if (target === null ? specifier === name : target === (directory || '.')) return true;
      if (
        outputDirectories.some((outputDirectory) => `${target}/`.startsWith(`${outputDirectory}/`))
      ) {
        return true;
      }
    }
  }
  return false;
}
