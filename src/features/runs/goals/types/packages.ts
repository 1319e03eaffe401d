/**
 * Discovers a checkout's packages, their source and test files, and the commands that run their
 * unit tests without linters. It reads only manifests and file names.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { splitAtOperators } from '../../agents/io/split-words.ts';
import { expandScript, programArgs } from '../../checks/io/detection/script.ts';

export interface CheckLine {
  readonly name: string;
  readonly command: string;
  readonly directory: string;
  readonly kind: string;
}

export interface Package {
  /** '' for the repository root. */
  readonly directory: string;
  readonly name: string;
  readonly sources: readonly string[];
  readonly tests: readonly string[];
}

export interface Manifest {
  readonly name?: string;
  readonly type?: string;
  readonly main?: string;
  readonly types?: string;
  readonly typings?: string;
  readonly exports?: unknown;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

const CODE = /\.(?:[cm]?[jt]sx?)$/;
const NOT_SOURCE =
  /(?:^|\/)(?:tests?|__tests__|__mocks__|spec|specs|fixtures?|examples?|bench|benchmarks?|benchmarking|docs?|scripts?|tools?|build|dist|coverage|integration|perf|e2e|website|\.[^/]+)\//i;
const NOT_SOURCE_FILE =
  /(?:[.-](?:test|spec|tst|test-d|bench|config|stories)\.[cm]?[jt]sx?$|(?:^|\/)(?:tests?|bench(?:mark)?|examples?|[^/]*rc|gulpfile|gruntfile)\.[cm]?[jt]sx?$|\.d\.[cm]?ts$)/i;
const TEST =
  /(?:[.-](?:test|spec)\.[cm]?[jt]sx?$|(?:^|\/)(?:tests?|__tests__|specs?)\/.*\.[cm]?[jt]sx?$|(?:^|\/)test\.[cm]?js$)/i;

/**
 * Finds the packages by the tracked package.json files. Each file belongs to the innermost package
 * around it. The outermost package comes last.
 */
export function findPackages(workspace: string, files: readonly string[]): Package[] {
  const directories = files
    .filter((path) => posix.basename(path) === 'package.json' && !NOT_SOURCE.test(path))
    .map((path) => (posix.dirname(path) === '.' ? '' : posix.dirname(path)));
  if (directories.length === 0 && existsSync(join(workspace, 'package.json'))) directories.push('');
  directories.sort((a, b) => b.length - a.length || (a < b ? -1 : 1));

  const owner = (path: string): string | undefined =>
    directories.find((directory) => directory === '' || path.startsWith(`${directory}/`));
  return directories.map((directory) => {
    const packageFiles = files.filter((path) => CODE.test(path) && owner(path) === directory);
    const inside = (path: string): string =>
      directory === '' ? path : path.slice(directory.length + 1);
    return {
      directory,
      name: readManifest(workspace, directory).name ?? (directory || 'the repository'),
      sources: packageFiles.filter(
        (path) => !NOT_SOURCE.test(inside(path)) && !NOT_SOURCE_FILE.test(path),
      ),
      tests: packageFiles.filter((path) => TEST.test(inside(path))),
    };
  });
}

export function readManifest(workspace: string, directory: string): Manifest {
  try {
    return JSON.parse(readFileSync(join(workspace, directory, 'package.json'), 'utf8')) as Manifest;
  } catch {
    return {};
  }
}

/**
 * Programs that are not unit test runners, such as linters and bundlers. They would only complain
 * about instrumented code.
 */
const NON_TEST_PROGRAMS =
  /^(?:eslint|standard|semistandard|neostandard|ts-standard|xo|biome|oxlint|oxfmt|prettier|dprint|tsc|tsd|tstyche|attw|publint|knip|echo|license-checker|snazzy|rimraf|rm|markdownlint\S*|commitlint|lockfile-lint|madge|size-limit|nsp|airtap|playwright|cypress|tsup|rollup|webpack|vite|esbuild|tap-mocha-reporter|codecov|snyk)$/;
const SCRIPTS = ['test:unit', 'unit', 'test-unit', 'test:node', 'tests-only', 'test:ci', 'test'];
const EXPANSION_DEPTH = 4;

/**
 * Returns the shell commands that run only a package's unit tests. They come from the run's
 * `checks` if one runs this package's tests, and otherwise from its scripts.
 */
export function unitTestLines(
  workspace: string,
  directory: string,
  checks: readonly CheckLine[],
): string[] {
  const scripts = readManifest(workspace, directory).scripts ?? {};
  const commands = checks
    .filter((check) => check.kind.startsWith('test') && check.directory === directory)
    .map(({ command }) => command);
  const testScript = SCRIPTS.map((name) => scripts[name]).find(
    (script) => script !== undefined && !/no test specified/.test(script),
  );
  if (commands.length === 0 && testScript !== undefined) commands.push(testScript);

  const lines = commands.flatMap((line) => expandScripts(line, scripts, 0));
  return [...new Set(lines)];
}

/**
 * Splits a command line at `&&` and `;`, replaces calls of package scripts with their commands, and
 * drops the commands that run no tests.
 */
function expandScripts(
  line: string,
  scripts: Readonly<Record<string, string>>,
  depth: number,
): string[] {
  return splitAtOperators(line, ['&&', ';']).flatMap((text) => {
    // The arguments of a called script are dropped, so that it can be expanded.
    const [call = '', name] = /^\s*(?:npm|pnpm|yarn|bun) +(?:run +)?([\w:.-]+)/.exec(text) ?? [];
    const callsScript = name !== undefined && Object.hasOwn(scripts, name);
    const part = callsScript ? call.trim() : text.trim();

    return expandScript('.', { ...scripts, '.': part }, '').parts.flatMap(({ command, script }) => {
      if (/^(?:pre|post)|lint|typescript|types?$|format|coverage:|build/.test(script)) return [];
      if (command !== part && depth < EXPANSION_DEPTH) {
        return expandScripts(command, scripts, depth + 1);
      }
      const bare = withoutCoverage(command);
      const [program] = programArgs(bare);
      return program === undefined || NON_TEST_PROGRAMS.test(program) ? [] : [bare];
    });
  });
}

/**
 * Removes coverage tools and flags, which slow the tests down and complain about instrumented code.
 */
function withoutCoverage(line: string): string {
  const wrapped =
    /^((?:[A-Z_]+=\S+\s+)*)(?:npx\s+)?(?:c8|nyc|istanbul cover)\s+((?:-{1,2}[\w-]+(?:=\S+)?(?:\s+(?!node\b|tap\b|mocha\b|ava\b|jest\b|vitest\b|borp\b|-)[^-\s]\S*)?\s+)*)(.*)$/.exec(
      line,
    );
  const inner = wrapped === null ? line : `${wrapped[1]}${wrapped[3]}`;
  return inner
    .replace(/\s--(?:check-)?coverage\b(?:=\S+)?/g, '')
    .replace(/\s--(?:lines|branches|functions|statements)[= ]\d+/g, '');
}

/** The paths of an entry point's implementation (`code`) and of its declaration file (`types`). */
export interface Entry {
  readonly code: string;
  readonly types: string;
}

/**
 * Returns a package's entry points, each with its published declaration file. Paths are relative to
 * the checkout.
 */
export function typedEntryPoints(
  manifest: Manifest,
  directory: string,
  exists: (path: string) => boolean,
): Entry[] {
  const entries: Entry[] = [];
  const inPackage = (path: string): string => posix.join(directory, path);

  const add = (code: string | undefined, types: string | undefined): void => {
    const file = [code, `${code}.js`, `${code}/index.js`]
      .filter((path) => path !== undefined)
      .map(inPackage)
      .find(exists);
    if (file === undefined) return;

    const sibling = file.replace(/\.([cm]?)js$/, '.d.$1ts');
    const declared = types === undefined ? sibling : inPackage(types);
    if (declared === file || !exists(declared)) return;
    const isKnown = entries.some((entry) => entry.code === file && entry.types === declared);
    if (!isKnown) entries.push({ code: file, types: declared });
  };

  // Visits the `exports` field. A `types` condition applies to everything beside and below it.
  const walk = (value: unknown, types: string | undefined, depth: number): void => {
    if (depth > 6 || value === null || value === undefined) return;
    if (typeof value === 'string') {
      if (/\.[cm]?js$/.test(value)) add(value, types);
      return;
    }
    if (typeof value !== 'object') return;
    const record = value as Record<string, unknown>;
    const own = typeof record['types'] === 'string' ? record['types'] : types;
    for (const [key, inner] of Object.entries(record)) {
      if (key !== 'types') walk(inner, own, depth + 1);
    }
  };

  add(manifest.main ?? 'index.js', manifest.types ?? manifest.typings);
  walk(manifest.exports, undefined, 0);
  return entries;
}
