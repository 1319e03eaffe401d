/**
 * Runs one check in one checkout, without network and within limits, and derives a verdict from its
 * exit status and output. Whether that verdict lets a change land is decided elsewhere.
 */
import { readdir, realpath } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { isErrorOutsideTests } from '../../contracts/completion.ts';
import type { Blobs } from '../../../../runtime/embedded/blobs.ts';
import type { Exec, ExecResult, Sandbox } from '../../../../runtime/embedded/exec.ts';
import {
  localRegistryPorts,
  registryConfiguration,
} from '../../workspace/io/environment/credentials.ts';
import { childEnv, freePort } from '../../workspace/io/environment/env.ts';
import { languageEnv } from '../../workspace/io/environment/languages.ts';
import {
  editableHook,
  installHookCommand,
} from '../../workspace/io/environment/languages-editable.ts';
import type { TreeDependencies } from '../../workspace/io/environment/tree-dependencies.ts';
import { errorLines, firstFailureMessage, OFFLINE, READ_ONLY } from './error-messages.ts';
import { withRunnerHooks } from './events/hooks.ts';
import { stepScript } from './jobs/step-script.ts';
import { watchReports } from './reports/junit-reports.ts';
import { compileError, isLoadFailure } from './parse/crashes.ts';
import { readFailures } from './parse/failures.ts';
import { parseOutput, type ParsedOutput } from './parse/index.ts';
import { extractClues } from './sandbox-causes.ts';
import { watchSarif, withScan } from './reports/sarif-reports.ts';
import { type JobResult, withJob } from './services/with-job.ts';
import { describeSkips } from './skipped-tests.ts';
import { notRunVerdict, type Obstacle, type Verdict } from './verdicts.ts';

export interface Checkout {
  /** The clone. Checks run inside it and may write to it. */
  readonly directory: string;
  /** The user's working tree, which provides the installed dependencies. */
  readonly source: string;
  /** TMPDIR and caches of this checkout. */
  readonly temp: string;
  /** The variables and directories of dependencies that were installed for this tree. */
  readonly dependencies?: Omit<TreeDependencies, 'notes' | 'problem'>;
}

export interface RunCheckOptions {
  readonly exec: Exec;
  readonly blobs: Blobs;
  readonly sandbox: Sandbox['mode'];
  /** The user's environment. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The names of additional variables of `env` that the check receives. */
  readonly passEnv: readonly string[];
  readonly signal: AbortSignal;
  /** False for checks. True for the user's `setup` command, which may download. */
  readonly network?: boolean;
  /** The services, variables and earlier steps of the command. A check has its own. */
  readonly job?: work.CheckJob | undefined;
  /**
   * For a step of a job: resolves when the earlier steps have ended, with what runs a program in
   * their sandbox.
   */
  readonly awaitTurn?: () => Promise<Exec>;
}

/**
 * How much output is parsed, enough for about 100,000 test names. If a check prints more, only its
 * counts are used.
 */
const READ_BYTES_MAX = 8 * 1024 * 1024;
/**
 * A step that needs a registry, such as `npm publish`, would otherwise keep trying for more than a
 * minute.
 */
const NO_RETRIES = {
  npm_config_fetch_retries: '0',
  pnpm_config_fetch_retries: '0',
  PIP_RETRIES: '0',
  CARGO_NET_RETRY: '0',
};
/** A check that prints more than this is stopped, since it is broken or would fill the disk. */
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;
const TAIL_BYTES = 4096;
const CAUSE_MAX = 500;
/**
 * Only the start of the output is searched for the cause, since a program that cannot start reports
 * that immediately.
 */
const CAUSE_TEXT_MAX = 64 * 1024;

/**
 * Runs the check and builds its verdict from its runners' events, its output and any JUnit or SARIF
 * report. A failed verdict also gets `clues`: the output lines that may indicate a cause outside
 * the code, such as a refused connection.
 */
export async function runCheck(
  spec: work.CheckSpec,
  checkout: Checkout,
  options: RunCheckOptions,
): Promise<Verdict> {
  const lacksSandbox = spec.step !== undefined && options.sandbox !== 'full';
  const obstacle = lacksSandbox ? 'needs the full sandbox' : spec.step?.obstacle;
  if (obstacle !== undefined) {
    return { ...notRunVerdict(`the step ${obstacle}`), check: spec.name, obstacle: 'step' };
  }

  const watch = () =>
    Promise.all([watchReports(spec, checkout.directory), watchSarif(spec, checkout)]);
  let [readNewReports, readNewScan] = await watch();
  const exec: Exec = async (argv, given) => {
    if (options.awaitTurn === undefined) return options.exec(argv, given);
    const inJob = await options.awaitTurn();
    [readNewReports, readNewScan] = await watch();
    return inJob(argv, given);
  };

  const passedNames = options.passEnv.filter((name) => name in options.env);
  const script = spec.step && (await stepScript(spec, spec.step, checkout, passedNames));
  const sharesSandbox = options.awaitTurn !== undefined;
  // A step sets its own variables, and its job has started the services.
  const services = spec.job && !sharesSandbox ? { ...spec.job, env: {}, before: [] } : undefined;
  const job = script === undefined ? spec.job : services;
  const { command, variables } = script ?? { command: spec.command, variables: '' };
  const run = (hooked: string): Promise<ExecResult> =>
    runInCheckout(
      variables + hooked,
      spec.directory,
      checkout,
      { ...options, exec, job },
      spec.timeout,
    );
  const { result, logs, cpuMs } = await withRunnerHooks(
    { ...spec, command, sharesSandbox },
    checkout.temp,
    run,
  );

  const { stdout, stderr } = result;
  const directories = [
    await realpath(checkout.directory).catch(() => ''),
    checkout.directory,
    checkout.temp,
  ];
  const parsedOutput = await parseOutput({ stdout, stderr, logs, directories, kind: spec.kind });
  const output =
    parsedOutput.text.trim() === '' ? null : await options.blobs.put(parsedOutput.text);

  const reports = await readNewReports();
  // A usable JUnit report replaces the other test results. Only events tell what it leaves out.
  const { text, findings, report = { unreached: [], gaps: [] } } = parsedOutput;
  const isUsable = reports !== null && !('problem' in reports);
  const results = isUsable ? { ...reports, text, findings, report } : parsedOutput;
  const baseVerdict = await deriveVerdict(spec, result, results, checkout);

  // Test output could contain text that looks like SARIF. A check that runs tests is therefore read
  // as SARIF only if it declares a report.
  const hasTests = baseVerdict.tests !== null || baseVerdict.counts !== null;
  const scan = hasTests && spec.sarif === undefined ? null : await readNewScan(result);
  let verdict: Verdict = scan === null ? baseVerdict : withScan(baseVerdict, scan);
  if (results.skipped) {
    const skips = await describeSkips(results.skipped, spec, checkout.directory);
    verdict = { ...verdict, skips };
  }
  if (cpuMs !== null) verdict = { ...verdict, cpuMs };

  if (verdict.status !== 'green') {
    // This verdict, or a stored baseline from text, may have no complete list of tests. The failing
    // ones are then compared.
    const mayLackNames = verdict.tests === null || verdict.files !== undefined;
    if (mayLackNames && verdict.counts !== null) {
      verdict = { ...verdict, failing: readFailures(text) };
    }
    return { ...verdict, output, clues: extractClues(text) };
  }
  // Without the expected JUnit report, there is no evidence that the tests ran.
  if (reports !== null && 'problem' in reports) {
    return {
      ...verdict,
      output,
      status: 'unavailable',
      cause: reports.problem.slice(0, CAUSE_MAX),
      obstacle: 'junit-report',
    };
  }
  return { ...verdict, output };
}

/** Runs a shell command in the checkout: a check, or the user's `setup` command. */
export async function runInCheckout(
  command: string,
  directory: string,
  checkout: Checkout,
  options: RunCheckOptions,
  timeoutMs: number,
): Promise<JobResult> {
  const isSetup = options.network === true;
  const language = await languageEnv(
    checkout.directory,
    checkout.source,
    directory,
    checkout.temp,
    options.env,
    { hasOwnPython: checkout.dependencies?.hasOwnPython === true, isSetup },
  );
  const isOffline = !isSetup && options.sandbox !== 'none';
  const retrySettings = isOffline ? NO_RETRIES : {};
  const env = childEnv({
    from: options.env,
    temp: checkout.temp,
    port: await freePort(),
    passEnv: options.passEnv,
    bins: language.bins,
    extra: { ...retrySettings, ...language.extra, ...checkout.dependencies?.env },
  });

  // An editable Python install (`pip install -e`) points to the user's working tree. An import hook
  // redirects it to the clone. `editableSites` are the package directories that have such installs.
  const sites = options.sandbox === 'full' ? language.editableSites : [];
  let hook: string | null = null;
  if (language.editableSites.length > 0) {
    hook = await editableHook(checkout.directory, checkout.source, checkout.temp);
  }
  if (hook !== null) env.PYTHONPATH = [hook, env.PYTHONPATH ?? []].flat().join(delimiter);
  const prelude = hook === null ? '' : installHookCommand(hook, sites);

  const layers = [...(checkout.dependencies?.directories ?? []), ...sites];
  // A setup command may have to log in to a registry.
  const readable = [...layers];
  if (isSetup) readable.push(...registryConfiguration(options.env));

  const { job } = options;
  const exec = job ? withJob(options.exec, job, { root: checkout.directory }) : options.exec;
  return exec(['/bin/sh', '-c', prelude + command], {
    cwd: join(checkout.directory, directory),
    env,
    timeoutMs,
    keepBytes: READ_BYTES_MAX,
    outputBytesMax: OUTPUT_BYTES_MAX,
    sandbox: {
      mode: options.sandbox,
      writable: [checkout.directory, checkout.temp],
      ...(readable.length === 0 ? {} : { layers, readable }),
      network: options.network ?? false,
      ports: isSetup ? localRegistryPorts(options.env, checkout.source) : [],
      home: env.HOME!, // older tools keep state in HOME: nyc, coverage, browsers
    },
    signal: options.signal,
  });
}

/** Derives a verdict from a finished process. Exported for tests with recorded output. */
export async function deriveVerdict(
  spec: Pick<work.CheckSpec, 'name' | 'kind' | 'command' | 'timeout' | 'directory'>,
  result: Pick<
    JobResult,
    'ended' | 'exitCode' | 'signalName' | 'durationMs' | 'error' | 'truncated' | 'lacksService'
  >,
  parsedOutput: ParsedOutput,
  checkout: Pick<Checkout, 'directory'>,
): Promise<Verdict> {
  const { text, report, files } = parsedOutput;
  const isTruncated = result.truncated && report === undefined;
  const runsTests =
    spec.kind === 'tests' || parsedOutput.tests !== null || parsedOutput.counts !== null;
  const ignoresFindings = isTruncated || (runsTests && result.exitCode === 0);
  const verdict = {
    check: spec.name,
    exitCode: result.exitCode,
    // Truncated output has lost test names, so only the summary counts at its end can be trusted.
    tests: isTruncated ? null : parsedOutput.tests,
    counts: parsedOutput.counts,
    ...(report && { report }),
    ...(files && { files }),
    findings: ignoresFindings ? [] : parsedOutput.findings,
    durationMs: result.durationMs,
    cached: false,
    tail: tail(text),
    output: null,
  };
  const withStatus = (status: work.CheckVerdict['status'], cause: string): work.CheckVerdict => ({
    ...verdict,
    status,
    cause: cause.slice(0, CAUSE_MAX),
  });
  const stopped = (status: work.CheckVerdict['status'], cause: string): work.CheckVerdict => ({
    ...withStatus(status, cause),
    exitCode: null,
  });

  if (result.ended === 'not-started') {
    const notStarted = withStatus('unavailable', `it could not be started: ${result.error}`);
    return result.lacksService === true ? { ...notStarted, obstacle: 'service' } : notStarted;
  }
  if (result.ended === 'timed-out') {
    const watches =
      /watching for file changes|waiting for file changes|press (?:h|q|w) to|watch usage/i.test(
        text,
      );
    const limit = `it did not finish within ${Math.round(spec.timeout / 1000)} s`;
    const reason = watches ? ' because it watches for changes' : '';
    const remedy = 'name a command that exits under checks: in skein.yaml, or raise its `minutes`';
    return withStatus('timed-out', `${limit}${reason}: ${remedy}`);
  }
  if (result.ended === 'output-limit') {
    return stopped('red', `it printed more than ${OUTPUT_BYTES_MAX / 1024 / 1024} MiB`);
  }

  // A check that was killed by a resource limit or by SIGKILL has no meaningful result. Mark it
  // `unavailable`, a status that is never cached.
  if (result.ended === 'over-limit') return stopped('unavailable', result.error);
  if (result.signalName === 'SIGKILL' || result.exitCode === 128 + 9) {
    const cause =
      'it was killed, most often because memory ran out: run with fewer agents (--max-agents)';
    return { ...stopped('unavailable', cause), wasKilled: true };
  }
  if (result.ended === 'signal' || result.ended === 'cancelled') {
    const cause = `it was killed by ${result.signalName ?? 'a signal'}`;
    return { ...stopped('red', cause), wasKilled: true };
  }
  if (result.exitCode === 0) return withStatus('green', '');

  const errors = errorLines(text.slice(0, CAUSE_TEXT_MAX));
  // Some runners count a file that fails to load as a failing test.
  const { passed = 0, failed = 0 } = verdict.counts ?? {};
  const hasRunTests = passed > 0 || failed > verdict.findings.filter(isLoadFailure).length;
  if (verdict.tests === null) {
    const missing = findMissingModule(errors);
    if (missing !== null) {
      return { ...withStatus('unavailable', missing.cause), obstacle: missing.obstacle };
    }
    const cause = await findStartFailure(
      spec,
      result.exitCode,
      errors,
      hasRunTests,
      checkout.directory,
    );
    if (cause !== null) return withStatus('unavailable', cause);
  }

  const readOnlyError = errors.find((line) => READ_ONLY.test(line));
  if (readOnlyError !== undefined && !readOnlyError.includes(checkout.directory)) {
    return withStatus(
      'red',
      `it writes outside its clone, which the sandbox keeps read-only (--no-sandbox allows it): ${readOnlyError}`,
    );
  }

  const hasCrashed = runsTests && !verdict.findings.every(isErrorOutsideTests);
  const outside = hasRunTests ? verdict.findings.filter(isErrorOutsideTests).join('; ') : '';
  const crash = hasCrashed ? compileError(text) || firstError(text) : outside;
  return withStatus(
    'red',
    crash || describeFailures(verdict, text) || firstError(text) || `exit code ${result.exitCode}`,
  );
}

/**
 * Returns why the check could not run at all, as opposed to failing on the code, or null if it ran.
 * `errors` are the `errorLines` of its output. Once tests have run, an error that a test itself
 * could raise is an ordinary failure.
 */
async function findStartFailure(
  spec: Pick<work.CheckSpec, 'kind' | 'directory'>,
  exitCode: number | null,
  errors: readonly string[],
  hasRunTests: boolean,
  clone: string,
): Promise<string | null> {
  const text = errors.join('\n');
  const notFound =
    /(?:^|\n)(?:\/bin\/)?(?:sh|bash|dash|env): (?:line )?(?:\d+: )?(?:exec: )?['‘"]?([^\s:'’"]+)['’"]?: (?:command not found|not found|No such file or directory)/.exec(
      text,
    );
  const makeNotFound =
    /^g?make(?:\[\d+\])?: ([^\s:]+): (?:Command not found|No such file or directory)$/m.exec(text);
  if (exitCode === 127 || /^g?make(?:\[\d+\])?: \*\*\* .*\bError 127$/m.test(text)) {
    return `${notFound?.[1] ?? makeNotFound?.[1] ?? 'its command'}: not found; install it or the dependencies that provide it`;
  }

  const denied =
    /(?:^|\n)(?:\/bin\/)?(?:sh|bash|dash): (?:line )?(?:\d+: )?(\S+): (?:Permission denied|cannot execute)/.exec(
      text,
    );
  if (exitCode === 126 || (denied !== null && !hasRunTests)) {
    return `${denied?.[1] ?? 'its command'}: permission denied`;
  }

  const python = /(?:^|\n)\S*python[\d.]*: No module named (\S+)/.exec(text);
  if (python !== null && !hasRunTests) {
    return `Python has no module ${python[1]}: install it in the virtual environment`;
  }
  if (/Failed to launch (?:the|local) browser|browserType\.launch: /.test(text)) {
    const why = /\bERROR:\S+\] ([^\n]+)/.exec(text)?.[1];
    const detail = why === undefined ? '' : `: ${why}`;
    return `its browser does not start here${detail}`;
  }

  const download = findDownloadFailure(errors, hasRunTests);
  if (download !== null) return download;

  const script =
    /npm (?:ERR!|error) Missing script: "?([^"\n]+)"?/.exec(text) ??
    /ERR_PNPM_NO_SCRIPT\S*\s+Missing script: (\S+)/.exec(text);
  if (script !== null) return `package.json has no script ${script[1]}`;

  if (hasRunTests) return null;
  // An empty require stack means that Node's entry file is missing, rather than a later import.
  const entry = /Error: Cannot find module '([^']+)'[\s\S]{0,4000}?requireStack: \[\]/.exec(text);
  if (entry !== null) return `${entry[1]} does not exist`;
  const target = /(?:^|\n)make: \*\*\* No rule to make target ['‘`"]([^'’`"]+)/.exec(text)?.[1];
  if (target !== undefined && !target.includes('.')) return `the Makefile has no target ${target}`;

  return spec.kind === 'tests' ? findMissingImport(text, clone, spec.directory) : null;
}

/** Describes the Go module or Maven artifact that the check lacks, or returns null. */
function findMissingModule(
  errors: readonly string[],
): { cause: string; obstacle: Obstacle } | null {
  const text = errors.join('\n');
  if (/^\S+\.go:\d+:\d+: .*(?:dial tcp|GOPROXY=off)/m.test(text)) {
    const cause = 'a Go module is not on this machine, and checks have no network: go mod download';
    return { cause, obstacle: 'go-module' };
  }
  const artifact =
    /^\[ERROR\].* in offline mode and the artifact (\S+) has not been downloaded|^\[ERROR\] No plugin found for prefix (\S+)/m.exec(
      text,
    );
  if (artifact === null) return null;
  const cause = `Maven lacks ${artifact[1] ?? artifact[2]}, and checks have no network`;
  return { cause, obstacle: 'maven-artifact' };
}

/** Describes what else the check would have to download, or returns null. */
function findDownloadFailure(errors: readonly string[], hasRunTests: boolean): string | null {
  const text = errors.join('\n');
  const gradleArtifact =
    /No cached version (?:of|listing for) (\S+) available for offline mode/.exec(text);
  if (gradleArtifact !== null) {
    return `Gradle lacks ${gradleArtifact[1]}, and checks have no network: run gradle test once`;
  }

  const offline = hasRunTests ? '' : errors.filter((line) => OFFLINE.test(line)).join('\n');
  if (offline !== '') {
    const host =
      /(?:getaddrinfo E\w+|resolve host:?|Unknown host|UnknownHostException:|: lookup) '?([\w.-]+)/.exec(
        offline,
      )?.[1];
    const detail = host === undefined ? '' : ` (${host})`;
    return `it needs the network${detail}, which checks do not have`;
  }

  const crate = /error: no matching package named `([\w-]+)` found[\s\S]{0,1000}offline mode/.exec(
    text,
  );
  if (crate !== null) {
    return `the crate ${crate[1]} is not on this machine, and checks have no network: cargo fetch`;
  }
  if (text.includes('rustup could not choose a version of')) {
    return 'rustup has no toolchain here: rustup default stable';
  }
  return null;
}

/** Describes a package that the tests import and that is not installed, or returns null. */
async function findMissingImport(
  text: string,
  clone: string,
  directory: string,
): Promise<string | null> {
  const [, needed] =
    /Cannot find (?:package|module) '((?:@[\w.-]+\/)?[\w][\w.-]*)(?:\/[^']*)?'/.exec(text) ?? [];
  if (needed !== undefined && !(await isPackageInstalled(clone, directory, needed))) {
    return `the package ${needed} is not installed`;
  }

  const [, imported, part = ''] =
    /(?:^|\n)(?:E\s+)?ModuleNotFoundError: No module named '(\w+)([\w.]*)/.exec(text) ?? [];
  if (imported === undefined || (await hasModule(join(clone, directory), imported))) return null;
  if (await hasModule(join(clone, directory, 'src'), imported)) {
    return `the repository's own package ${imported} is not installed: pip install -e .`;
  }
  const alternative = part === '' ? '' : 'correct the import, or ';
  return `Python has no module ${imported}${part}: ${alternative}install it in the virtual environment`;
}

/** Whether Python would find the module in that directory. */
async function hasModule(directory: string, name: string): Promise<boolean> {
  const names = await readdir(directory).catch((): string[] => []);
  return names.includes(name) || names.includes(`${name}.py`);
}

async function isPackageInstalled(
  clone: string,
  directory: string,
  name: string,
): Promise<boolean> {
  let at = directory;
  for (;;) {
    const files = await readdir(join(clone, at, 'node_modules', name)).catch(() => null);
    if (files !== null) return true;
    if (at === '') return false;
    at = at.includes('/') ? at.slice(0, at.lastIndexOf('/')) : '';
  }
}

/**
 * How many failing tests `describeFailures` names, and how much of `CAUSE_MAX` their names may
 * take.
 */
const FAILURES_NAMED = 2;
const NAMES_CHARS_MAX = 320;

/**
 * Names the first failing tests and the first error, omitting suites that fail only because of
 * those tests. Returns '' if no test passed and no error was recognised, since another line of the
 * output is then more useful.
 */
function describeFailures(
  { tests, counts }: Pick<work.CheckVerdict, 'tests' | 'counts'>,
  text: string,
): string {
  const results = Object.entries(tests ?? {});
  let failed = results.filter(([, state]) => state === 'fail').map(([name]) => name);
  if (tests === null && counts !== null) failed = readFailures(text);
  const leafFailures = failed.filter(
    (name) => !failed.some((other) => other.startsWith(`${name} > `)),
  );
  const [first] = leafFailures;
  if (first === undefined) return '';
  const error = firstFailureMessage(text);
  if (error === '' && !results.some(([, state]) => state === 'pass')) return '';

  let named = leafFailures.slice(0, FAILURES_NAMED);
  if (named.join('; ').length > NAMES_CHARS_MAX) named = [truncate(first, NAMES_CHARS_MAX)];
  const parts = [...named];
  if (leafFailures.length > named.length) {
    parts.push(`and ${leafFailures.length - named.length} more`);
  }
  if (error !== '') parts.push(`first error: ${error}`);
  return truncate(`fails: ${parts.join('; ')}`, CAUSE_MAX);
}

/** Returns the first line that describes an error, for one-line reports. */
function firstError(text: string): string {
  const line = text.split('\n').find(describesError) ?? '';
  return line.trim().slice(0, 300);
}

function describesError(line: string): boolean {
  if (/^\s*(?:✖|✕|×) /.test(line)) return true;
  // Passing tests and numbered lines of quoted source may contain words like "Error".
  if (/^\s*(?:✔|✓|√|ok |(?:> *)?\d+ +[│|])/.test(line)) return false;
  return /(?:^|\s|\()(?:\w*Error|error|FAIL(?:ED)?|not ok|✖|✕|×|panicked)\b/.test(
    line.slice(0, 1000),
  );
}

function tail(text: string): string {
  const bytes = Buffer.from(text.trimEnd(), 'utf8');
  if (bytes.length <= TAIL_BYTES) return bytes.toString('utf8');
  const end = bytes.subarray(bytes.length - TAIL_BYTES).toString('utf8');
  // Truncating inside a character leaves replacement characters at the start, so drop them.
  return end.replace(/^\uFFFD+/, '');
}
