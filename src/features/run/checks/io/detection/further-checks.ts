/**
 * Detects checks beyond the usual script names and test runners: other package scripts and the commands in CI workflows. Only
 * recognised checks are added. A command that looks like a check but is not added is reported with the reason.
 *
 * A `Step` is one command of a CI workflow. Its `obstacle` says why it cannot run outside CI, or is '' if no reason is known. A
 * check's `kind` is `tests`, `build`, or `findings` for linters and type checkers.
 */
import { posix } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { truncateAfter } from '../../../../../core/kernel/truncate.ts';
import { splitChain } from '../../../../../shared/agents/split-words.ts';
import { asBuild, buildCommand, precedesTests } from './ci-builds.ts';
import type { Package } from './packages.ts';
import { managerScript, taskCommands } from './project-tasks.ts';
import { checkLabel, pathInDirectory } from './projects.ts';
import { QUERIES_REGISTRY, expandScript, classifyCommand, programArgs, NON_CHECK_SCRIPT, writesFiles } from './script.ts';
import type { Tree } from './tree.ts';
import { markOrder, type Step } from './workflows.ts';

/** The state and callbacks of a detection in progress (see detect.ts). */
export interface DetectionContext {
  readonly tree: Tree;
  readonly steps: readonly Step[];
  /** The Python projects whose tests the checks already run, in the project's directory or in those of its members. */
  readonly pytestRoots: readonly string[];
  readonly packages: readonly Package[];
  /** The checks found so far. `add` and `addScript` extend the list. */
  readonly checks: work.CheckSpec[];
  readonly notes: string[];
  readonly notRun: SkippedChecks;
  add(check: Omit<work.CheckSpec, 'timeout'>, position?: number): void;
  addScript(pkg: Package, script: string): void;
  /** Returns a display name such as `npm run lint`, prefixed with the package's directory. */
  nameOf(pkg: Package, script: string): string;
  /** Whether existing checks already run all of this script. */
  runs(pkg: Package, script: string): boolean;
  isInstalled(program: string, directory: string): Promise<boolean>;
}

const NAMED_MAX = 8; // commands listed per reason
const SHOWN_MAX = 100;
const ALREADY_TESTED = 'another check runs the tests';

/** Collects the commands that look like checks but are not run, with the reasons. */
export class SkippedChecks {
  readonly #reasons = new Map<string, string>();

  /** The commands among them that run tests. */
  readonly tests: { readonly name: string; readonly reason: string }[] = [];

  add(name: string, reason: string, runsTests = false): void {
    if (this.#reasons.has(name)) return;
    this.#reasons.set(name, reason);
    if (runsTests) this.tests.push({ name, reason });
  }

  remove(name: string): void {
    this.#reasons.delete(name);
    const at = this.tests.findIndex((test) => test.name === name);
    if (at >= 0) this.tests.splice(at, 1);
  }

  /** Returns one note per reason, followed by a hint on how to enable the commands. */
  notes(): string[] {
    const notes = [...new Set(this.#reasons.values())].map((reason) => {
      const names = [...this.#reasons].flatMap(([name, ownReason]) => (ownReason === reason ? [name] : []));
      const shown = names.slice(0, NAMED_MAX).map((name) => truncateAfter(name, SHOWN_MAX));
      return `not run (${reason}): ${shown.join('; ')}${names.length > NAMED_MAX ? `; and ${names.length - NAMED_MAX} more` : ''}`;
    });
    return notes.length === 0
      ? []
      : [...notes, 'to run one of these, list it together with the detected checks under checks: in skein.yaml'];
  }
}

export async function addFurtherChecks(context: DetectionContext): Promise<void> {
  const { steps } = context;
  // Add package scripts before workflow commands. If a workflow calls a script, the check is then named after the script and not
  // after the workflow's command line.
  for (const pkg of context.packages) {
    const inCi = new Set(
      steps.flatMap((step) => (step.directory === pkg.directory && step.obstacle === '' ? invokedScript(step.command, pkg) : [])),
    );
    // Consider scripts that call others last, so that each called script becomes a check under its own name.
    const commandCount = (script: string): number => expandScript(script, pkg.scripts, pkg.directory).parts.length;
    const candidates = Object.keys(pkg.scripts).filter((script) => inCi.has(script) || purposeFromName(script) !== null);
    for (const script of candidates.toSorted((a, b) => commandCount(a) - commandCount(b))) {
      considerScript(context, pkg, script, inCi.has(script));
    }
  }

  const seen = new Set<string>();
  const builds: Step[] = [];
  // Next, the workflow commands that call no package script. Only the first occurrence of a command counts, so steps without an
  // obstacle come first.
  for (const step of steps.toSorted((a, b) => Number(a.obstacle !== '') - Number(b.obstacle !== ''))) {
    const pkg = context.packages.find(({ directory }) => directory === step.directory);
    const script = invokedScript(step.command, pkg);
    if (pkg !== undefined && script !== '') {
      builds.push(...(await scriptBuilds(context, step, pkg, script)));
      continue;
    }

    const commandWithoutLauncher = withoutLauncher(step.command);
    for (const command of (
      (await managerScript(step.command, step.directory, context.tree)) ??
      (await taskCommands(commandWithoutLauncher, step.directory, context.tree)) ?? [commandWithoutLauncher]
    ).map(withoutLauncher)) {
      const key = `${step.directory}\0${command}`;
      if (seen.has(key)) continue;
      seen.add(key);
      const wrapped = await wrappedScript(programArgs(command), step.directory, context.tree);
      if (wrapped?.purpose === 'build') builds.push({ ...step, command });
      else await considerCommand(context, { ...step, command }, wrapped);
      builds.push(...(await asBuild({ ...step, command }, context.tree)));
    }
  }

  for (const step of builds) await considerBuild(context, step);
}

// ---- package scripts --------------------------------------------------------------------------------------------------

type Purpose = 'types' | 'lint' | 'tests' | 'build';

const NOT_A_CHECK =
  /(?:^|[:_./-])(?:fix|write|update|watch|dev|debug|ui|open|serve|gen|generate|clean|setup|install|staged|report|bench|deploy|publish|release|upload)(?:$|[:_./-])/i;
const NEEDS_SERVICE = /e2e|integration|browser|playwright|cypress|smoke|live|docker|acceptance/i;
export const NEEDS_NETWORK: RegExp =
  /\b(?:curl|wget|ssh|scp|rsync|docker|podman|kubectl|helm|terraform|sudo|apt(?:-get)?|brew|gh|aws|gcloud|twine|codecov|coveralls|semantic-release|deploy|publish|dlx|uvx|pipx|rustup)\b|\b(?:npm|pnpm|yarn|bun|pip3?|go|cargo|gem|bundle|poetry|uv) (?:install|ci|i|add|get|sync)\b|\b(?:run|pnpm|yarn) (?:release|upload|push)\b|\bgit (?:push|fetch|pull|clone)\b|\S@latest\b/;

/** Infers a script's purpose from the words in its name: `test:types` checks types, and `test:lint` lints. */
export function purposeFromName(name: string): Purpose | null {
  const has = (words: string): boolean => new RegExp(`(?:^|[:_./-])(?:${words})(?:$|[:_./-])`, 'i').test(name);
  if (NOT_A_CHECK.test(name) || NON_CHECK_SCRIPT.test(name)) return null;
  if (has('build')) return 'build';
  if (
    has('typecheck|type-check|tsd|mypy') ||
    (has('types?|typings?|typescript|tsc|dts') && has('tests?|check|lint|ci|verify|validate'))
  ) {
    return 'types';
  }
  if (has('lint|eslint|vet|knip') || (has('format|fmt|prettier|style') && has('tests?|check|ci|verify'))) return 'lint';
  return has('tests?|specs?|unit|e2e') ? 'tests' : has('check|verify|validate') ? 'lint' : null;
}

const SCRIPT_CALL =
  /^(?!\w+ (?:ci|install|publish|pack)$)(?:(?:npm|pnpm|yarn|bun) (?:run(?:-script)? )?|node --run )(?:-s |--silent |--if-present )?([\w:./-]+)(?: --if-present)?$/;

/** Returns the name of the package script that the command runs without arguments, or ''. */
function invokedScript(command: string, pkg: Package | undefined): string {
  const name = SCRIPT_CALL.exec(command)?.[1] ?? '';
  return Object.hasOwn(pkg?.scripts ?? {}, name) ? name : '';
}

/** Adds a package script as a check, records why it is not run, or ignores it if it does not look like a check. */
function considerScript(context: DetectionContext, pkg: Package, script: string, isInCi: boolean): void {
  if (context.runs(pkg, script)) return;
  const commands = expandScript(script, pkg.scripts, pkg.directory).parts.map(({ command }) => command);
  const areLinters = commands.length > 0 && commands.every(isLinter);
  const purpose = purposeFromName(script) ?? (areLinters ? 'lint' : null);
  if (purpose === null || (purpose === 'build' && !(isInCi && areLinters))) return;

  // In a workspace, the root's scripts are assumed to cover the members. A member's script is considered only if it checks types
  // and the root has no script of the same name.
  const root = context.packages.find(({ directory }) => directory === '');
  if (pkg.member && (purpose !== 'types' || root?.scripts[script] !== undefined)) return;

  // Whether a check of this kind already comes from a script with a standard name: `test`, `check` or `lint`.
  const hasStandardCheck = (kind: string): boolean =>
    context.checks.some(
      (check) =>
        check.kind === kind &&
        /package\.json scripts\.(?:test|check|lint)$/.test(check.source) &&
        (check.directory === pkg.directory || pkg === root),
    );

  let reason = '';
  // `expandScript` leaves out commands that write files or query a registry, so an empty list points to one of those.
  if (commands.length === 0 && !QUERIES_REGISTRY.test(pkg.scripts[script]!)) {
    reason = 'writes files';
  } else if (commands.length === 0 || commands.some((command) => NEEDS_NETWORK.test(command))) {
    reason = 'needs the network';
  } else if (NEEDS_SERVICE.test(script)) {
    reason = 'may need a browser or a service';
  }
  // A test script is added only if no other check runs the tests, and if CI runs it or it has a usual name such as `test:unit`.
  else if (purpose === 'tests' && !areLinters) {
    const isTested =
      hasStandardCheck('tests') ||
      (!isInCi &&
        context.checks.some(
          ({ kind, source }) => kind === 'tests' && source.startsWith(posix.join(pkg.directory, 'package.json')),
        ));
    if (isTested) reason = ALREADY_TESTED;
    else if (!isInCi && !/^(?:tests?[:_-])?(?:unit|specs?|ci|run)$/.test(script)) reason = 'no CI workflow runs it';
  } else if (!isInCi && purpose !== 'types' && (!areLinters || hasStandardCheck('findings'))) {
    reason = 'no CI workflow runs it';
  }

  if (reason === '') context.addScript(pkg, script);
  else context.notRun.add(context.nameOf(pkg, script), reason, purpose === 'tests' && !areLinters);
}

/** Returns the builds of a step that calls a script: the step itself, or those inside a script such as `ci`. */
async function scriptBuilds(context: DetectionContext, step: Step, pkg: Package, script: string): Promise<Step[]> {
  const isBuildScript = (name: string): boolean => purposeFromName(name) === 'build' || /^(?:compile|bundle)$/.test(name);
  if (isBuildScript(script)) return [step];
  if (context.runs(pkg, script) || NOT_A_CHECK.test(script) || NEEDS_SERVICE.test(script)) return [];
  const parts = expandScript(script, pkg.scripts, pkg.directory).parts.map(({ script: inner, ...part }) =>
    isBuildScript(inner) ? { ...step, command: step.command.replace(script, inner) } : { ...step, ...part },
  );
  return (await Promise.all(markOrder(parts).map((part) => asBuild(part, context.tree)))).flat();
}

// ---- commands of workflows --------------------------------------------------------------------------------------------

/** Commands that only read the code and report their verdict through the exit code. */
const LINTER =
  /^(?:(?:vue-)?tsc|svelte-check|eslint|oxlint|stylelint|xo|standard|knip|tsd|biome (?:ci|check|lint)|mypy|(?:based)?pyright|(?:ty|pyrefly|ruff|dprint) check|flake8|pylint|go vet|staticcheck|golangci-lint run|shellcheck|cargo (?:clippy|check)|python3? manage\.py check)(?: |$)|^(?:python3? manage\.py makemigrations|prettier|oxfmt|black|isort|ruff format|cargo fmt) (?:.* )?(?:--check(?:-only)?|--list-different)(?: |$)/;
export const TEST_RUNNER: RegExp =
  /^(?:python3? -m unittest|coverage run|tox|nox|ctest|(?:bundle exec )?rspec|(?:dotnet|swift|mix|composer) test|cargo (?:\S+ ){0,2}(?:test|nextest)|(?:\.\/)?(?:mvn|gradle)w? (?:.* )?(?:test|verify|check)|(?:npm|pnpm|yarn) (?:.* )?test\S*)(?: |$)/;
/** These tools install their own dependencies, so they need the network. */
const INSTALLS_ITSELF = /^(?:tox|nox|pre-commit|(?:uv|pdm|hatch|python3? -m) build(?!.* (?:-n|--no-\S*isolation)))(?: |$)/;

export const isLinter = (command: string): boolean => LINTER.test(programArgs(command).join(' ')) && !writesFiles(command);

/** Strips launchers such as `uv run`, which would install packages. Checks find the user's environment on PATH instead. */
export function withoutLauncher(command: string): string {
  return command
    .replace(
      /^(?:(?:uv|poetry|pdm|pipenv) run|npx|(?:npm|pnpm|yarn) exec)(?: +(?:--(?:python|(?:only-|no-)?group|extra|with|package|resolution)[ =]\S+|-[\w=-]*))* +/,
      '',
    )
    .replace(/^(?:python3? -m|pnpm|yarn) (.*)/, (all, rest: string) =>
      LINTER.test(rest) || /^(?:pytest|tox)\b/.test(rest) ? rest : all,
    );
}

/** Adds a workflow command as a check, records why it is not run, or ignores it if it does not look like a check. */
async function considerCommand(context: DetectionContext, step: Step, wrapped: Wrapped | null): Promise<void> {
  const { command, directory } = step;
  const argv = programArgs(command);
  const line = argv.join(' ').replace(/^cargo \+\S+/, 'cargo');
  const isTests =
    wrapped === null ? classifyCommand(command, '') === 'tests' || TEST_RUNNER.test(line) : wrapped.purpose === 'tests';
  if (!isTests && wrapped === null && !LINTER.test(line) && !line.startsWith('pre-commit run') && !QUERIES_REGISTRY.test(line)) {
    return;
  }

  const sameDirectory = context.checks.filter((check) => check.directory === directory);
  // Treat commands as the same if they differ only in reporting and similar options.
  const normalized = (text: string): string =>
    text.replaceAll(/ (?:-v+|-q|-B|--(?:verbose|workspace|no-fail-fast|batch-mode|offline|fail-at-end))(?= |$)/g, '');
  if (sameDirectory.some((check) => normalized(check.command) === normalized(command))) return;

  const name = checkLabel(directory, command);
  const toolName = (text: string): string =>
    /^(?:(?:cargo|go|ruff|make|just|(?:ba)?sh|python3? manage\.py) )?\S+/.exec(programArgs(text).join(' '))?.[0] ?? '';
  const requiredProgram = /^cargo (clippy|fmt)/.exec(line)?.[0].replace(' ', '-') ?? argv[0]!;
  let reason = findObstacle(step, wrapped?.text ?? '');
  if (
    isTests &&
    (context.pytestRoots.some((root) => root === '' || root === directory) ||
      context.checks.some(
        (check) => check.kind === 'tests' && (check.directory === directory || check.directory === '' || directory === ''),
      ))
  ) {
    reason = ALREADY_TESTED;
  } else if (isTests && NEEDS_SERVICE.test(command)) {
    reason ||= 'may need a browser or a service';
  } else if (sameDirectory.some((check) => toolName(check.command) === toolName(command))) {
    reason ||= 'another check runs the same tool';
  } else if (wrapped?.isFile !== true && !(await context.isInstalled(requiredProgram, directory))) {
    reason ||= 'not installed';
  }

  if (reason !== '') {
    context.notRun.add(name, reason, isTests);
  }
  // `source` identifies a check across edits of the workflow. It includes the tool's name: if a step switches tools, it counts as
  // a new check and not as a regression of the old one. An `optional` check is skipped if it cannot work on this machine.
  else {
    context.add({
      name,
      command: argv[1] === 'manage.py' ? step.variables + command : command,
      directory,
      kind: isTests ? 'tests' : 'findings',
      source: `${step.file} ${toolName(command)}`.slice(0, 1024),
      optional: true,
    });
  }
}

/** Adds a build as one check, since its commands depend on each other, or records why it is not run. */
async function considerBuild(context: DetectionContext, step: Step): Promise<void> {
  const { checks } = context;
  const { directory } = step;
  const pkg = context.packages.find((other) => other.directory === directory);
  const script = invokedScript(step.command, pkg);
  if (pkg !== undefined && context.runs(pkg, script)) {
    const source = `${pathInDirectory(directory, 'package.json')} scripts.${script}`;
    for (const [at, check] of checks.entries()) if (check.source === source) checks[at] = { ...check, optional: true };
    return;
  }

  const command = buildCommand(step.command);
  const argv = programArgs(command);
  const [program = ''] = argv;
  const known = checks.filter((check) => check.directory === directory).map((check) => check.command);
  const isKnownTool = known.some((other) => other.startsWith(`${program} `));
  if (known.some((other) => other === command || (script !== '' && invokedScript(other, pkg) === script))) return;
  if (isKnownTool && program === 'cmake') return; // the check `ctest` builds the project

  const name = checkLabel(directory, step.command);
  const wrapped = await wrappedScript(argv, directory, context.tree);
  const { parts, notes } = expandScript(
    script || invokedScript(argv.join(' ').replace(/ -.*/, ''), pkg),
    pkg?.scripts ?? {},
    directory,
  );
  const commands = [command, ...parts.map((part) => part.command)];
  const isInstalled = isKnownTool || wrapped?.isFile === true || (await context.isInstalled(program, directory));
  // The notes quote the parts that the expansion leaves out, such as `npm run deploy`, which the whole script would run.
  const reason = findObstacle(step, [wrapped?.text, ...commands, ...notes].join('\n')) || (isInstalled ? '' : 'not installed');
  if (reason !== '') return context.notRun.add(name, reason);

  const tests = precedesTests(step, commands) ? checks.find(({ kind }) => kind === 'tests') : undefined;
  const position = tests && checks.findIndex(({ source }) => source === tests.source);
  context.add(
    { name, command, directory, kind: 'build', source: `${step.file} ${name}`.slice(0, 1024), optional: true },
    position,
  );
}

/** Returns why a step cannot run outside CI, or ''. `text` is that of the script that it calls. */
function findObstacle({ command, obstacle }: Step, text: string): string {
  const line = programArgs(command).join(' ');
  if (obstacle !== '') return obstacle;
  if (/[$`]|\{[a-z{]/.test(command) || splitChain(command)?.length !== 1) return "depends on CI's shell or variables";
  if (QUERIES_REGISTRY.test(line) || INSTALLS_ITSELF.test(line) || NEEDS_NETWORK.test(`${command}\n${text}`)) {
    return 'needs the network';
  }
  if (writesFiles(command)) return 'writes files';
  return /^cargo \+| -Z|\bcargo .*--target[ =]/.test(command) ? 'needs another toolchain' : '';
}

/** A repository script (`isFile`) or Makefile target whose name suggests a check. */
type Wrapped = { readonly purpose: Purpose; readonly text: string; readonly isFile: boolean };

async function wrappedScript(argv: readonly string[], directory: string, tree: Tree): Promise<Wrapped | null> {
  const [first = '', second = '', ...others] = argv.filter((word) => !/^(?:-j)?\d*$/.test(word));
  const isFile = first !== 'make';
  const name = !isFile || /^(?:ba)?sh$/.test(first) ? second : first.includes('/') ? first : '';
  const purpose = !isFile && /^(?:all)?$/.test(name) ? 'build' : purposeFromName(posix.basename(name));
  if (purpose === null || (!isFile && others.length > 0)) return null;
  const text = await tree.readFile(posix.join(directory, isFile ? name : 'Makefile'));
  return text === null ? null : { purpose, isFile, text: isFile ? text : recipes(text, name) };
}

/** Returns the recipes of a Makefile target, or of the default one for '', and of its prerequisites. */
export function recipes(makefile: string, target: string): string {
  const rules = [...makefile.matchAll(/^([^\s:=#][^:=#\n]*):(?!=)(.*)((?:\n\t.*)*)/gm)];
  const wanted = new Set([target || (/^\w[^\s:=]*(?=[^:=\n]*:(?!=))/m.exec(makefile)?.[0] ?? '')]);
  const found: string[] = [];
  for (const name of wanted) {
    for (const [, targets = '', needs = '', recipe = ''] of rules) {
      if (!targets.split(/\s+/).includes(name)) continue;
      found.push(recipe);
      for (const need of needs.split('#')[0]!.match(/\S+/g) ?? []) wanted.add(need);
    }
  }
  return found.join('\n');
}
