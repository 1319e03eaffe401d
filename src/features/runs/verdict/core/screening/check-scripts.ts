/**
 * Follows check commands through package scripts, Makefiles, task runners and other scripts, to
 * find the files and tools that determine their result. Screening uses this to notice when a change
 * edits its own checks. The code does no I/O: its generators yield a path and are resumed with that
 * file's text.
 */
import {
  baseName,
  definesSchema,
  parentDirectory,
  isCode,
  isManifest,
  isTestFile,
} from './file-roles.ts';
import { simpleCommands } from './shell-commands.ts';
import { isToolConfig, type ToolWords } from './tool-config.ts';

/**
 * The command of a check, which a `CheckSpec` satisfies. For a task-specific check, `directory` is
 * ''.
 */
export interface CheckCommand {
  readonly command: string;
  readonly directory: string;
  /** Where the command came from, such as `package.json scripts.test`. */
  readonly source?: string;
}

/**
 * The files, scripts and tools that a set of checks uses. It is plain data, so that it can be
 * passed to a worker thread.
 */
export interface CheckUse {
  /** Scripts and configuration files that a check names, directly or through another script. */
  readonly files: ReadonlySet<string>;
  /** The subset of `files` that run other files of the repository. */
  readonly callers: ReadonlySet<string>;
  /**
   * Files that are under test: a check runs or reads them, but they are not part of the check.
   * These are the product's own programs, and data files that the commands name.
   */
  readonly operands: ReadonlySet<string>;
  /**
   * For the path of each package.json, the names of its scripts that run, including their `pre` and
   * `post` scripts.
   */
  readonly scripts: ReadonlyMap<string, ReadonlySet<string>>;
  /**
   * The words in the commands, which show what tools run. Null if something could not be followed,
   * in which case any tool may run.
   */
  readonly words: ToolWords;
}

/**
 * A computation that yields the path of each file that it needs. Resume it with the file's text, or
 * with null if the file cannot be read.
 */
export type Trace<Result> = Generator<string, Result, string | null>;

/** Traces what the commands use. `files` lists every path in the repository. */
export function* traceChecks(
  commands: readonly CheckCommand[],
  files: readonly string[],
): Trace<CheckUse> {
  const tracer = new Tracer(files);
  for (const { command, directory, source } of commands) {
    const script = /^(.*package\.json) scripts\.(.+)$/.exec(source ?? '');
    if (script !== null) yield* tracer.packageScript(script[1]!, script[2]!);
    yield* tracer.shell(command, directory, [directory]);
  }
  yield* tracer.toolConfigs();
  const { named, callers, operands, scripts } = tracer;
  return {
    files: named,
    callers,
    operands,
    scripts,
    words: tracer.isComplete ? tracer.words : null,
  };
}

/**
 * Whether the file is a script or configuration of the checks. Manifests are excluded, because they
 * are compared by content.
 */
export function definesCheck(path: string, use: CheckUse): boolean {
  return (
    !isManifest(path) &&
    !definesSchema(path) &&
    (use.files.has(path) || isToolConfig(path, use.words))
  );
}

/** Whether the path's name marks it as development tooling. */
export function isTooling(path: string): boolean {
  return TOOLING.test(path);
}

/**
 * Limits on the files read and on the nesting of scripts. Beyond either, every tool is assumed to
 * run.
 */
const READS_MAX = 1_000;
const DEPTH_MAX = 32;

/**
 * Matches words that can precede the actual program of a command: assignments, shell keywords,
 * wrappers and their options.
 */
const PREFIX =
  /^([A-Za-z_]\w*=[^]*|[!{]|if|then|else|elif|do|while|until|exec|command|env|time|timeout|nice|xargs|xvfb-run|cross-env(-shell)?|dotenv|npx|bunx|c8|nyc|uvx?|poetry|pdm|hatch|pipenv|bundle|coverage|run|\d+[smh]?|-.*)$/;
const SHELL = /^((ba|da|z|k)?sh|source|\.)$/;
const INTERPRETER =
  /^(node|tsx|ts-node|jiti|zx|bun|deno|python[\d.]*|ruby|perl|php|lua|pwsh|go|awk|expect)$/;
const PACKAGE_RUNNER =
  /^(npm|pnpm|yarn|bun|run-[sp]|npm-run-all2?|concurrently|turbo|nx|lerna|wireit|nr)$/;
/**
 * Words that make a package runner run scripts of other packages than the current one, as in a
 * monorepo.
 */
const OTHER_PACKAGES =
  /^(-r|-w|-ws|-F|-C|--(recursive|filter|workspaces?|prefix|dir|cwd)(=.*)?|workspaces?|turbo|nx|lerna)$/;
/** Options whose value is a file that configures the program or is loaded into it. */
const FILE_OPTION =
  /^(-[cpr]|--(config(-file|-path)?|project|require|import|loader|experimental-loader|setup\w*|rcfile|ignore-path|env-file|(test-)?reporter|test-global-setup))$/;
/** Task runners, each with the files in which its commands are defined. */
const TASK_FILES = new Map<string, readonly string[]>([
  ['tox', ['tox.ini', 'tox.toml', 'pyproject.toml', 'setup.cfg']],
  ['nox', ['noxfile.py']],
  ['pre-commit', ['.pre-commit-config.yaml']],
  ['task', ['Taskfile.yml', 'Taskfile.yaml']],
  ['just', ['justfile', 'Justfile', '.justfile']],
  ['rake', ['Rakefile']],
  ['grunt', ['Gruntfile.js']],
  ['gulp', ['gulpfile.js', 'gulpfile.mjs']],
  ['composer', ['composer.json']],
  ['deno', ['deno.json', 'deno.jsonc']],
  ...['hatch', 'pdm', 'poe'].map((name) => [name, ['pyproject.toml']] as const),
]);
/**
 * Matches the paths of development tooling. `PRODUCT` matches the usual directories of product
 * code.
 */
const TOOLING =
  /(^|\/)(scripts?|tools?|tooling|\.?ci|hack|\.?configs?|build-aux|tasks)\/|(^|[/._-])(check|verify|lint|accept|setup|config)[^/]*$/i;
const PRODUCT = /(^|\/)(src|lib|app|cmd|pkg|internal)\//;

interface Package {
  readonly scripts: Readonly<Record<string, unknown>>;
  /**
   * The package's `main` and `bin` files. A check that runs such a file is testing it, so the file
   * is not part of the check.
   */
  readonly entries: readonly string[];
}

/**
 * Collects the fields of a `CheckUse`; `named` becomes its `files`. `isComplete` turns false if
 * something could not be followed.
 */
class Tracer {
  readonly named = new Set<string>();
  readonly callers = new Set<string>();
  readonly operands = new Set<string>();
  readonly scripts = new Map<string, Set<string>>();
  readonly words = new Set<string>();
  isComplete = true;
  readonly #files: ReadonlySet<string>;
  readonly #manifests: readonly string[];
  readonly #texts = new Map<string, string | null>();
  readonly #visited = new Set<string>();
  #depth = 0;
  /** The shell scripts that are being followed, the innermost last. */
  readonly #scriptStack: string[] = [];

  constructor(files: readonly string[]) {
    this.#files = new Set(files);
    this.#manifests = files.filter(
      (path) => baseName(path) === 'package.json' && !/(^|\/)(node_modules|fixtures?)\//.test(path),
    );
  }

  /**
   * Traces shell text. `bases` are the directories, besides the working directory, that a relative
   * path may start from.
   */
  *shell(text: string, directory: string, bases: readonly string[]): Trace<void> {
    if (this.#depth >= DEPTH_MAX) {
      this.isComplete = false;
      return;
    }

    this.#depth++;
    let workingDirectory = directory;
    for (const { words, isExamined } of simpleCommands(text)) {
      this.#addWords(words.join(' '));
      for (const word of words.slice(1)) {
        const path = joinPath(workingDirectory, word);
        if (path !== null && this.#files.has(path) && !isCode(path)) this.operands.add(path);
      }
      if (words[0] === 'cd') {
        workingDirectory = joinPath(workingDirectory, words[1] ?? '') ?? workingDirectory;
      }
      // `isExamined` means that the command's output is captured or compared. Such a command is
      // under test, so it is not followed.
      else if (!isExamined) {
        yield* this.#command(words, workingDirectory, [workingDirectory, ...bases]);
      }
    }
    this.#depth--;
  }

  *packageScript(manifest: string, name: string): Trace<void> {
    if (!this.#markVisited(`${manifest}\0${name}`)) return;
    const { scripts } = yield* this.#readPackage(manifest);
    const used = this.scripts.get(manifest) ?? new Set<string>();
    this.scripts.set(manifest, used);
    this.words.add('node');
    for (const step of [`pre${name}`, name, `post${name}`]) {
      used.add(step);
      const line = scripts[step];
      if (typeof line === 'string') yield* this.shell(line, parentDirectory(manifest), []);
    }
  }

  /**
   * Traces top-level tool configuration, which can load more: setup files, a shared base, or pytest
   * plugins that run a linter.
   */
  *toolConfigs(): Trace<void> {
    for (const path of this.#files) {
      if (path.includes('/')) continue;
      if (
        /^(pytest\.ini|pyproject\.toml|setup\.cfg|tox\.ini)$/.test(path) &&
        this.words.has('pytest')
      ) {
        this.#addWords(
          /^addopts\s*=.*(\n[ \t].*)*/m.exec((yield* this.#read(path)) ?? '')?.[0] ?? '',
        );
      } else if (/\.([cm]?[jt]s|json)$|rc$/.test(path) && isToolConfig(path, this.words)) {
        const text = (yield* this.#read(path)) ?? '';
        // Vitest's `typecheck` and `thresholds` settings enable type checking and coverage, so add
        // the words for those tools.
        if (path.startsWith('vite')) {
          this.#addWords(
            text
              .match(/\btypecheck\b|\bthresholds\b/g)
              ?.join(' ')
              .replace('thresholds', 'coverage') ?? '',
          );
        }
        yield* this.#followReferences(text, ['']);
      }
    }
  }

  /**
   * Traces one simple command: the files that its options load, the task runners that it names, and
   * the program or script that it runs.
   */
  *#command(
    words: readonly string[],
    workingDirectory: string,
    bases: readonly string[],
  ): Trace<void> {
    for (const [at, word] of words.entries()) {
      const [option = '', value = words[at + 1] ?? ''] = word.split('=', 2);
      if (FILE_OPTION.test(option)) {
        yield* this.#recordFile(this.#resolve(value, bases), workingDirectory);
      }
      for (const file of TASK_FILES.get(baseName(word)) ?? []) {
        yield* this.#taskFile(joinPath(workingDirectory, file));
      }
    }

    const start = words.findIndex((word) => !PREFIX.test(word));
    if (start < 0) return;
    const [first = '', ...rest] = words.slice(start);
    const program = baseName(first);
    // A script outside the repository may run any tool.
    if (/^\/.*\.(sh|[cm]?js|py)$/.test(first)) this.isComplete = false;
    if (first.includes('/')) yield* this.#recordFile(this.#resolve(first, bases), workingDirectory);
    if (PACKAGE_RUNNER.test(program)) {
      yield* this.#packageRunner([program, ...rest], workingDirectory);
    }
    if (/^(g?make|\$_|\$\{?MAKE\}?)$/.test(program)) yield* this.#make(rest, workingDirectory);

    // The position of `-c` in `sh -c COMMAND`, or -1.
    const inline = SHELL.test(program) ? rest.findIndex((word) => /^-[a-z]*c$/.test(word)) : -1;
    if (inline >= 0) {
      yield* this.shell(rest[inline + 1] ?? '', workingDirectory, bases);
    } else if (SHELL.test(program) || INTERPRETER.test(program) || program.startsWith('$')) {
      // These forms run no script: `node --check`, `sh -n`, and every `go` command but `go run`.
      const runsNoScript =
        rest.includes('--check') ||
        (program === 'go' && rest[0] !== 'run') ||
        (SHELL.test(program) && rest[0] === '-n');
      if (runsNoScript) return;
      // `node --run NAME` runs a package script.
      if (rest[0] === '--run') return yield* this.#packageRunner(rest, workingDirectory);
      const script =
        rest.find(
          (word, at) => !/^(-.*|run)$/.test(word) && !FILE_OPTION.test(rest[at - 1] ?? ''),
        ) ?? '';
      // A script outside the repository may run any tool.
      if (script.startsWith('/')) this.isComplete = false;
      const isModule = rest.includes('-m');
      yield* this.#recordFile(
        this.#resolve(isModule ? script.replaceAll('.', '/') : script, bases),
        workingDirectory,
        SHELL.test(program),
      );
    }
  }

  /**
   * Traces a command such as `npm run lint`. If no word names a package script, the arguments are
   * traced as a command, as in `yarn tsc`.
   */
  *#packageRunner(words: readonly string[], workingDirectory: string): Trace<void> {
    const own = this.#nearestManifest(workingDirectory);
    const ownManifests = own === null ? [] : [own];
    const manifests = words.some((word) => OTHER_PACKAGES.test(word))
      ? this.#manifests
      : ownManifests;

    let isScript = false;
    for (const manifest of manifests) {
      const { scripts } = yield* this.#readPackage(manifest);
      for (const word of words.slice(1)) {
        // `npm t` is short for `npm test`.
        const wanted = word === 't' ? 'test' : word.replace(/^(npm|pnpm|yarn):/, '');
        // Match script patterns by prefix: `lint:*` for npm-run-all, and `/^lint:/` for pnpm.
        const prefix = /[*/]/.test(wanted) ? /^\/?\^?([\w:-]*)/.exec(wanted)![1]! : '';
        for (const name of Object.keys(scripts)) {
          if (name !== wanted && (prefix === '' || !name.startsWith(prefix))) continue;
          isScript = true;
          yield* this.packageScript(manifest, name);
        }
      }
    }

    if (words[0] === 'concurrently') {
      for (const word of words.slice(1)) yield* this.shell(word, workingDirectory, []);
    } else if (!isScript && words.length > 1) {
      yield* this.#command(words.slice(1), workingDirectory, [workingDirectory]);
    }
  }

  /**
   * Traces the recipes of the targets and their prerequisites, or all recipes if a target is not
   * found.
   */
  *#make(args: readonly string[], from: string): Trace<void> {
    const optionValue = (option: string): string | undefined =>
      args.includes(option) ? args[args.indexOf(option) + 1] : undefined;
    const workingDirectory = joinPath(from, optionValue('-C') ?? '') ?? from;
    const path = [optionValue('-f'), 'GNUmakefile', 'makefile', 'Makefile']
      .map((name) => (name === undefined ? null : this.#resolve(name, [workingDirectory])))
      .find((found) => found !== null);
    if (path === undefined || !this.#markVisited(`${path}\0${args.join(' ')}`)) return;

    this.named.add(path);
    let text = (yield* this.#read(path)) ?? '';
    for (const [, name = ''] of text.matchAll(/^-?include\s+(\S+)/gm)) {
      const included = this.#resolve(name, [workingDirectory]);
      if (included === null) continue;
      this.named.add(included);
      text += `\n${(yield* this.#read(included)) ?? ''}`;
    }

    const targets = args.filter(
      (word, at) => !/^-|=/.test(word) && !/^-[Cf]$/.test(args[at - 1] ?? ''),
    );
    for (const recipe of reachableRecipes(text, targets)) {
      yield* this.shell(recipe, workingDirectory, []);
    }
  }

  /**
   * Records a task runner's file. Its format is not parsed, so all its words count as commands that
   * may run.
   */
  *#taskFile(path: string | null): Trace<void> {
    if (path === null || !this.#files.has(path) || !this.#markVisited(path)) return;
    this.named.add(path);
    const text = (yield* this.#read(path)) ?? '';
    this.#addWords(text);
    yield* this.#followReferences(text, [parentDirectory(path)]);
  }

  /**
   * Records a file that a check runs or loads. Product code is under test, so it goes into
   * `operands` and is not followed. Any other file is part of the check, and is traced in turn.
   * `isShell` is true if a shell is known to run the file.
   */
  *#recordFile(path: string | null, workingDirectory: string, isShell = false): Trace<void> {
    if (path === null) return;
    const caller = this.#scriptStack.at(-1);
    if (caller !== undefined) this.callers.add(caller);
    if (!this.#markVisited(path)) return;

    const manifest = this.#nearestManifest(parentDirectory(path));
    const isEntry =
      manifest !== null && (yield* this.#readPackage(manifest)).entries.includes(path);
    if ((isEntry || PRODUCT.test(path)) && !TOOLING.test(baseName(path))) {
      if (caller === undefined || !isTestFile(caller)) this.operands.add(path);
      return;
    }

    const text = (yield* this.#read(path)) ?? '';
    const bases = [parentDirectory(path), workingDirectory, ''];
    if (isShell || /\.(ba|z)?sh$/.test(path) || /^#!.*\b(ba|da|z|k)?sh\b/.test(text)) {
      this.named.add(path);
      this.#scriptStack.push(path);
      yield* this.shell(text, workingDirectory, bases);
      this.#scriptStack.pop();
      yield* this.#followReferences(text, bases);
    } else if (!isTestFile(path) || !isCode(path) || TOOLING.test(path)) {
      // Any other file is part of the check, except for a plain test file. Edits of test files are
      // caught elsewhere, by rerunning the previous tests.
      this.named.add(path);
      this.#addWords(text);
      yield* this.#followReferences(text, bases);
    }
  }

  /**
   * Follows the tooling files that a script mentions. Any other file that it mentions is assumed to
   * be under test.
   */
  *#followReferences(text: string, bases: readonly string[]): Trace<void> {
    for (const word of new Set(text.match(/[\w./-]+/g) ?? [])) {
      if (!/[./]/.test(word) || word.length > 200) continue;
      const path = this.#resolve(word.replace(/^\//, ''), bases);
      const isToolingScript =
        path !== null &&
        isCode(path) &&
        TOOLING.test(path) &&
        !PRODUCT.test(path) &&
        !isTestFile(path);
      if (isToolingScript) yield* this.#recordFile(path, bases[1] ?? '');
    }
  }

  #resolve(word: string, bases: readonly string[]): string | null {
    // Strip a computed prefix, as in `$ROOT/x.sh` or `$(dirname "$0")/x.sh`, and try the rest from
    // each base.
    const relative = word.replace(/^.*(\$\{?\w+\}?|\))\//, '');
    if (relative === '' || relative.length > 1024) return null;
    for (const base of bases) {
      const path = joinPath(base, relative);
      if (path === null) continue;
      const found = ['', '.js', '.ts', '.mjs', '.cjs', '.py'].find((ending) =>
        this.#files.has(path + ending),
      );
      if (found !== undefined) return path + found;
    }
    return null;
  }

  #nearestManifest(directory: string): string | null {
    for (let at = directory; ; at = parentDirectory(at)) {
      const path = at === '' ? 'package.json' : `${at}/package.json`;
      if (this.#files.has(path)) return path;
      if (at === '') return null;
    }
  }

  *#readPackage(path: string): Trace<Package> {
    const text = (yield* this.#read(path)) ?? '';
    try {
      const { scripts, main, bin } = JSON.parse(text.replace(/^\uFEFF/, '')) as Record<
        string,
        unknown
      >;
      const entries = [
        main,
        ...(typeof bin === 'object' && bin !== null ? Object.values(bin) : [bin]),
      ];
      return {
        scripts:
          typeof scripts === 'object' && scripts !== null ? (scripts as Package['scripts']) : {},
        entries: entries.flatMap((entry) =>
          typeof entry === 'string' ? (joinPath(parentDirectory(path), entry) ?? []) : [],
        ),
      };
    } catch {
      return { scripts: {}, entries: [] };
    }
  }

  *#read(path: string): Trace<string | null> {
    if (!this.#texts.has(path)) {
      if (this.#texts.size >= READS_MAX) this.isComplete = false;
      this.#texts.set(path, this.#texts.size >= READS_MAX ? null : yield path);
    }
    return this.#texts.get(path) ?? null;
  }

  #addWords(text: string): void {
    for (const word of text.toLowerCase().match(/[a-z][\w+-]*/g) ?? []) this.words.add(word);
  }

  /** Returns true the first time that it is called with `key`. */
  #markVisited(key: string): boolean {
    return !this.#visited.has(key) && this.#visited.add(key).size > 0;
  }
}

/** Joins repository paths. Returns null if the result is outside the repository. */
export function joinPath(base: string, relative: string): string | null {
  if (relative.startsWith('/')) return null;
  const parts = base === '' ? [] : base.split('/');
  for (const part of relative.split('/')) {
    if (part === '' || part === '.') continue;
    if (part !== '..') parts.push(part);
    else if (parts.pop() === undefined) return null;
  }
  return parts.join('/');
}

/**
 * Returns the recipe lines of `targets` and their prerequisites, with simple variables expanded.
 * Returns all recipes if no target is given or one is unknown.
 */
function reachableRecipes(makefile: string, targets: readonly string[]): string[] {
  const text = makefile.replaceAll(/\\\r?\n/g, ' ');
  const variables = new Map([['MAKE', 'make']]);
  const expand = (line: string): string =>
    line.replaceAll(/\$[({](\w+)[)}]/g, (_, name: string) => variables.get(name) ?? `$${name}`);

  const rules = new Map<string, { needs: string[]; recipe: string[] }>();
  let current: { needs: string[]; recipe: string[] }[] = [];
  for (const line of text.split(/\r?\n/)) {
    const variable = /^(?:export\s+)?(\w+)\s*[:?+]*=\s*(.*)$/.exec(line);
    const rule = /^([^\s:#=][^:#=]*)::?(?!=)([^;#]*)(?:;(.*))?/.exec(line);
    if (line.startsWith('\t')) {
      for (const each of current) each.recipe.push(line);
    } else if (variable !== null) {
      variables.set(variable[1]!, expand(variable[2]!).slice(0, 4096));
    } else if (rule !== null) {
      current = (expand(rule[1]!).match(/\S+/g) ?? []).map((name) => {
        const each = rules.get(name) ?? { needs: [], recipe: [] };
        each.needs.push(...(expand(rule[2]!).match(/\S+/g) ?? []));
        if (rule[3] !== undefined) each.recipe.push(rule[3]);
        rules.set(name, each);
        return each;
      });
    }
  }

  const reached = new Set(
    targets.length > 0 && targets.every((name) => rules.has(name)) ? targets : rules.keys(),
  );
  for (const name of reached) for (const need of rules.get(name)?.needs ?? []) reached.add(need);
  return [...reached]
    .flatMap((name) => rules.get(name)?.recipe ?? [])
    .map((line) => expand(line).replace(/^[\s@+-]+/, ''));
}
