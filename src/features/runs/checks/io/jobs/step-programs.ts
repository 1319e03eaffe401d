/**
 * Lists the programs that a step starts, also through package scripts, Makefiles and shell scripts.
 * That tells whether a step installs, needs Docker or runs tests. It never selects a part of a step
 * to run.
 */
import { posix } from 'node:path';
import { type Command, parse } from 'unbash';
import type { work } from '../../../contracts/index.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import type { Package } from '../detection/packages.ts';
import { classifyCommand, isLinter, programArgs } from '../detection/script.ts';
import type { Tree } from '../detection/tree.ts';
import { isInstall, withoutLauncher } from './installs.ts';

export interface StepPrograms {
  /**
   * Every simple command that was found, as written. A call that could be followed is replaced by
   * what it calls.
   */
  readonly commands: readonly string[];
  readonly kind: work.CheckSpec['kind'];
  /**
   * Whether one of the commands is a known test runner. Otherwise only a name suggests that the
   * step tests.
   */
  readonly hasRunner: boolean;
  readonly onlyInstalls: boolean;
  readonly onlyPrints: boolean;
}

const TEST_RUNNER =
  /^(?:unittest|coverage run|ctest|gotestsum|rspec|phpunit|pest|paratest|(?:dotnet|swift|mix|bazel|meson|richgo|dart|flutter|sbt|rails|rake) test|(?:python[\d.]* )?(?:\S*manage\.py|django(?:-admin)?) test|php artisan test|cargo (?:\S+ ){0,2}(?:test|nextest run)|mvnw? (?:.* )?(?:test|package|verify|install)|gradlew? (?:.* )?(?:test|check|build))(?: |$)/;
const WITHOUT_TESTS =
  / (?:-bench|-fuzz|-run[= ]\W*\^\$|--no-run|--collect-only|--list\b|--version|-D(?:skipTests|maven\.test\.skip)|-x test)|^(?:react-scripts build|playwright (?!test))/;
const NAMED_TEST = /(?:^|[:_./-])(?:tests?|specs?)(?:$|[:_./-])/i;
const TASK_RUNNER =
  /^(?:npm|pnpm|yarn|bun|node|turbo|nx|lerna|run-[sp]|npm-run-all2?|concurrently)$/;
const VISITS_PACKAGES =
  /^(?:turbo|nx|lerna) | (?:-[rwFC]|--(?:recursive|filter|workspaces?|prefix|dir|cwd)|workspaces?)\b/;
const PRINTS =
  /^(?:echo|printf|date|pwd|env|printenv|true|:)(?: |$)|^\S+ (?:--version|-[vV]|version|env)$/;
const NO_PROGRAM = /^(?:cd|set|export)(?: |$)/;
const HARMLESS_TARGET = /^(?:\/dev\/null|\d|\$\{?GITHUB_STEP_SUMMARY\}?)$/;
const TAKES_TASK_NAMES =
  /^(?:make|just|task|rake|mage|composer|poe|invoke|deno|npm|pnpm|yarn|bun|\$.*)$/;
const CALLS_MAX = 200;

export async function readStepPrograms(
  step: work.JobStep,
  packages: readonly Package[],
  tree: Tree,
): Promise<StepPrograms> {
  const commands: string[] = [];
  const names: string[] = [];
  const visited = new Set<string>();
  const visit = async (script: string, start: string): Promise<void> => {
    let directory = start;
    for (const line of simpleCommands(script).lines) {
      const argv = programArgs(withoutLauncher(programArgs(line).map(shellWord).join(' ')));
      if (argv[0] === 'cd') directory = enterDirectory(directory, argv[1]);

      const calls = isInstall(line) ? [] : await findCalls(argv, directory, packages, tree);
      if (calls.length === 0 && !NO_PROGRAM.test(line)) {
        commands.push(line);
        // A task of a runner whose file is not read, such as `just test`.
        if (!PRINTS.test(line) && argv[0] !== 'test') names.push(...taskNames(argv));
      }
      for (const call of calls) {
        const key = `${call.directory}\0${call.script}`;
        if (visited.has(key) || visited.size >= CALLS_MAX) continue;
        visited.add(key);
        names.push(call.name);
        await visit(call.script, call.directory);
      }
    }
  };

  const isShell = /^(?:ba|z|da)?sh\b/.test(step.shell ?? 'sh');
  if (isShell) await visit(step.run, step.directory ?? '');

  const working = commands.filter((line) => !PRINTS.test(line) && !isInstall(line)).map(asProgram);
  const hasRunner = working.some((line) => isTestRunner(line));
  const areLinters = working.length > 0 && working.every(isLinter);
  const isTests = hasRunner || (!areLinters && names.some((name) => NAMED_TEST.test(name)));

  const own = isShell ? simpleCommands(step.run) : { lines: [], hasEffects: true };
  const isIdle =
    !own.hasEffects &&
    own.lines.every((line) => PRINTS.test(line) || NO_PROGRAM.test(line) || isInstall(line));
  const onlyInstalls = isIdle && own.lines.some(isInstall);
  const otherKind = areLinters ? 'findings' : 'build';
  return {
    commands,
    kind: isTests ? 'tests' : otherKind,
    hasRunner,
    onlyInstalls,
    onlyPrints: isIdle && !onlyInstalls,
  };
}

export function needsDocker({ commands }: StepPrograms): boolean {
  return commands.some((line) =>
    /^(?:sudo )?(?:docker(?:-compose)?|podman|cross) (?!--version|version|info|login)/.test(line),
  );
}

/** The command without launchers, variables and the path of its program. */
export function asProgram(line: string): string {
  const command = withoutLauncher(programArgs(line).join(' '));
  return command.replace(/^(?:pnpm|yarn|bun) (?!test\b)/, '').replace(/^\S*\//, '');
}

function isTestRunner(line: string): boolean {
  return (
    (classifyCommand(line, '') === 'tests' || TEST_RUNNER.test(line)) && !WITHOUT_TESTS.test(line)
  );
}

/**
 * `hasEffects` is true if the script writes a file by a redirection, or has syntax that is not
 * understood.
 */
function simpleCommands(script: string): { lines: string[]; hasEffects: boolean } {
  const parsed = parse(script);
  const lines: string[] = [];
  let hasEffects = parsed.errors !== undefined;
  // The replacer visits every node of the syntax tree.
  JSON.stringify(
    parsed,
    (_, node: { type?: string; operator?: string; target?: { value: string } } | null) => {
      if (node?.type === 'Redirect' && !HARMLESS_TARGET.test(node.target?.value ?? '')) {
        hasEffects = true;
      }
      if (node?.type !== 'Command') return node;
      const { name, suffix } = node as Command;
      const words = suffix.flatMap((word) => (word.type === 'Word' ? word.value : []));
      if (name !== undefined) lines.push([name.value, ...words].map(shellWord).join(' '));
      return node;
    },
  );
  return { lines, hasEffects };
}

interface Call {
  readonly name: string;
  readonly script: string;
  readonly directory: string;
}

async function findCalls(
  argv: readonly string[],
  directory: string,
  packages: readonly Package[],
  tree: Tree,
): Promise<Call[]> {
  const [program = '', ...rest] = argv;
  if (TASK_RUNNER.test(program)) {
    if (program === 'node' && rest[0] !== '--run') return [];
    const isEverywhere = VISITS_PACKAGES.test(argv.join(' '));
    const ownArgs = rest.includes('--') ? rest.slice(0, rest.indexOf('--')) : rest;
    const words = ownArgs.flatMap((word) => word.split(/[=,]|^npm:/));
    return packages
      .filter((pkg) => isEverywhere || pkg.directory === directory)
      .flatMap((pkg) => scriptCalls(pkg, words));
  }

  if (program === 'make') {
    const entered = rest.includes('-C') ? rest[rest.indexOf('-C') + 1] : undefined;
    const place = enterDirectory(directory, entered);
    const makefile = (await tree.readFile(posix.join(place, 'Makefile'))) ?? '';
    const recipes = makeRecipes(makefile, taskNames(argv));
    return recipes.map(([name, script]) => ({ name, script, directory: place }));
  }

  const isInterpreter = /^(?:(?:ba)?sh|source|\.)$/.test(program);
  const file = isInterpreter ? rest.find((word) => !word.startsWith('-')) : program;
  if (file === undefined || !(file.includes('/') || file.endsWith('.sh'))) return [];
  const script = await tree.readFile(posix.join(directory, file));
  if (script === null || /(?:mvn|gradle)w$/.test(file)) return [];
  const isShell = /^#!.*sh\b/.test(script) || file.endsWith('.sh');
  return isShell ? [{ name: posix.basename(file), script, directory }] : [];
}

/** The root of the repository is ''. */
function enterDirectory(from: string, path = ''): string {
  return posix.join(from, path, '.').replace(/^\.$/, '');
}

/** A word may be a pattern such as `lint:*`. */
function scriptCalls({ scripts, directory }: Package, words: readonly string[]): Call[] {
  const isCalled = (name: string): boolean =>
    words.some(
      (word) => word === name || (word.endsWith('*') && name.startsWith(word.replace(/\*+$/, ''))),
    );
  return Object.keys(scripts)
    .filter(isCalled)
    .flatMap((name) => [`pre${name}`, name, `post${name}`])
    .filter((name) => Object.hasOwn(scripts, name))
    .map((name) => ({ name, script: scripts[name]!, directory }));
}

function taskNames([program = '', ...rest]: readonly string[]): string[] {
  if (!TAKES_TASK_NAMES.test(program)) return [];
  return rest.filter((word) => /^[a-z][\w:./-]*$/i.test(word));
}

/**
 * Returns the recipes of the targets, or of the default one, and of their prerequisites. Simple
 * variables are expanded.
 */
function makeRecipes(
  makefile: string,
  targets: readonly string[],
): [target: string, recipe: string][] {
  const assignments = [...makefile.matchAll(/^(\w+) *[:?]?= *(.*)/gm)];
  const variables = new Map(assignments.map(([, name, value]) => [name, value]));
  variables.set('MAKE', 'make');
  const rules = [...makefile.matchAll(/^([^\s:=#][^:=#\n]*):(?!=)(.*)((?:\n\t.*)*)/gm)];
  const wanted = new Set(targets);
  if (wanted.size === 0) {
    const defaultTarget = /^\w[^\s:=]*(?=[^:=\n]*:(?!=))/m.exec(makefile)?.[0];
    if (defaultTarget !== undefined) wanted.add(defaultTarget);
  }

  const found: [string, string][] = [];
  for (const target of wanted) {
    for (const [, names = '', needs = '', recipe = ''] of rules) {
      if (!names.split(/\s+/).includes(target)) continue;
      const expanded = recipe.replaceAll(/\$\$|\$[({](\w+)[)}]/g, (_, name?: string) =>
        name ? (variables.get(name) ?? '') : '$',
      );
      found.push([target, expanded.replaceAll(/^\t[@+-]*/gm, '')]);
      const [withoutComment = ''] = needs.split('#');
      for (const need of withoutComment.match(/\S+/g) ?? []) wanted.add(need);
    }
  }
  return found;
}
