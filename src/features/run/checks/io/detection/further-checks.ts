/**
 * Detects checks beyond the usual script names and test runners: other package scripts and the commands in CI workflows. Only
 * recognised checks are added. A command that looks like a check but is not added is reported with the reason.
 *
 * A `Step` is one command of a CI workflow. Its `obstacle` says why it cannot run outside CI, or is '' if no reason is known. A
 * check's `kind` is `tests`, or `findings` for linters and type checkers.
 */
import { posix } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { managerScript, taskCommands } from './project-tasks.ts';
import {
  QUERIES_REGISTRY,
  expandScript,
  classifyCommand,
  programArgs,
  splitChain,
  NON_CHECK_SCRIPT,
  writesFiles,
} from './script.ts';
import type { Tree } from './tree.ts';
import type { Step } from './workflows.ts';

/** A JavaScript package. `member` is true if it belongs to the workspace of the root package. */
interface Scripts {
  readonly directory: string;
  readonly scripts: Readonly<Record<string, string>>;
  readonly member: boolean;
}

/** The state and callbacks of a detection in progress (see detect.ts). */
export interface DetectionContext<P extends Scripts> {
  readonly tree: Tree;
  readonly steps: readonly Step[];
  /** The Python projects whose tests the checks already run, in the project's directory or in those of its members. */
  readonly pytestRoots: readonly string[];
  readonly packages: readonly P[];
  /** The checks found so far. `add` and `addScript` extend the list. */
  readonly checks: readonly work.CheckSpec[];
  readonly notes: string[];
  readonly notRun: SkippedChecks;
  add(check: Omit<work.CheckSpec, 'timeout'>): void;
  addScript(pkg: P, script: string): void;
  /** Returns a display name such as `npm run lint`, prefixed with the package's directory. */
  nameOf(pkg: P, script: string): string;
  /** Whether existing checks already run all of this script. */
  runs(pkg: P, script: string): boolean;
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

  /** Returns one note per reason, followed by a hint on how to enable the commands. */
  notes(): string[] {
    const notes = [...new Set(this.#reasons.values())].map((reason) => {
      const names = [...this.#reasons].flatMap(([name, ownReason]) => (ownReason === reason ? [name] : []));
      const shown = names.slice(0, NAMED_MAX).map((name) => (name.length > SHOWN_MAX ? `${name.slice(0, SHOWN_MAX)}…` : name));
      return `not run (${reason}): ${shown.join('; ')}${names.length > NAMED_MAX ? `; and ${names.length - NAMED_MAX} more` : ''}`;
    });
    return notes.length === 0
      ? []
      : [...notes, 'to run one of these, list it together with the detected checks under checks: in skein.yaml'];
  }
}

export async function addFurtherChecks<P extends Scripts>(context: DetectionContext<P>): Promise<void> {
  const { steps } = context;
  // Add package scripts before workflow commands. If a workflow calls a script, the check is then named after the script and not
  // after the workflow's command line.
  for (const pkg of context.packages) {
    const inCi = new Set(
      steps.flatMap((step) => (step.directory === pkg.directory && step.obstacle === '' ? invokedScript(step, pkg) : [])),
    );
    // Consider scripts that call others last, so that each called script becomes a check under its own name.
    const commandCount = (script: string): number => expandScript(script, pkg.scripts, pkg.directory).parts.length;
    const candidates = Object.keys(pkg.scripts).filter((script) => inCi.has(script) || purposeFromName(script) !== null);
    for (const script of candidates.toSorted((a, b) => commandCount(a) - commandCount(b)))
      considerScript(context, pkg, script, inCi.has(script));
  }
  const seen = new Set<string>();
  // Next, the workflow commands that call no package script. Only the first occurrence of a command counts, so steps without an
  // obstacle come first.
  for (const step of steps.toSorted((a, b) => Number(a.obstacle !== '') - Number(b.obstacle !== ''))) {
    const pkg = context.packages.find(({ directory }) => directory === step.directory);
    if (pkg !== undefined && invokedScript(step, pkg).length > 0) continue;
    const commandWithoutLauncher = withoutLauncher(step.command);
    for (const command of (
      (await managerScript(step.command, step.directory, context.tree)) ??
      (await taskCommands(commandWithoutLauncher, step.directory, context.tree)) ?? [commandWithoutLauncher]
    ).map(withoutLauncher)) {
      const key = `${step.directory}\0${command}`;
      if (!seen.has(key)) await considerCommand(context, { ...step, command });
      seen.add(key);
    }
  }
}

// ---- package scripts --------------------------------------------------------------------------------------------------

type Purpose = 'types' | 'lint' | 'tests';

const NOT_A_CHECK =
  /(?:^|[:_./-])(?:fix|write|update|watch|dev|debug|ui|open|serve|gen|generate|build|clean|setup|install|staged|report|bench|deploy|publish|release|upload)(?:$|[:_./-])/i;
const NEEDS_SERVICE = /e2e|integration|browser|playwright|cypress|smoke|live|docker|acceptance/i;
const NEEDS_NETWORK =
  /\b(?:curl|wget|ssh|scp|rsync|docker|podman|kubectl|helm|terraform|sudo|apt(?:-get)?|brew|gh|aws|gcloud|twine|codecov|coveralls|semantic-release|deploy|publish|dlx|uvx|pipx|rustup)\b|\b(?:npm|pnpm|yarn|bun|pip3?|go|cargo|gem|bundle|poetry|uv) (?:install|ci|i|add|get|sync)\b|\bgit (?:push|fetch|pull|clone)\b|\S@latest\b/;

/** Infers a script's purpose from the words in its name: `test:types` checks types, and `test:lint` lints. */
function purposeFromName(name: string): Purpose | null {
  const has = (words: string): boolean => new RegExp(`(?:^|[:_./-])(?:${words})(?:$|[:_./-])`, 'i').test(name);
  if (NOT_A_CHECK.test(name) || NON_CHECK_SCRIPT.test(name)) return null;
  if (
    has('typecheck|type-check|tsd|mypy') ||
    (has('types?|typings?|typescript|tsc|dts') && has('tests?|check|lint|ci|verify|validate'))
  )
    return 'types';
  if (has('lint|eslint|vet|knip') || (has('format|fmt|prettier|style') && has('tests?|check|ci|verify'))) return 'lint';
  return has('tests?|specs?|unit|e2e') ? 'tests' : has('check|verify|validate') ? 'lint' : null;
}

/** Returns the name of the package script that the step runs, as a list of one, or an empty list. */
function invokedScript({ command }: Step, { scripts }: Scripts): string[] {
  const name =
    /^(?:(?:npm|pnpm|yarn|bun) (?:run(?:-script)? )?|node --run )(?:-s |--silent |--if-present )?([\w:./-]+)(?: --if-present)?$/.exec(
      command,
    )?.[1];
  return name !== undefined && Object.hasOwn(scripts, name) && !/^\w+ (?:ci|install|publish|pack)$/.test(command) ? [name] : [];
}

/** Adds a package script as a check, records why it is not run, or ignores it if it does not look like a check. */
function considerScript<P extends Scripts>(context: DetectionContext<P>, pkg: P, script: string, isInCi: boolean): void {
  if (context.runs(pkg, script)) return;
  const commands = expandScript(script, pkg.scripts, pkg.directory).parts.map(({ command }) => command);
  const areLinters = commands.length > 0 && commands.every(isLinter);
  const purpose = purposeFromName(script) ?? (areLinters ? 'lint' : script === 'build' ? 'build' : null);
  // In a workspace, the root's scripts are assumed to cover the members. A member's script is considered only if it checks types
  // and the root has no script of the same name.
  const root = context.packages.find(({ directory }) => directory === '');
  if (purpose === null || (pkg.member && (purpose !== 'types' || root?.scripts[script] !== undefined))) return;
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
  if (commands.length === 0 && !QUERIES_REGISTRY.test(pkg.scripts[script]!)) reason = 'writes files';
  else if (commands.length === 0 || commands.some((command) => NEEDS_NETWORK.test(command))) reason = 'needs the network';
  else if (purpose === 'build') reason = 'only builds';
  else if (NEEDS_SERVICE.test(script)) reason = 'may need a browser or a service';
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
  } else if (!isInCi && purpose !== 'types' && (!areLinters || hasStandardCheck('findings'))) reason = 'no CI workflow runs it';
  if (reason === '') context.addScript(pkg, script);
  else context.notRun.add(context.nameOf(pkg, script), reason, purpose === 'tests' && !areLinters);
}

// ---- commands of workflows --------------------------------------------------------------------------------------------

/** Commands that only read the code and report their verdict through the exit code. */
const LINTER =
  /^(?:(?:vue-)?tsc|svelte-check|eslint|oxlint|stylelint|xo|standard|knip|tsd|biome (?:ci|check|lint)|mypy|(?:based)?pyright|(?:ty|pyrefly|ruff|dprint) check|flake8|pylint|go vet|staticcheck|golangci-lint run|shellcheck|cargo (?:clippy|check))(?: |$)|^(?:prettier|oxfmt|black|isort|ruff format|cargo fmt) (?:.* )?(?:--check(?:-only)?|--list-different)(?: |$)/;
const TEST_RUNNER =
  /^(?:python3? -m unittest|coverage run|tox|nox|ctest|(?:bundle exec )?rspec|(?:dotnet|swift|mix|composer) test|cargo (?:\S+ ){0,2}(?:test|nextest)|(?:\.\/)?(?:mvn|gradle)w? (?:.* )?(?:test|verify|check)|(?:npm|pnpm|yarn) (?:.* )?test\S*)(?: |$)/;
/** These tools install their own dependencies, so they need the network. */
const INSTALLS_ITSELF = /^(?:tox|nox|pre-commit)(?: |$)/;

const isLinter = (command: string): boolean => LINTER.test(programArgs(command).join(' ')) && !writesFiles(command);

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
async function considerCommand<P extends Scripts>(context: DetectionContext<P>, step: Step): Promise<void> {
  const { command, directory } = step;
  const argv = programArgs(command);
  const line = argv.join(' ').replace(/^cargo \+\S+/, 'cargo');
  const wrapped = await wrappedScript(argv, directory, context.tree);
  const isTests =
    wrapped === null ? classifyCommand(command, '') === 'tests' || TEST_RUNNER.test(line) : wrapped.purpose === 'tests';
  if (!isTests && wrapped === null && !LINTER.test(line) && !line.startsWith('pre-commit run') && !QUERIES_REGISTRY.test(line))
    return;
  const sameDirectory = context.checks.filter((check) => check.directory === directory);
  // Treat commands as the same if they differ only in reporting and similar options.
  const normalized = (text: string): string =>
    text.replaceAll(/ (?:-v+|-q|-B|--(?:verbose|workspace|no-fail-fast|batch-mode|offline|fail-at-end))(?= |$)/g, '');
  if (sameDirectory.some((check) => normalized(check.command) === normalized(command))) return;
  const name = directory === '' ? command : `${directory}: ${command}`;
  const toolName = (text: string): string =>
    /^(?:(?:cargo|go|ruff|make|just|(?:ba)?sh) )?\S+/.exec(programArgs(text).join(' '))?.[0] ?? '';
  const requiredProgram = /^cargo (clippy|fmt)/.exec(line)?.[0].replace(' ', '-') ?? argv[0]!;
  let reason = step.obstacle;
  if (
    isTests &&
    (context.pytestRoots.some((root) => root === '' || root === directory) ||
      context.checks.some(
        (check) => check.kind === 'tests' && (check.directory === directory || check.directory === '' || directory === ''),
      ))
  )
    reason = ALREADY_TESTED;
  else if (/[$`]|\{[a-z{]/.test(command) || splitChain(command)?.length !== 1) reason ||= "depends on CI's shell or variables";
  else if (QUERIES_REGISTRY.test(line) || INSTALLS_ITSELF.test(line) || NEEDS_NETWORK.test(`${command}\n${wrapped?.text ?? ''}`))
    reason ||= 'needs the network';
  else if (writesFiles(command)) reason ||= 'writes files';
  else if (/^cargo \+| -Z| --target[ =]/.test(command)) reason ||= 'needs another toolchain';
  else if (isTests && NEEDS_SERVICE.test(command)) reason ||= 'may need a browser or a service';
  else if (sameDirectory.some((check) => toolName(check.command) === toolName(command)))
    reason ||= 'another check runs the same tool';
  else if (wrapped?.isFile !== true && !(await context.isInstalled(requiredProgram, directory))) reason ||= 'not installed';
  if (reason !== '') context.notRun.add(name, reason, isTests);
  // `source` identifies a check across edits of the workflow. It includes the tool's name: if a step switches tools, it counts as
  // a new check and not as a regression of the old one. An `optional` check is skipped if it cannot work on this machine.
  else
    context.add({
      name,
      command,
      directory,
      kind: isTests ? 'tests' : 'findings',
      source: `${step.file} ${toolName(command)}`.slice(0, 1024),
      optional: true,
    });
}

/**
 * If the command runs a repository script or Makefile target whose name suggests a check, returns its purpose and text. `isFile`
 * is true for a script and false for a target.
 */
async function wrappedScript(
  argv: readonly string[],
  directory: string,
  tree: Tree,
): Promise<{ readonly purpose: Purpose; readonly text: string; readonly isFile: boolean } | null> {
  const [first = '', second = ''] = argv;
  const isFile = first !== 'make';
  const name = !isFile || /^(?:ba)?sh$/.test(first) ? second : first.includes('/') ? first : '';
  const purpose = purposeFromName(posix.basename(name));
  if (purpose === null || (!isFile && argv.length > 2)) return null;
  const text = await tree.readFile(posix.join(directory, isFile ? name : 'Makefile'));
  return text === null ? null : { purpose, isFile, text: isFile ? text : recipes(text, name) };
}

/** Whether the recipes of a Makefile target install or download something. */
export function mayUseNetwork(makefile: string, target: string): boolean {
  return NEEDS_NETWORK.test(recipes(makefile, target));
}

/** Returns the recipes of a Makefile target and of its prerequisites. */
function recipes(makefile: string, target: string): string {
  const rules = [...makefile.matchAll(/^([^\s:=#][^:=#\n]*):(?!=)(.*)((?:\n\t.*)*)/gm)];
  const wanted = new Set([target]);
  const found: string[] = [];
  for (const name of wanted)
    for (const [, targets = '', needs = '', recipe = ''] of rules) {
      if (!targets.split(/\s+/).includes(name)) continue;
      found.push(recipe);
      for (const need of needs.split('#')[0]!.match(/\S+/g) ?? []) wanted.add(need);
    }
  return found.join('\n');
}
