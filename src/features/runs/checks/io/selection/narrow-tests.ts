/**
 * Narrows a test command to some of its files or tests, for pytest, unittest, Django, Go, Maven and
 * Cargo as well as the JavaScript runners of `narrow`. Callers of `narrow` itself rely on its null
 * result to recognise a runner that is not JavaScript.
 */
import { posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { narrow, runnerOf, testFiles } from './affected.ts';
import { isWithin } from '../detection/projects.ts';
import { splitChain, splitWords } from '../../../agents/io/split-words.ts';
import { testsInState, type Verdict } from '../verdicts.ts';

type Check = Pick<work.CheckSpec, 'command' | 'directory'>;

interface Runner {
  /** Matches the command up to the runner's arguments. */
  readonly start: RegExp;
  /** Options that are complete in one word, and options whose value is the next word. */
  readonly flag: RegExp;
  readonly withValue: RegExp;
  readonly stop: string;
  readonly testFile: RegExp;
  /** Returns the argument that runs a test file. */
  target(file: string): string;
  /** Whether the original arguments run that target. */
  selects(targets: readonly string[], target: string): boolean;
  /**
   * Returns the arguments that run the tests with these names, for a runner whose names have no
   * file.
   */
  named?(tests: readonly string[]): string[];
  /** True if each target runs in a process of its own. */
  readonly isIsolated?: boolean;
}

/** More names than this may not fit on a command line, and would save little. */
const NAMES_MAX = 200;
const MAVEN = /^(?:\.\/)?mvnw? (?!.*-Dtest=)(?:\S+ +)*test$/;
const MAVEN_TEST_CLASS =
  /(?:^|\/)src\/test\/(?:.*\/)?(Test\w*|\w*Tests?|\w*TestCase)\.(?:java|kt)$/;
const CARGO = /^cargo +test(?: +--[\w-]+(?:=[\w,-]+)?)*$/;
const ISOLATING_RUNNER = /^(?:node|vitest|jest|ava|tap|borp)$/;

const RUNNERS: readonly Runner[] = [
  {
    start:
      /^(?:\w+=\S* +)*(?:(?:uv|poetry|pdm|pipenv) run +)?(?:\S*python[\d.]* +-m +|\S*\/)?pytest(?= |$)/,
    flag: /^(?:-[vqxsl]+|-[rnWp]\S+|--[\w-]+=.*|--(?:verbose|quiet|strict[\w-]*|no-[\w-]+|disable-warnings|doctest-modules))$/,
    withValue:
      /^(?:-[kmpcoWnr]|--(?:tb|ignore|deselect|rootdir|maxfail|timeout|durations|junit-?xml|import-mode|color))$/,
    stop: '-x',
    testFile: /(?:^|\/)(?:test_[^/]*|[^/]*_test)\.py$/,
    target: (file) => file,
    selects: (targets, file) =>
      targets.length === 0 ||
      targets.some(
        (one) => one === '.' || `${file}/`.startsWith(`${one.replaceAll(/^\.\/|\/$/g, '')}/`),
      ),
  },
  {
    start: /^(?:\w+=\S* +)*go +test(?= |$)/,
    flag: /^(?:-[\w.-]+=.*|-(?:v|race|short|cover|json|failfast))$/,
    withValue: /^-(?:run|skip|count|tags|timeout|p|parallel)$/,
    stop: '-failfast',
    testFile: /_test\.go$/,
    target: (file) => `./${file}`.replace(/\/[^/]*$/, ''),
    selects: (targets, directory) =>
      targets.some(
        (one) =>
          one === directory ||
          (one.endsWith('/...') && `${directory}/`.startsWith(one.slice(0, -3))),
      ),
    named(tests) {
      const packages = new Set(tests.map((test) => test.split(' ')[0]!));
      const functions = new Set(tests.map((test) => / (\w+)/.exec(test)?.[1] ?? test));
      return [`-run=^(${[...functions].join('|')})$`, ...packages];
    },
    isIsolated: true,
  },
  {
    start:
      /^(?:\w+=\S* +)*(?:(?:uv|poetry|pdm|pipenv) run +)?(?:\S*python[\d.]* +)?(?:-m +unittest|(?:\.\/)?manage\.py +test)(?= |$)/,
    flag: /^(?:-[vqb]+|-v\d|--[\w-]+=.*|--(?:verbose|buffer|keepdb|no-?input))$/,
    withValue: /^(?:-k|--(?:verbosity|settings|parallel|tag|exclude-tag))$/,
    stop: '--failfast',
    testFile: /^(?:\w+\/)*test\w*\.py$/,
    target: (file) => file.slice(0, -'.py'.length).replaceAll('/', '.'),
    selects: (targets, module) =>
      targets.length === 0 || targets.some((one) => `${module}.`.startsWith(`${one}.`)),
    named: (tests) => [...tests],
  },
];

/**
 * Returns the check's command restricted to those of `files` that it runs. Returns null if it runs
 * none of them, already names exactly those, or cannot be parsed. It is `known` to run some files,
 * which only its configuration may select.
 */
export function narrowToFiles(
  check: Check,
  files: readonly string[],
  untilFailure: boolean,
  known?: Set<string>,
): string | null {
  if (MAVEN.test(check.command)) {
    const classes = files.flatMap((file) =>
      isWithin(file, check.directory) ? (MAVEN_TEST_CLASS.exec(file)?.[1] ?? []) : [],
    );
    return narrowMaven(check.command, classes);
  }
  const parsed = parse(check.command);
  const isRun = (file: string): boolean =>
    known?.has(file) === true || testFiles(check, [file])?.length === 1;
  if (parsed === null) return narrow(check, files.filter(isRun), { untilFailure });
  const { runner, start, options, targets } = parsed;
  const prefix = check.directory === '' ? '' : `${check.directory}/`;
  const own = files.filter((file) => file.startsWith(prefix) && runner.testFile.test(file));
  const chosen = new Set(
    own
      .map((file) => runner.target(file.slice(prefix.length)))
      .filter((one) => runner.selects(targets, one)),
  );
  if (chosen.size === 0 || (targets.length > 0 && targets.every((one) => chosen.has(one)))) {
    return null;
  }
  return [
    start,
    ...[...options, ...(untilFailure ? [runner.stop] : []), ...chosen].map(shellWord),
  ].join(' ');
}

/**
 * Returns the check restricted to the tests that have this state in its verdict, or to their files.
 * Returns null if it cannot be.
 */
export function narrowToTests(
  check: work.CheckSpec,
  verdict: Verdict,
  state: 'fail' | 'skip',
): work.CheckSpec | null {
  const command = commandForTests(
    check,
    testsInState(verdict, state),
    filesOfTests(verdict, check.directory),
  );
  return command === null ? null : { ...check, command };
}

/**
 * Maps each test to its file, where the runner reports it or a name such as `a.test.js > adds`
 * starts with it.
 */
export function filesOfTests(
  { tests, files }: work.CheckVerdict,
  directory: string,
): Map<string, string> {
  const named = Object.keys(tests ?? {}).flatMap((test) => [
    ...test.matchAll(/^\S+?\.\w+(?= > |::)/g),
  ]);
  return new Map(
    files
      ? Object.entries(files)
      : named.map((match) => [match.input, posix.join(directory, match[0])]),
  );
}

function commandForTests(
  check: Check,
  tests: readonly string[],
  files: ReadonlyMap<string, string>,
): string | null {
  const { command } = check;
  if (tests.length === 0 || tests.length > NAMES_MAX) return null;
  if (MAVEN.test(command)) {
    return narrowMaven(
      command,
      tests.flatMap((test) => /\b[A-Z]\w*(?=[$.#]| > )/.exec(test) ?? []),
    );
  }
  // The name of a doctest is no filter.
  if (CARGO.test(command)) {
    return tests.every((test) => /^[\w:]+$/.test(test))
      ? `${command} -- --exact ${tests.join(' ')}`
      : null;
  }
  const parsed = parse(command);
  const paths = new Set(tests.flatMap((test) => files.get(test) ?? []));
  if (parsed?.runner.named === undefined) return narrowToFiles(check, [...paths], false, paths);
  return [parsed.start, ...[...parsed.options, ...parsed.runner.named(tests)].map(shellWord)].join(
    ' ',
  );
}

/**
 * Returns those of the test files that the check may load, and whether it runs each of them in a
 * process apart from the other tests. A command that is not understood, or that names a parent
 * directory, may load any file.
 */
export function loadedTestFiles(
  check: Check,
  files: readonly string[],
): { files: string[]; areIsolated: boolean } {
  const unknown = { files: [...files], areIsolated: false };
  if (/\.\.(?:\/|\s|$)/.test(check.command.replaceAll('/...', ''))) return unknown;
  const inside = files.filter((file) => isWithin(file, check.directory));
  const parsed = parse(check.command);
  if (parsed !== null) {
    const { isIsolated = false } = parsed.runner;
    return {
      files: inside.filter((file) => file.endsWith(isIsolated ? '.go' : '.py')),
      areIsolated: isIsolated,
    };
  }
  const runner = runnerOf(check);
  if (runner === null) return unknown;
  const own = inside.filter((file) => /\.[cm]?[jt]sx?$/.test(file));
  return {
    files: own,
    areIsolated: ISOLATING_RUNNER.test(runner) && !/isolat/.test(check.command),
  };
}

function narrowMaven(command: string, classes: readonly string[]): string | null {
  if (classes.length === 0 || splitChain(command)?.length !== 1) return null;
  // The asterisk includes nested classes.
  const pattern = [...new Set(classes)].map((name) => `${name},${name}$*`).join(',');
  return `${command} ${shellWord(`-Dtest=${pattern}`)} -Dsurefire.failIfNoSpecifiedTests=false`;
}

/**
 * Returns the command with the option that stops pytest, unittest or `go test` at the first
 * failure. Other commands are unchanged.
 */
export function stopAtFirstFailure(command: string): string {
  const parsed = parse(command);
  return parsed === null
    ? command
    : `${parsed.start} ${parsed.runner.stop}${command.slice(parsed.start.length)}`;
}

function parse(
  command: string,
): { runner: Runner; start: string; options: string[]; targets: string[] } | null {
  const runner = RUNNERS.find(({ start }) => start.test(command));
  if (runner === undefined || splitChain(command)?.length !== 1) return null;
  const start = runner.start.exec(command)![0];
  if (/[$\\*?~]/.test(command.slice(start.length))) return null;
  const words = splitWords(command.slice(start.length)) ?? [];
  const options: string[] = [];
  const targets: string[] = [];
  for (let at = 0; at < words.length; at += 1) {
    const word = words[at]!;
    const isFollowedByValue = words[at + 1]?.startsWith('-') === false;
    if (!word.startsWith('-')) targets.push(word);
    else if (runner.flag.test(word) || !isFollowedByValue) options.push(word);
    else if (runner.withValue.test(word)) options.push(word, words[(at += 1)]!);
    else return null; // the next word could be the option's value or a test
  }
  return { runner, start, options, targets };
}
