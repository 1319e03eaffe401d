/**
 * Implements the activities that run a goal's programs in private, sandboxed checkouts without
 * network. `work.probe` runs a probe, which reports findings, measurements and tasks. `work.vet`
 * evaluates a candidate change before the full checks, with the task's judge and the affected
 * tests. This file parses and bounds their output, and the run actor decides what to do with it.
 *
 * A program's input is called its `question`. A judge answers with the findings that the change
 * fixed (`closed`) and any reasons to reject it (`refused`). In results, `more` counts the items
 * that were dropped because of a size limit.
 */
import { mkdir, open, realpath, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import {
  ActivityError,
  type ActivityFunction,
  type ActivityIo,
} from '../../../../runtime/embedded/activity.ts';
import { lineSplitter } from '../../agents/io/lines.ts';
import type { Checkout, RunCheckOptions } from '../../checks/io/run.ts';
import type { Checks } from '../../checks/io/checker.ts';
import { plainChecks } from '../../checks/io/selection/runner-command.ts';
import { readVerdicts } from '../../checks/io/verdicts.ts';
import { textCache, verdictKey } from '../../checks/io/verdict-cache.ts';
import { TreeEditor } from '../../checks/io/mixed-trees.ts';
import { childEnv } from '../../workspace/io/environment/env.ts';
import { languageEnv } from '../../workspace/io/environment/languages.ts';
import type { ExecResult } from '../../../../runtime/embedded/exec.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { runAffectedTests, slowChecks, listTrackedFiles, UNTESTED } from './affected-tests.ts';
import { readJudgeAnswer, readProbeLine } from './probe-output.ts';

const FINDINGS_MAX = 500;
const TASKS_MAX = 500;
const MEASURES_MAX = 100;
const NOTES_MAX = 50;
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
const KEEP_BYTES = 4 * 1024 * 1024;
// A judge takes 0.3 s with a warm compiler, and about 20 s cold on a large package.
const JUDGE_MS_MAX = 120_000;
const FAILURE_MAX = 16 * 1024;
const HEAD_BYTES = 8192; // enough to find a "generated" marker below a long licence header
const ATTRIBUTES_BYTES = 64 * 1024;
const FILES_MAX = 50_000;
const CHANGED_MAX = 500;
const LISTING_BYTES = 32 * 1024 * 1024;

/** One `.gitattributes` file. */
export interface Attributes {
  /** Relative to the repository root, which is ''. */
  readonly directory: string;
  readonly text: string;
}

export interface ProbeDependencies {
  readonly checks: Checks;
  readonly places: Places;
  /**
   * Returns the environment variables with the socket paths of the run's services, which are
   * long-running helpers such as a compiler server.
   */
  readonly services: () => Promise<Readonly<Record<string, string>>>;
  /**
   * Given the repository's paths and attribute files, returns a predicate for whether a file is
   * hand-written. The predicate takes the file's path and first bytes.
   */
  readonly handWritten: (
    paths: readonly string[],
    attributes: readonly Attributes[],
  ) => (path: string, head: string) => boolean;
  readonly failureText: (violations: readonly work.Violation[]) => string;
  /** Skein's version. It is part of the cache key, so results of another version are not reused. */
  readonly version: string;
  /** Called with each finding as it is printed, before it is durable, for live display. */
  readonly onFinding?: (probe: string, finding: work.Finding) => void;
  readonly onProgress?: (probe: string, done: number, of: number) => void;
}

/**
 * Returns the directory where probes leave files for agents and judges. It is deleted together with
 * the run's clones.
 */
export function sharedDirectory(places: Places, run: string): string {
  return join(places.workspaces(run), 'shared');
}

/** A cached probe result. */
interface CachedProbeResult {
  readonly result: work.ProbeResult;
  /** The time limit that the probe had, in ms. */
  readonly allowed: number;
}

/**
 * A cached result that has notes is usually incomplete for lack of time. Such a probe is rerun if
 * its time limit has grown by this factor.
 */
const RERUN_TIME_FACTOR = 1.25;

/** Runs a probe in a fresh checkout, or returns its cached result. */
export function probeActivity(
  deps: ProbeDependencies,
): ActivityFunction<work.ProbePayload, work.ProbeResult> {
  return async (payload, io) => {
    const began = performance.now();
    const { probe } = payload;
    const changes = await recentChangeCounts(payload.repository, payload.commit, io);
    const key = await probeCacheKey(payload, changes, deps, io);
    const timeoutMs = Math.min(probe.timeout, Math.max(1000, payload.budget));

    const cached = key === null ? null : await textCache(deps.places.verdicts).get(key);
    if (cached !== null) {
      const { result: answer, allowed } = JSON.parse(cached) as CachedProbeResult;
      if (answer.notes.length === 0 || timeoutMs < allowed * RERUN_TIME_FACTOR) {
        for (const finding of answer.findings) deps.onFinding?.(probe.name, finding);
        return { ...answer, durationMs: Math.round(performance.now() - began) };
      }
    }

    const shared = await ensureDirectory(sharedDirectory(deps.places, payload.run));
    const { result, broke: crashed } = await deps.checks.withCheckout(
      payload,
      `probe ${probe.name}`,
      io,
      async (checkout, options, { failed }) => {
        if (failed !== null) throw new ActivityError(failed.cause, { retryable: false });
        const question: work.ProbeQuestion = {
          goal: probe.goal,
          argument: probe.argument,
          workspace: checkout.directory,
          files: await listHandWritten(checkout.directory, deps, options),
          checks: await plainChecks(payload.checks, payload, io),
          baseline: JSON.parse(
            (await io.blobs.get(payload.baseline)).toString('utf8'),
          ) as work.CheckVerdict[],
          changes,
          shared,
          deadline: Date.now() + timeoutMs,
          sandbox: payload.sandbox,
        };

        const found = new ProbeOutput(probe, deps);
        const lines = lineSplitter((line) => found.add(line));
        const execResult = await runGoalProgram(probe.argv, checkout, options, {
          file: ['SKEIN_PROBE_FILE', question],
          variables: await deps.services(),
          timeoutMs: timeoutMs + 2000, // the probe knows its deadline and should exit by itself
          writable: [shared],
          onStdout: (chunk) => lines.push(chunk),
        });
        lines.end();

        if (io.signal.aborted) {
          throw new ActivityError(`probe ${probe.name} was cancelled`, { retryable: true });
        }
        return {
          result: found.result(execResult, Math.round(performance.now() - began)),
          broke: execResult.ended !== 'timed-out' && execResult.exitCode !== 0,
        };
      },
    );

    if (key !== null && !crashed) {
      await textCache(deps.places.verdicts).put(
        key,
        JSON.stringify({ result, allowed: timeoutMs } satisfies CachedProbeResult),
      );
    }
    return result;
  };
}

/**
 * Returns the cache key of a probe's result, or null if the result may not be cached (`keeps` is
 * false).
 */
async function probeCacheKey(
  payload: work.ProbePayload,
  changes: Readonly<Record<string, number>>,
  deps: ProbeDependencies,
  io: ActivityIo,
): Promise<string | null> {
  const { probe } = payload;
  if (!probe.keeps) return null;
  const checks = await deps.checks.keys(payload, payload.checks, io);
  const words = [probe.name, probe.goal, probe.argument, ...probe.argv, deps.version];
  return verdictKey([
    'probe answer',
    JSON.stringify([words, changes]),
    payload.tree,
    payload.sandbox,
    ...checks,
  ]);
}

/**
 * Accumulates a probe's output line by line, so that the results of an interrupted probe are kept.
 */
class ProbeOutput {
  readonly #probe: work.ProbeSpec;
  readonly #listeners: Pick<ProbeDependencies, 'onFinding' | 'onProgress'>;
  readonly #findings: work.Finding[] = [];
  readonly #tasks: work.TaskSpec[] = [];
  readonly #measures: work.Measure[] = [];
  readonly #notes: string[] = [];
  #droppedCount = 0;
  #firstInvalidLineReason = '';

  constructor(
    probe: work.ProbeSpec,
    listeners: Pick<ProbeDependencies, 'onFinding' | 'onProgress'>,
  ) {
    this.#probe = probe;
    this.#listeners = listeners;
  }

  add(text: string): void {
    const line = readProbeLine(text, this.#probe.goal);
    if (line === null) return;
    if (line.kind === 'progress') {
      this.#listeners.onProgress?.(this.#probe.name, line.done, line.of);
    } else if (line.kind === 'bad') {
      this.#firstInvalidLineReason ||= line.why;
    } else if (line.kind === 'finding' && this.#findings.length < FINDINGS_MAX) {
      this.#findings.push(line.finding);
      this.#listeners.onFinding?.(this.#probe.name, line.finding);
    } else if (line.kind === 'task' && this.#tasks.length < TASKS_MAX) {
      this.#tasks.push(line.task);
    } else if (line.kind === 'measure' && this.#measures.length < MEASURES_MAX) {
      this.#measures.push(line.measure);
    } else if (line.kind === 'note' && this.#notes.length < NOTES_MAX) {
      this.#notes.push(line.note);
    } else {
      this.#droppedCount += 1;
    }
  }

  result(execResult: ExecResult, durationMs: number): work.ProbeResult {
    const stderr = execResult.stderr.toString('utf8').trim().slice(-1000);
    if (execResult.ended === 'not-started') {
      throw new ActivityError(`probe ${this.#probe.name} did not start: ${execResult.error}`, {
        retryable: execResult.retryable ?? false,
      });
    }
    const notes = [...this.#notes];
    if (execResult.ended === 'timed-out') {
      notes.push('it reached its time limit, so its results are incomplete');
    } else if (execResult.exitCode !== 0) {
      const why = `probe ${this.#probe.name} ended with ${execResult.exitCode ?? execResult.ended}: ${stderr}`;
      if (this.#findings.length + this.#tasks.length + this.#measures.length === 0) {
        throw new ActivityError(why, { retryable: execResult.retryable ?? false });
      }
      notes.push(why);
    }
    if (this.#firstInvalidLineReason !== '') {
      notes.push(
        `probe ${this.#probe.name} printed a line that cannot be used: ${this.#firstInvalidLineReason}`,
      );
    }
    return {
      findings: this.#findings,
      more: this.#droppedCount,
      tasks: this.#tasks,
      measures: this.#measures,
      notes: notes.slice(0, NOTES_MAX),
      durationMs,
    };
  }
}

/** Runs a goal's judge and the affected tests on a candidate change, before the full checks. */
export function vetActivity(
  deps: ProbeDependencies,
): ActivityFunction<work.VetPayload, work.VetResult> {
  return async (payload, io) => {
    const began = performance.now();
    // The full checks are the only run of the tests for a change that no goal judges.
    if (payload.task.judge.length === 0) {
      return {
        closed: [],
        more: 0,
        violations: [],
        failure: '',
        testFiles: 0,
        durationMs: Math.round(performance.now() - began),
      };
    }

    // Running the affected tests early pays off only for slow test checks. It is skipped if the run
    // regenerates derived files, because that happens later and the tests may depend on those
    // files.
    const slow =
      payload.regenerates === true
        ? []
        : slowChecks(payload, await readVerdicts(io.blobs, payload.baseline));
    const outcome = await deps.checks.withCheckout(
      payload,
      'vet',
      io,
      async (checkout, options, { failed, problem }) => {
        if (failed !== null) throw new ActivityError(failed.cause, { retryable: false });
        const judged = await judge(payload, deps, io, checkout, options);
        // If the judge rejects the change or finds that it fixes nothing, there is no need to run
        // tests.
        const isDecided = judged.violations.length > 0 || judged.closed.length === 0;
        const tested =
          isDecided || problem !== null
            ? UNTESTED
            : await runAffectedTests(payload, slow, deps.checks, checkout, options, io);
        return {
          ...judged,
          violations: [...judged.violations, ...tested.violations],
          testFiles: tested.files,
        };
      },
    );
    if (io.signal.aborted) {
      throw new ActivityError(`vetting of ${payload.task.id} was cancelled`, { retryable: true });
    }
    const failure =
      outcome.violations.length === 0
        ? ''
        : deps.failureText(outcome.violations).slice(0, FAILURE_MAX);
    return { ...outcome, failure, durationMs: Math.round(performance.now() - began) };
  };
}

type Judged = Pick<work.VetResult, 'closed' | 'more' | 'violations'>;
const NOT_JUDGED: Judged = { closed: [], more: 0, violations: [] };

/**
 * Runs the task's judge in the change's checkout, with read access to a second checkout of the
 * change's base.
 */
async function judge(
  payload: work.VetPayload,
  deps: ProbeDependencies,
  io: ActivityIo,
  checkout: Checkout,
  options: RunCheckOptions,
): Promise<Judged> {
  const { task } = payload;
  const shared = await ensureDirectory(sharedDirectory(deps.places, payload.run));
  const base = {
    ...payload,
    tree: await (await TreeEditor.open(io, deps.places, payload)).readTreeId(payload.base),
  };

  return deps.checks.withCheckout(base, 'vet base', io, async (baseCheckout) => {
    const question: work.JudgeQuestion = {
      workspace: checkout.directory,
      base: baseCheckout.directory,
      task,
      paths: payload.paths,
      shared,
    };
    const result = await runGoalProgram(task.judge, checkout, options, {
      file: ['SKEIN_JUDGE_FILE', question],
      variables: await deps.services(),
      timeoutMs: JUDGE_MS_MAX,
      writable: [],
      readable: [baseCheckout.directory],
    });

    if (io.signal.aborted) {
      throw new ActivityError(`vetting of ${task.id} was cancelled`, { retryable: true });
    }
    if (result.ended === 'not-started') {
      throw new ActivityError(`the judge of ${task.id} did not start: ${result.error}`, {
        retryable: result.retryable ?? false,
      });
    }

    const answer = result.exitCode === 0 ? readJudgeAnswer(result.stdout.toString('utf8')) : null;
    if (answer === null) {
      // If the judge fails, reject the change rather than let it land unjudged.
      const stderr = result.stderr.toString('utf8').trim().slice(-500);
      const how = result.ended === 'exit' ? `exit code ${result.exitCode}` : result.ended;
      return {
        ...NOT_JUDGED,
        violations: [
          { rule: 'refused-by-judge', detail: `it could not be judged (${how}): ${stderr}` },
        ],
      };
    }

    const violations: work.Violation[] = answer.refused.map(({ rule, detail }) => ({
      rule: 'refused-by-judge',
      detail: `${rule}: ${detail}`,
    }));
    return { closed: answer.closed, more: answer.more, violations };
  });
}

interface ProgramOptions {
  readonly file: readonly [variable: string, question: unknown];
  readonly variables: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly writable: readonly string[];
  readonly readable?: readonly string[];
  readonly onStdout?: (chunk: Buffer) => void;
}

/**
 * Runs a goal's program at the root of a checkout. Its input is written to a file that an
 * environment variable names.
 */
async function runGoalProgram(
  argv: readonly string[],
  { directory, source, temp, dependencies }: Checkout,
  options: RunCheckOptions,
  {
    file: [variable, question],
    variables,
    timeoutMs,
    writable,
    readable = [],
    onStdout,
  }: ProgramOptions,
): Promise<ExecResult> {
  const file = join(temp, `${variable.toLowerCase()}.json`);
  await writeFile(file, JSON.stringify(question));
  const language = await languageEnv(directory, source, '', temp, options.env, dependencies);
  const env = childEnv({
    from: options.env,
    temp,
    port: 0,
    passEnv: options.passEnv,
    bins: language.bins,
    extra: { ...language.extra, ...dependencies?.env, ...variables, [variable]: file },
  });
  return options.exec(argv, {
    cwd: directory,
    env,
    timeoutMs,
    keepBytes: KEEP_BYTES,
    outputBytesMax: OUTPUT_BYTES_MAX,
    sandbox: {
      mode: options.sandbox,
      writable: [directory, temp, ...writable],
      readable: [...readable, ...(dependencies?.directories ?? [])],
      layers: dependencies?.directories ?? [],
      home: env.HOME!, // a probe may run checks, and some of their tools keep state in HOME
      network: false,
    },
    signal: options.signal,
    ...(onStdout === undefined ? {} : { onStdout }),
  });
}

/**
 * Lists the tracked files that are hand-written, judging by their names, first lines and
 * `.gitattributes`.
 */
async function listHandWritten(
  directory: string,
  deps: ProbeDependencies,
  options: RunCheckOptions,
): Promise<string[]> {
  const paths = await listTrackedFiles(directory, options);
  const attributes: Attributes[] = [];
  for (const path of paths.filter((each) => basename(each) === '.gitattributes')) {
    attributes.push({
      directory: path.slice(0, -'.gitattributes'.length).replace(/\/$/, ''),
      text: await readHead(join(directory, path), ATTRIBUTES_BYTES),
    });
  }
  const isHandWritten = deps.handWritten(paths, attributes);
  const found: string[] = [];
  for (const path of paths.slice(0, FILES_MAX)) {
    // Test the path alone first, to avoid reading files that their name already rules out.
    if (
      isHandWritten(path, '') &&
      isHandWritten(path, await readHead(join(directory, path), HEAD_BYTES))
    ) {
      found.push(path);
    }
  }
  return found;
}

/**
 * Counts the commits that changed each file in the last 90 days. Returns no counts if git fails.
 */
async function recentChangeCounts(
  repository: string,
  commit: string,
  io: ActivityIo,
): Promise<Record<string, number>> {
  const env = { PATH: process.env.PATH ?? '', LC_ALL: 'C', GIT_OPTIONAL_LOCKS: '0' };
  const bounds = { timeoutMs: 20_000, keepBytes: LISTING_BYTES, outputBytesMax: LISTING_BYTES };
  const logOptions = [
    '--since=90.days',
    '--no-merges',
    '--max-count=5000',
    '--name-only',
    '--no-ext-diff',
    '--format=',
    '-z',
  ];
  const log = await io.exec(['git', 'log', ...logOptions, commit], {
    cwd: repository,
    env,
    ...bounds,
    plumbing: true,
  });
  if (log.ended !== 'exit' || log.exitCode !== 0) return {};
  const counts = new Map<string, number>();
  for (const path of log.stdout
    .toString('utf8')
    .split('\0')
    .map((each) => each.trim())) {
    if (path !== '') counts.set(path, (counts.get(path) ?? 0) + 1);
  }
  return Object.fromEntries([...counts].toSorted((a, b) => b[1] - a[1]).slice(0, CHANGED_MAX));
}

async function readHead(path: string, bytes: number): Promise<string> {
  const file = await open(path).catch(() => null); // a submodule or a dangling link
  if (file === null) return '';
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(bytes), 0, bytes, 0);
    return buffer.toString('utf8', 0, bytesRead);
  } catch {
    return ''; // a link to a directory
  } finally {
    await file.close();
  }
}

async function ensureDirectory(directory: string): Promise<string> {
  await mkdir(directory, { recursive: true });
  return realpath(directory);
}
