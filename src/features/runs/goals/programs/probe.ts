/**
 * Shared support for probes, the programs with which a goal inspects a checkout. It reads the
 * probe's input ("question"), prints findings, tasks and measurements as JSON lines as they are
 * produced, and tracks the remaining time.
 */
import { readFileSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import type { work } from '../../contracts/index.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';

export type Question = work.ProbeQuestion;
export type Check = work.CheckSpec;

export interface Probe {
  readonly question: Question;
  readonly finding: (finding: work.Finding) => void;
  readonly task: (task: Omit<work.TaskSpec, 'given' | 'goal'>) => void;
  readonly measure: (measure: work.Measure) => void;
  readonly note: (text: string) => void;
  /** Reports progress for display. */
  readonly progress: (done: number, of: number) => void;
  /** Milliseconds until the probe must finish. */
  readonly left: () => number;
  /** Reads a file in the checkout. Returns null if it does not exist. */
  readonly read: (path: string) => Promise<string | null>;
  /** The verdict of a check on the base tree. */
  readonly baseline: (check: Check) => work.CheckVerdict | null;
}

/** Time reserved for the final output before the deadline. */
const RESERVE_MS = 1500;
const TITLE_MAX = 300;

export function openProbe(): Probe {
  const file = process.env.SKEIN_PROBE_FILE;
  if (file === undefined) {
    throw new Error('SKEIN_PROBE_FILE is not set: probes are started by skein run');
  }
  const question = JSON.parse(readFileSync(file, 'utf8')) as Question;
  const deadline = awakeNow() + question.deadline - Date.now() - RESERVE_MS;
  return {
    question,
    finding: (finding) =>
      print({ finding: { ...finding, title: finding.title.slice(0, TITLE_MAX) } }),
    task: (task) => print({ task }),
    measure: (measure) => print({ measure }),
    note: (note) => print({ note }),
    progress: (done, of) => print({ progress: { done, of } }),
    left: () => deadline - awakeNow(),
    read: (path) => readFile(join(question.workspace, path), 'utf8').catch(() => null),
    baseline: (check) => question.baseline.find((verdict) => verdict.check === check.name) ?? null,
  };
}

/**
 * Writes synchronously, so that a printed line survives if the process is killed right afterwards.
 */
function print(line: work.ProbeLine): void {
  let rest = Buffer.from(`${JSON.stringify(line)}\n`);
  while (rest.length > 0) {
    try {
      rest = rest.subarray(writeSync(1, rest));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
      // The non-blocking pipe is full, so wait 5 ms.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    }
  }
}

/** Builds a task for a probe to report, filling in the defaults. */
export function buildTask(
  task: Pick<work.TaskSpec, 'id' | 'title' | 'text' | 'claims'> &
    Partial<Omit<work.TaskSpec, 'given' | 'goal'>>,
): Omit<work.TaskSpec, 'given' | 'goal'> {
  return {
    needs: [],
    checks: [],
    agent: null,
    estimate: 10_000,
    rivals: [],
    judge: [],
    mends: null,
    input: '',
    ...task,
  };
}

/** Escapes a path as a claim (a glob) that matches exactly that path. */
export function literalClaim(path: string): string {
  return path.replaceAll(/[\\*?[\]{}!]/g, '\\$&');
}

/** Wraps a shell command so that it runs in `directory` when typed at the repository root. */
export function inDirectory(directory: string, line: string): string {
  return directory === '' ? line : `(cd ${shellWord(directory)} && ${line})`;
}

export function formatDuration(ms: number): string {
  return ms < 950
    ? `${Math.round(ms)} ms`
    : ms < 9950
      ? `${(ms / 1000).toFixed(1)} s`
      : `${Math.round(ms / 1000)} s`;
}

/** Formats a count with its noun: `3 files`, `1 file`. */
export function formatCount(count: number, one: string, many: string = `${one}s`): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? one : many}`;
}
