/**
 * Finds the modules that keep a file of their own in `dist/`. Paths are relative to `src/`, without
 * an extension.
 */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface ExportConditions {
  readonly 'skein-source'?: string;
  readonly types?: string;
  readonly module?: string;
  readonly require?: string;
  readonly default?: string;
}

/**
 * A relative path without an extension, which the code adds at run time: `'./probe'`, or
 * `./commit-thread${...}` in a template.
 */
const PATH_REFERENCE = /['`](\.\.?\/[\w./-]*\w)(?:'|\$\{)/g;

export function packageExports(): ExportConditions[] {
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as {
    exports: Record<string, ExportConditions | string>;
  };
  return Object.values(exports).filter((conditions) => typeof conditions !== 'string');
}

export function publicEntries(): string[] {
  return packageExports().flatMap(
    (conditions) => conditions['skein-source']?.slice('./src/'.length, -'.ts'.length) ?? [],
  );
}

/**
 * Threads, helper programs and modules that are required on use. Stored runs name some of them by
 * their path in `dist/`.
 */
export function programEntries(): string[] {
  return sourceFiles('**/*.ts').flatMap((file) => {
    const code = readFileSync(join('src', file), 'utf8');
    if (!code.includes('import.meta.url')) return [];
    const paths = Array.from(code.matchAll(PATH_REFERENCE), ([, path = '']) =>
      join(dirname(file), path),
    );
    return paths.filter((path) => !path.startsWith('..') && existsSync(`src/${path}.ts`));
  });
}

export function sourceFiles(patterns: string | string[]): string[] {
  return globSync(patterns, { cwd: 'src' })
    .filter((file) => !file.endsWith('.test.ts'))
    .toSorted();
}
