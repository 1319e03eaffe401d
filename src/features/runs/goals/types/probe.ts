/**
 * The probe program of two goals: `types` (mode `strict`: JavaScript under forced strict checking)
 * and `type-errors` (mode `own`: the repository's own tsconfig.json). For each package it does
 * three things:
 * 1. It reports the compiler errors.
 * 2. It runs the tests to make a "recording" of the values that each function receives, and reports
 *    the annotations that those values contradict.
 * 3. It creates one task per file that an agent can improve, imported files first.
 *
 * It reads its input from the file in `SKEIN_PROBE_FILE`, and prints one JSON object per line. It
 * stops at its deadline and reports what it skipped.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { truncateAfter } from '../../../../core/kernel/truncate.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import type { TaskInput } from './annotation-agent.ts';
import type { DiagnoseAnswer } from './compiler-requests.ts';
import { queryCompiler } from './client.ts';
import type { Mode, PackageScope } from './compiler.ts';
import { cpuNow } from './cpu-time.ts';
import { calleesFirst } from './imports.ts';
import { withoutLintIgnored } from '../programs/lint-ignores.ts';
import {
  findPackages,
  unitTestLines,
  type CheckLine,
  type Manifest,
  type Package,
} from './packages.ts';
import { recordTestValues, type Recording } from './record.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { showCommand } from './show-command.ts';

/** The fields of the probe's input that are used here. */
interface ProbeQuestion {
  /** The directory of the one package to check, or null for all packages. */
  readonly argument: string | null;
  readonly workspace: string;
  readonly files: readonly string[];
  readonly checks: readonly CheckLine[];
  /** A directory for files that the probe passes to the agents and the judge. */
  readonly shared: string;
  /** In ms since the epoch. */
  readonly deadline: number;
}

type ProbeLine =
  | { readonly finding: object }
  | { readonly task: object }
  | { readonly measure: object }
  | { readonly note: string };

/** No run would finish more tasks than this. */
const TASKS_MAX = 200;
const CONTRADICTIONS_MAX = 20;
/**
 * The largest share of the remaining time that the tests may use. The rest is for the compiler and
 * the agents.
 */
const RECORDING_SHARE = 0.5;
/** In a larger monorepo, the user should select a package: `--goal "types packages/x"`. */
const PACKAGES_MAX = 16;
/** The time limit for trying one built-in agent on one file in `isFixable`. */
const PROPOSALS_MS = 30_000;
const ERRORS_SHOWN = 40;
const ERROR_LENGTH = 250; // a task's input is limited to 16 KiB
const SHOWN_MAX = 300;
const TEST_FILES_MAX = 400; // well within the command line limit

const { values: flags } = parseArgs({
  options: {
    mode: { type: 'string', default: 'strict' },
    rivals: { type: 'string', multiple: true },
  },
});
const mode = flags.mode as Mode;
const rivals = flags.rivals ?? ['recorder', 'infer'];
const question = JSON.parse(
  readFileSync(process.env['SKEIN_PROBE_FILE']!, 'utf8'),
) as ProbeQuestion;
const extension = import.meta.url.slice(-3);
const judge = [process.execPath, fileURLToPath(new URL(`./judge${extension}`, import.meta.url))];
let taskCount = 0;
const ids = new Set<string>();

const emit = (line: ProbeLine): void => void process.stdout.write(`${JSON.stringify(line)}\n`);
// `awakeNow` takes a long computation in this process for a sleep, so CPU time is added.
const now = (): number => awakeNow() + cpuNow();
const deadline = now() + question.deadline - Date.now();
const timeLeft = (): number => deadline - now();

const all = findPackages(question.workspace, question.files).filter(
  ({ directory, sources }) =>
    sources.length > 0 && (question.argument === null || directory === question.argument),
);
if (all.length > PACKAGES_MAX) {
  emit({
    note: `only the first ${PACKAGES_MAX} of ${all.length} packages are checked; select one with --goal "types packages/x"`,
  });
}
for (const pkg of all.slice(0, PACKAGES_MAX)) {
  if (timeLeft() < 1000) {
    emit({ note: `${pkg.name}: types not checked (time limit reached)` });
    continue;
  }
  try {
    await probePackage(pkg);
  } catch (error) {
    emit({
      note: `${pkg.name}: cannot check types: ${error instanceof Error ? error.message : String(error)}`,
    });
  }
}

async function probePackage(pkg: Package): Promise<void> {
  if (mode === 'own' && findTsConfig(pkg) === undefined) return;
  if (mode === 'own' && !areDependenciesInstalled(pkg)) {
    // Every import of a missing package would count as an error of the repository.
    emit({
      note: `${pkg.name}: type errors were not counted because its dependencies are not installed`,
    });
    return;
  }
  const sources = pkg.sources.filter((path) => mode === 'own' || /\.[cm]?jsx?$/.test(path));
  const files = await withoutLintIgnored(question.workspace, pkg.directory, sources);
  if (files.length === 0) {
    if (mode === 'strict') emit({ note: `${pkg.name}: no JavaScript source files` });
    return;
  }
  const scope: PackageScope = {
    workspace: question.workspace,
    package: pkg.directory,
    mode,
    files,
  };
  const began = Date.now();
  const diagnosis = await queryCompiler({ op: 'diagnose', scope, coverage: true });
  reportDiagnosis(pkg, files, diagnosis, Date.now() - began);
  if (diagnosis.items.length === 0) return;

  const stem = `types-${mode}-${createHash('sha256').update(pkg.directory).digest('hex').slice(0, 8)}`;
  writeFileSync(join(question.shared, `${stem}-sources.json`), JSON.stringify(files));
  const recorded = await recordTests(pkg, files, `${stem}-recording.json`);
  const recording = recorded === null ? null : recorded.name;
  if (recorded !== null) {
    const { found } = await queryCompiler({
      op: 'untrue',
      scope,
      recording: join(question.shared, recorded.name),
    });
    for (const { path, line, says } of found.slice(0, CONTRADICTIONS_MAX)) {
      emit({
        finding: {
          kind: 'untrue-annotation',
          title: `${path}:${line}: ${says}`,
          detail: 'observed in a call that did not throw',
          path,
          line,
          show: testLine(recorded.commands),
        },
      });
    }
  }
  for (const path of calleesFirst(question.workspace, files)) {
    await emitTask(path, pkg, scope, diagnosis, stem, recording);
  }
}

function findTsConfig({ directory }: Package): string | undefined {
  return ['tsconfig.json', 'jsconfig.json'].find((name) =>
    existsSync(join(question.workspace, directory, name)),
  );
}

/**
 * Whether the package or a parent directory has a `node_modules`. Also true if it declares no
 * dependencies.
 */
function areDependenciesInstalled({ directory }: Package): boolean {
  const at = directory === '' ? [] : directory.split('/');
  const above = Array.from({ length: at.length + 1 }, (_, i) =>
    join(question.workspace, ...at.slice(0, i)),
  );
  const manifest = join(question.workspace, directory, 'package.json');
  const { dependencies, devDependencies } = existsSync(manifest)
    ? (JSON.parse(readFileSync(manifest, 'utf8')) as Manifest)
    : {};
  return (
    Object.keys({ ...dependencies, ...devDependencies }).length === 0 ||
    above.some((path) => existsSync(join(path, 'node_modules')))
  );
}

function reportDiagnosis(
  pkg: Package,
  files: readonly string[],
  { items, compiler, coverage }: DiagnoseAnswer,
  ms: number,
): void {
  const where = pkg.directory === '' ? '' : `${pkg.directory}: `;
  const what =
    mode === 'strict'
      ? 'errors under checkJs and strict'
      : "errors under the repository's own tsconfig.json";
  const errorsByFile = new Map<string, number>();
  for (const { path } of items) errorsByFile.set(path, (errorsByFile.get(path) ?? 0) + 1);
  const worst = [...errorsByFile]
    .toSorted((a, b) => b[1] - a[1])
    .slice(0, 5)
    .map(([path, n]) => `${path} ${n}`)
    .join(', ');

  if (items.length > 0) {
    emit({
      finding: {
        kind: 'type-error',
        title: `${where}${items.length} ${what} in ${errorsByFile.size} of ${files.length} source files`,
        detail: `${worst}; ${compiler}, ${ms} ms; errors in tests and generated files are not counted`,
        path: null,
        line: null,
        show: showCommand({
          mode,
          directory: pkg.directory,
          files,
          failing: [...errorsByFile.keys()],
          compiler,
          config: findTsConfig(pkg),
        }),
      },
    });
  }

  emit({
    measure: {
      name: mode === 'strict' ? 'strict-errors' : 'type-errors',
      value: items.length,
      unit: 'errors',
      text: `${where}${items.length} ${what}${mode === 'own' ? ', in source files (tests are not counted)' : ''}`,
    },
  });

  if (coverage !== null && coverage.identifiers > 0) {
    const share = Math.round((1000 * coverage.typed) / coverage.identifiers) / 10;
    emit({
      measure: {
        name: 'type-coverage',
        value: share,
        unit: '%',
        text: `${where}${coverage.typed} of ${coverage.identifiers} identifiers have a known type`,
      },
    });
  }
}

/** Returns a test command to show the user, or `npm test` if the real one is too long. */
function testLine(commands: readonly string[]): string {
  const line = commands.at(-1) ?? 'npm test';
  return line.length > SHOWN_MAX ? 'npm test' : line;
}

/**
 * Runs the tests with instrumented sources, and saves the recording as `name` in the shared
 * directory. Returns that name and the test commands. If nothing was recorded, it reports that and
 * returns null.
 */
async function recordTests(
  pkg: Package,
  files: readonly string[],
  name: string,
): Promise<{ readonly name: string; readonly commands: readonly string[] } | null> {
  const commands = unitTestLines(question.workspace, pkg.directory, question.checks);
  if (commands.length === 0) {
    emit({
      note: `${pkg.name}: no test command was found, so no type can be checked against real values`,
    });
    return null;
  }

  const began = now();
  const budgetMs = timeLeft() * RECORDING_SHARE;
  const run = (lines: readonly string[], deadlineMs: number): Promise<Recording> =>
    recordTestValues({
      workspace: question.workspace,
      package: pkg.directory,
      files,
      commands: lines,
      deadlineMs: Math.max(0, Math.floor(deadlineMs)),
    });

  let recording = await run(commands, budgetMs);
  if (countRecordedFunctions(recording) === 0) {
    // A runner that builds or lints first may never reach the tests, so retry with Node's built-in
    // runner.
    const direct = nodeTests(pkg);
    if (direct !== null) recording = await run([direct], budgetMs - (now() - began));
  }

  const functions = Object.values(recording.files).flatMap((file) => file.functions);
  const recordedCount = countRecordedFunctions(recording);
  const ran = recording.commands.map((line) => truncateAfter(line, 100)).join(' && ');
  for (const note of recording.notes.slice(0, 5)) {
    emit({ note: `${pkg.name}: ${note.slice(0, 300)}` });
  }
  emit({
    measure: {
      name: 'functions-seen',
      value: recordedCount,
      unit: 'functions',
      text: `${recordedCount} of ${functions.length} functions returned without throwing under ${ran}, in ${Math.round(now() - began)} ms`,
    },
  });

  if (recordedCount === 0) return null;
  writeFileSync(join(question.shared, name), JSON.stringify(recording));
  return { name, commands: recording.commands };
}

function countRecordedFunctions(recording: Recording): number {
  return Object.values(recording.files).reduce(
    (sum, { functions }) => sum + functions.filter((slot) => slot !== null).length,
    0,
  );
}

/**
 * Returns a `node --test` command for the package's tests that use that runner, or null if there
 * are none.
 */
function nodeTests(pkg: Package): string | null {
  const tests = pkg.tests
    .filter(
      (path) =>
        /\.[cm]?js$/.test(path) &&
        /['"](?:node:)?test['"]/.test(readFileSync(join(question.workspace, path), 'utf8')),
    )
    .slice(0, TEST_FILES_MAX);
  const inside = tests.map((path) =>
    pkg.directory === '' ? path : path.slice(pkg.directory.length + 1),
  );
  return inside.length === 0 ? null : `node --test ${inside.map(shellWord).join(' ')}`;
}

async function emitTask(
  path: string,
  pkg: Package,
  scope: PackageScope,
  { items }: DiagnoseAnswer,
  stem: string,
  recording: string | null,
): Promise<void> {
  const fileErrors = items.filter((item) => item.path === path);
  if (fileErrors.length === 0 || taskCount >= TASKS_MAX) return;
  if (!(await isFixable(path, scope, recording))) return;
  taskCount += 1;
  const errors = fileErrors
    .slice(0, ERRORS_SHOWN)
    .map(({ line, column, code, message }) =>
      `${path}:${line}:${column} TS${code} ${message}`.slice(0, ERROR_LENGTH),
    );
  const input: TaskInput = {
    file: path,
    package: pkg.directory,
    mode,
    sources: `${stem}-sources.json`,
    recording,
    errors,
  };
  emit({
    task: {
      id: uniqueTaskId(path),
      title: mode === 'strict' ? `Add types to ${path}` : `Fix type errors in ${path}`,
      text: taskText(path),
      needs: [],
      claims: [path],
      checks: [],
      agent: null,
      estimate: 2000 + 100 * fileErrors.length,
      rivals,
      judge,
      // The task need not repair a failing check.
      mends: null,
      input: JSON.stringify(input),
    },
  });
}

/**
 * Whether a task for this file could succeed. The two built-in agents, `recorder` and `infer`, are
 * tried in advance, to avoid creating a task that neither can do. The answer is assumed to be yes
 * if any other agent takes part, or if there is no time to try.
 */
async function isFixable(
  path: string,
  scope: PackageScope,
  recording: string | null,
): Promise<boolean> {
  if (
    rivals.some((rival) => !/^(?:recorder|infer)(?:-own)?$/.test(rival)) ||
    timeLeft() < PROPOSALS_MS
  ) {
    return true;
  }
  for (const agent of ['recorder', 'infer'] as const) {
    if (agent === 'recorder' && recording === null) continue;
    const answer = await queryCompiler({
      op: 'annotate',
      scope,
      agent,
      file: path,
      recording: recording === null ? null : join(question.shared, recording),
      cpuMsMax: PROPOSALS_MS,
    });
    if (answer.closed.length > 0) return true;
  }
  return false;
}

/**
 * Returns the task text. It becomes the commit body, so it states only the request. The errors are
 * in the task's input.
 */
function taskText(path: string): string {
  const what =
    mode === 'strict'
      ? `Add accurate JSDoc types to ${path}, in the style of the file. Do not change any code.`
      : `Fix the compiler errors in ${path} under the repository's own compiler options.`;
  return `${what}\n\nEvery type is checked against the values that the tests pass at run time; any, object, Function and casts are rejected.`;
}

/**
 * Returns a unique task id such as `types-lib-parse-url`, adding a number if two paths give the
 * same id.
 */
function uniqueTaskId(path: string): string {
  const bare = path
    .replace(/\.[cm]?[jt]sx?$/, '')
    .replace(/[^\w]+/g, '-')
    .replace(/^-/, '');
  const stem = `${mode === 'strict' ? 'types' : 'type-errors'}-${bare}`.slice(0, 190);
  let id = stem;
  for (let nth = 2; ids.has(id); nth++) id = `${stem}-${nth}`;
  ids.add(id);
  return id;
}
