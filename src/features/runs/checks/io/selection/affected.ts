/**
 * Determines which tests a change affects. It builds the import graph of a tree's JavaScript and
 * TypeScript files, follows it from the changed files to the test files, and narrows a test command
 * to those files. It only reads text that it is given and starts no process.
 *
 * It errs towards running more tests. A file whose imports cannot all be resolved is treated as
 * importing everything. If a changed file could reach the tests in another way (data, settings,
 * build output), the result is null with a reason.
 */
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import type { work } from '../../../contracts/index.ts';
import { table } from '../../../workspace/io/environment/install/files.ts';
import { joinInside, readJson } from '../detection/projects.ts';
import { type Import, scanImports } from './imports.ts';
import { splitChain, splitWords } from '../../../agents/io/split-words.ts';

export interface ModuleGraph {
  readonly modules: ReadonlyMap<string, ModuleNode>;
  /** The number of files omitted because the tree has more than `MODULES_MAX`. */
  readonly leftOut: number;
}

export interface ModuleNode {
  readonly imports: readonly { readonly path: string; readonly kind: Import['kind'] }[];
  /** Describes an import that could not be resolved. '' if all imports were resolved. */
  readonly open: string;
}

/** The most files in the graph. Reading this many takes about 4 s on one core. */
export const MODULES_MAX = 20_000;

const CODE = /\.(?:[cm]?[jt]s|[jt]sx)$/;
/** Suffixes to try when resolving a specifier, in Node's order first. */
const SUFFIXES = [
  '',
  '.js',
  '.cjs',
  '.mjs',
  '.json',
  '.ts',
  '.mts',
  '.cts',
  '.tsx',
  '.jsx',
  '.d.ts',
  '/index.js',
  '/index.cjs',
  '/index.mjs',
  '/index.ts',
  '/index.tsx',
  '/index.mts',
];

// ---- the graph
// ----------------------------------------------------------------------------------------------------------

/**
 * Builds the import graph. `read` is called sequentially, once for each code file and each
 * package.json.
 */
export async function moduleGraph(
  paths: readonly string[],
  read: (path: string) => Promise<string | null>,
): Promise<ModuleGraph> {
  const tracked = new Set(paths);
  const code = paths.filter((path) => CODE.test(path) && !path.includes('node_modules/'));
  const packages = await readPackages(paths, read);
  const modules = new Map<string, ModuleNode>();
  for (const path of code.slice(0, MODULES_MAX)) {
    const text = await read(path);
    if (text !== null) modules.set(path, buildModuleNode(path, text, tracked, packages));
  }
  return { modules, leftOut: Math.max(0, code.length - MODULES_MAX) };
}

interface Package {
  readonly directory: string;
  readonly name: string;
  readonly main: string;
  readonly imports: Readonly<Record<string, unknown>>;
  readonly exports: unknown;
}

async function readPackages(
  paths: readonly string[],
  read: (path: string) => Promise<string | null>,
): Promise<Package[]> {
  const found: Package[] = [];
  for (const path of paths) {
    if (!/(?:^|\/)package\.json$/.test(path) || path.includes('node_modules/')) continue;
    const value = readJson(await read(path));
    found.push({
      directory: path.slice(0, Math.max(0, path.length - '/package.json'.length)),
      name: typeof value.name === 'string' ? value.name : '',
      main: typeof value.main === 'string' ? value.main : 'index.js',
      imports: table(value.imports),
      exports: value.exports ?? null,
    });
  }
  return found.toSorted((a, b) => b.directory.length - a.directory.length);
}

function buildModuleNode(
  path: string,
  text: string,
  tracked: ReadonlySet<string>,
  packages: readonly Package[],
): ModuleNode {
  // `computed` is true if the file imports by an expression, such as `import(name)`.
  const { imports, computed } = scanImports(text);
  const found: { path: string; kind: Import['kind'] }[] = [];
  let open = computed ? 'it imports by a computed name' : '';
  for (const { specifier, kind } of imports) {
    const targets = resolve(specifier, path, tracked, packages);
    if (targets === null) {
      // Type imports and path strings load no code, so it does not matter if they cannot be
      // resolved.
      if (open === '' && kind !== 'type' && kind !== 'path' && !path.endsWith('.d.ts')) {
        open = `${specifier} is not in the tree`;
      }
    } else {
      for (const target of targets) if (target !== path) found.push({ path: target, kind });
    }
  }
  return { imports: found, open };
}

/**
 * Returns the files in the tree that a specifier may refer to. Returns [] for a third-party package
 * or a non-module, and null if it cannot be determined.
 */
function resolve(
  specifier: string,
  from: string,
  tracked: ReadonlySet<string>,
  packages: readonly Package[],
): readonly string[] | null {
  const ownPackage = packages.find(
    (one) => one.directory === '' || from.startsWith(`${one.directory}/`),
  );
  if (/^\.{1,2}(?:\/|$)/.test(specifier)) {
    const target = joinInside(parentDirectory(from), specifier);
    if (target === null) return [];
    const file = fileAt(target);
    // If the file is missing and has a non-code extension, it is an asset and not a module. Any
    // other missing file may be generated code, so the result is null.
    return file !== null ? [file] : /\.[a-z]+$/i.test(target) && !CODE.test(target) ? [] : null;
  }

  if (specifier.startsWith('#') && ownPackage !== undefined) {
    return resolveMapped(ownPackage.imports, specifier, ownPackage);
  }
  if (/^[@~]\//.test(specifier)) return null; // a bundler alias

  const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
  const target = packages.find((one) => one.name !== '' && one.name === name);
  if (target === undefined) return [];

  const rest = `.${specifier.slice(name.length)}`;
  if (target.exports !== null) {
    const subpaths = table(target.exports);
    const map = Object.keys(subpaths).some((key) => key.startsWith('.'))
      ? subpaths
      : { '.': target.exports };
    return resolveMapped(map, rest, target);
  }
  const file = fileAt(joinInside(target.directory, rest === '.' ? target.main : rest) ?? '');
  return file === null ? null : [file];

  // Returns the tracked file that an import of `path` loads. It tries the suffixes, then the
  // TypeScript source of a `.js` name, then the `main` of a package in that directory.
  function fileAt(path: string): string | null {
    for (const ending of SUFFIXES) if (tracked.has(path + ending)) return path + ending;
    const source = path.replace(/\.([cm]?)js(x?)$/, '.$1ts$2');
    if (source !== path) {
      for (const one of [source, source.replace(/\.ts$/, '.tsx')]) if (tracked.has(one)) return one;
    }
    const packageAtPath = packages.find((one) => one.directory === path);
    const main = packageAtPath === undefined ? path : joinInside(path, packageAtPath.main);
    return main === null || main === path
      ? null
      : (fileAt(main) ?? fileAt(joinInside(path, 'index.js') ?? ''));
  }

  /**
   * Resolves a key in the `imports` or `exports` map of a package.json. It returns the targets of
   * all conditions, such as `import` and `require`, which errs towards more tests.
   */
  function resolveMapped(
    map: Readonly<Record<string, unknown>>,
    key: string,
    within: Package,
  ): readonly string[] | null {
    let wildcard = '';
    let value = map[key];
    if (value === undefined) {
      for (const [pattern, declaredTarget] of Object.entries(map)) {
        const [before = '', after] = pattern.split('*');
        if (
          after === undefined ||
          !key.startsWith(before) ||
          !key.endsWith(after) ||
          key.length < before.length + after.length
        ) {
          continue;
        }
        wildcard = key.slice(before.length, key.length - after.length);
        value = declaredTarget;
      }
    }
    const files = allStrings(value).flatMap(
      (one) => fileAt(joinInside(within.directory, one.replaceAll('*', wildcard)) ?? '') ?? [],
    );
    return files.length === 0 ? null : [...new Set(files)];
  }
}

function allStrings(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null
    ? Object.values(value).flatMap(allStrings)
    : [];
}

const parentDirectory = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')));

// ---- tests of a change
// --------------------------------------------------------------------------------------------------

export interface Affected {
  /**
   * The test files that import a changed file, directly or not. Null if that cannot be determined.
   */
  readonly tests: readonly string[] | null;
  /** Why it cannot be determined, or which assumption was made. '' if neither applies. */
  readonly why: string;
}

/**
 * Returns which of `tests` (see `testFiles`) are affected by changes to the given paths. O(files +
 * imports).
 */
export function affectedTests(
  graph: ModuleGraph,
  tests: readonly string[],
  changed: readonly string[],
): Affected {
  if (graph.leftOut > 0) {
    return { tests: null, why: `the tree has more than ${MODULES_MAX} modules` };
  }
  const importers = new Map<string, string[]>();
  for (const [path, node] of graph.modules) {
    for (const target of node.imports) {
      const list = importers.get(target.path);
      if (list === undefined) importers.set(target.path, [path]);
      else list.push(path);
    }
  }
  for (const path of changed) {
    if (
      !graph.modules.has(path) &&
      !importers.has(path) &&
      !/\.(?:md|markdown|txt|d\.ts)$/i.test(path)
    ) {
      return { tests: null, why: `${path} is not in the import graph` };
    }
  }
  const withImporters = (from: readonly string[]): Set<string> => {
    const reached = new Set(from);
    for (const path of reached) {
      for (const importer of importers.get(path) ?? []) reached.add(importer);
    }
    return reached;
  };
  // `certain` holds the changed files and their known importers. A module with an unresolved import
  // might import a changed file too, so `reached` adds such modules and their importers. If that
  // adds a test, `why` names the module responsible.
  const certain = withImporters(changed);
  const unresolvedModules = [...graph.modules]
    .filter(([path, node]) => node.open !== '' && !certain.has(path))
    .map(([path]) => path);
  const reached = withImporters([...certain, ...unresolvedModules]);
  const uncertainTest = tests.find((path) => reached.has(path) && !certain.has(path));
  const affected = tests.filter((path) => reached.has(path));
  if (uncertainTest === undefined) return { tests: affected, why: '' };
  const first = unresolvedModules.find((path) => withImporters([path]).has(uncertainTest))!;
  return {
    tests: affected,
    why: `${first}: ${graph.modules.get(first)!.open}, so its tests count as affected`,
  };
}

// ---- commands
// -----------------------------------------------------------------------------------------------------------

type Runner = 'node' | 'tap' | 'borp' | 'mocha' | 'vitest' | 'jest' | 'ava' | 'tape';

interface TestCommand {
  readonly runner: Runner;
  /** Environment variable assignments that precede the program. */
  readonly env: readonly string[];
  /** The program and its options, without the test files. */
  readonly words: readonly string[];
  readonly files: readonly string[];
}

/** Each runner's options that take a value in the next word. */
const OPTIONS_WITH_VALUE: Readonly<Record<Runner, RegExp>> = {
  node: /^(?:-r|--require|--import|--loader|--experimental-loader|--test-reporter|--test-reporter-destination|--test-name-pattern|--test-skip-pattern|--test-concurrency|--test-timeout|-C|--conditions|--env-file|--input-type)$/,
  tap: /^(?:-R|--reporter|-j|--jobs|-t|--timeout|--node-arg|--plugin|--include|--exclude|-x|--before|--after|--coverage-map|--coverage-report)$/,
  borp: /^(?:-c|--concurrency|-t|--timeout|-r|--reporter|-i|--ignore|-p|--pattern|-X|--coverage-exclude|--lines|--branches|--functions|--statements)$/,
  mocha:
    /^(?:-r|--require|--import|-R|--reporter|-O|--reporter-option|-t|--timeout|-s|--slow|-g|--grep|-f|--fgrep|-u|--ui|--config|--extension|--file|--ignore|--exclude|-j|--jobs|--retries|-n|--node-option|--package|--loader)$/,
  vitest:
    /^(?:-c|--config|-r|--root|--dir|--project|--reporter|-t|--testNamePattern|--environment|--pool|--mode|--outputFile|--maxWorkers|--bail|--retry|--exclude|--shard|--testTimeout|--hookTimeout)$/,
  jest: /^(?:-c|--config|-t|--testNamePattern|--env|--rootDir|--roots|--selectProjects|--reporters|-w|--maxWorkers|--shard|--testTimeout|--coverageDirectory|--setupFilesAfterEnv|--outputFile)$/,
  ava: /^(?:-m|--match|-T|--timeout|-c|--concurrency|--config|--node-arguments)$/,
  tape: /^(?:-r|--require|-i|--ignore|--ignore-pattern)$/,
};

/**
 * Parses a shell command that starts one test runner, or returns null. Coverage wrappers (`c8`,
 * `nyc`) and coverage options are dropped, because coverage thresholds apply only when all tests
 * run.
 */
function testCommand(command: string): TestCommand | null {
  if (splitChain(command)?.length !== 1 || /[$\\]/.test(command)) return null;
  const all = splitWords(command) ?? [];

  const env: string[] = [];
  const launchers: string[] = [];
  let at = 0;
  // Skip to the runner, past variable assignments, launchers such as `npx`, and a coverage wrapper
  // with its options.
  for (let wrapped = false; at < all.length; at += 1) {
    const word = all[at]!;
    if (/^[A-Za-z_]\w*=/.test(word)) {
      env.push(
        `${word.slice(0, word.indexOf('=') + 1)}${shellWord(word.slice(word.indexOf('=') + 1))}`,
      );
    } else if (/^(?:c8|nyc)$/.test(word)) {
      wrapped = true;
    } else if (word === 'yarn') {
      launchers.push(word);
    } // keep `yarn`, since with Plug'n'Play the runner is not in a bin directory
    else if (
      !/^(?:cross-env|npx|pnpm|bunx|exec|env|--yes|-y|--no-install|--)$/.test(word) &&
      !(wrapped && !isRunner(word))
    ) {
      break;
    }
  }

  const [first = '', ...rest] = all.slice(at);
  const base = first.slice(first.lastIndexOf('/') + 1);
  if (!isRunner(base)) return null;
  const runner = base as Runner;
  if (runner === 'node' && !rest.includes('--test')) return null;

  const runnerWords: string[] = [first];
  const files: string[] = [];
  for (let i = 0; i < rest.length; i += 1) {
    const word = rest[i]!;
    if (word.startsWith('-')) {
      // borp's `-C` enables coverage, but Node's selects an export condition.
      if (isCoverage(word) && !(runner === 'node' && word === '-C')) continue;
      runnerWords.push(word);
      if (OPTIONS_WITH_VALUE[runner].test(word) && rest[i + 1] !== undefined) {
        runnerWords.push(rest[(i += 1)]!);
      }
    } else if (
      runner === 'vitest' &&
      i === 0 &&
      /^(?:run|watch|dev|bench|related|list)$/.test(word)
    ) {
      if (word !== 'run') return null;
      runnerWords.push(word);
    } else {
      files.push(word);
    }
  }

  if (runner === 'vitest' && runnerWords[1] !== 'run' && !runnerWords.includes('--run')) {
    return null;
  }
  return { runner, env, words: [...launchers, ...runnerWords], files };
}

const isRunner = (word: string): boolean =>
  /^(?:node|tap|borp|mocha|vitest|jest|ava|tape)$/.test(word.slice(word.lastIndexOf('/') + 1));
const isCoverage = (word: string): boolean =>
  /^(?:-C|--coverage|--check-coverage|--experimental-test-coverage|--test-coverage-[\w-]+(?:=.*)?|--coverage[.=].*|--(?:lines|branches|functions|statements)=.*)$/.test(
    word,
  );

const NODE_DEFAULT = /(?:^|\/)(?:test\/.*|(?:.*[.\-_])?test|test-[^/]*)\.[cm]?[jt]s$/;
const TEST_OR_SPEC_FILE = /\.(?:test|spec)\.[cm]?[jt]sx?$/;
/** The files that each runner runs if the command names none. tape has no default. */
const DEFAULT_TEST_FILES: Readonly<Record<Runner, RegExp>> = {
  node: NODE_DEFAULT,
  tap: /(?:^|\/)(?:(?:tests?|__tests__)\/.*|(?:.*\.)?(?:tests?|spec))\.(?:[cm]?[jt]s|[jt]sx)$/,
  borp: /(?:^|\/)[^/]*\.test\.[cm]?[jt]s$/,
  mocha: /^test\/[^/]*\.[cm]?js$/,
  vitest: TEST_OR_SPEC_FILE,
  jest: /(?:^|\/)__tests__\/.*\.[cm]?[jt]sx?$|(?:^|\/)(?:[^/]*\.)?(?:test|spec)\.[cm]?[jt]sx?$/,
  ava: /(?:^|\/)(?:test|(?:test|tests|__tests__)\/(?!.*(?:helpers|fixtures)\/)[^_].*|(?:test-|src\/test-)[^/]*|[^/]*\.test)\.[cm]?js$/,
  tape: /(?!)/,
};
/** Directories whose files support tests but are never tests themselves. */
const SUPPORT_DIRECTORY = /(?:^|\/)(?:node_modules|fixtures?|__fixtures__|helpers?|__mocks__)\//;

/**
 * Returns the test files among `paths` that the check runs, or null if its command cannot be
 * parsed.
 */
export function testFiles(
  check: Pick<work.CheckSpec, 'command' | 'directory'>,
  paths: readonly string[],
): readonly string[] | null {
  const command = testCommand(check.command);
  if (command === null) return null;
  const directoryPrefix = check.directory === '' ? '' : `${check.directory}/`;
  const named = command.files
    .map((file) => file.replace(/^\.\//, ''))
    .filter((file) => !file.startsWith('!'));
  const isSelected =
    named.length === 0
      ? (path: string): boolean =>
          DEFAULT_TEST_FILES[command.runner].test(path) && !SUPPORT_DIRECTORY.test(path)
      : (path: string): boolean =>
          named.some((glob) => argumentSelects(glob, path, command.runner));
  return paths.filter(
    (path) =>
      path.startsWith(directoryPrefix) &&
      CODE.test(path) &&
      !path.endsWith('.d.ts') &&
      isSelected(path.slice(directoryPrefix.length)),
  );
}

/**
 * Whether a command line argument selects `path`. It may be a glob, a directory, a file or, for
 * vitest and jest, a substring.
 */
function argumentSelects(glob: string, path: string, runner: Runner): boolean {
  if (glob === path) return true;
  if (!/[*?[{]/.test(glob)) {
    return (
      path.startsWith(`${glob.replace(/\/$/, '')}/`) ||
      (/^(?:vitest|jest)$/.test(runner) && path.includes(glob))
    );
  }
  const source = glob
    .replaceAll(/[.+^$()|\\]/g, '\\$&')
    .replaceAll('{', '(?:')
    .replaceAll('}', ')')
    .replaceAll(',', '|')
    .replaceAll(
      /\*\*\/|\*\*|\*|\?(?!:)/g,
      (one) => ({ '**/': '(?:[^/]+/)*', '**': '.*', '*': '[^/]*' })[one] ?? '[^/]',
    );
  try {
    return new RegExp(`^${source}$`).test(path);
  } catch {
    return false;
  }
}

export interface Narrowing {
  /** Stop at the first failure, if the runner has an option for that. */
  readonly untilFailure?: boolean;
  /** Extra arguments for the runner, such as a reporter. */
  readonly options?: readonly string[];
}

/**
 * Returns the check's command restricted to `files`, or with its original test files if `files` is
 * null. Returns null if `files` is empty or the command cannot be parsed. The result must be run in
 * the check's directory.
 */
export function narrow(
  check: Pick<work.CheckSpec, 'command' | 'directory'>,
  files: readonly string[] | null,
  narrowing: Narrowing = {},
): string | null {
  const command = testCommand(check.command);
  if (command === null || files?.length === 0) return null;
  const prefixLength = check.directory === '' ? 0 : check.directory.length + 1;
  const chosen = files === null ? command.files : files.map((file) => file.slice(prefixLength));
  const { runner } = command;
  const extra = [...(narrowing.options ?? [])];
  if (narrowing.untilFailure === true) {
    extra.push(
      ...((
        {
          mocha: ['--bail'],
          vitest: ['--bail=1'],
          jest: ['--bail'],
          tap: ['--bail'],
          ava: ['--fail-fast'],
        } as Partial<Record<Runner, string[]>>
      )[runner] ?? []),
    );
  }
  if (files !== null && runner === 'jest') extra.push('--runTestsByPath');
  const env =
    runner === 'tap'
      ? ['TAP_ALLOW_INCOMPLETE_COVERAGE=1', 'TAP_ALLOW_EMPTY_COVERAGE=1', ...command.env]
      : command.env;
  // If the original file arguments are kept and the command had no quotes, leave them unquoted so
  // that the shell expands globs.
  const fileArguments = chosen.map((file) =>
    files === null && !/['"]/.test(check.command) ? file : shellWord(file),
  );
  return [...env, ...[...command.words, ...extra].map(shellWord), ...fileArguments].join(' ');
}

/** Returns the name of the check's test runner, or null if its command cannot be parsed. */
export function runnerOf(check: Pick<work.CheckSpec, 'command'>): Runner | null {
  return testCommand(check.command)?.runner ?? null;
}
