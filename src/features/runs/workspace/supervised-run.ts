/**
 * Opens an unrecorded run for one piece of work, stops it for a halt or an interruption, and
 * removes it afterwards.
 */
import { watchRun } from '../../../platform/halt/halt-watch.ts';
import type { Problem } from '../../../platform/types.ts';
import {
  ActivityError,
  type ActivityIo,
  createStateDirectory,
  InterruptedError,
  repositoryPlaces,
} from '../../../runtime/embedded/index.ts';
import type { WorkTable } from '../activity-options.ts';
import {
  openUnrecordedRun,
  type UnrecordedOptions,
  type UnrecordedRun,
} from '../unrecorded-run.ts';
import { removeOrphanedRuns, removeUnrecordedRun } from './unrecorded-run-files.ts';

export interface SupervisedOptions extends UnrecordedOptions {
  /** Names the work in messages, such as `drafting`. */
  readonly activity: string;
  readonly signal: AbortSignal | undefined;
}

export interface SupervisedRun {
  readonly table: WorkTable;
  readonly io: ActivityIo;
  /**
   * Why nothing further may start, or null. A halt that lets running programs finish sets it
   * without aborting `io.signal`.
   */
  readonly stopReason: () => Problem | null;
}

/**
 * `run` is a word, a hyphen and a random part. Runs with the same word whose process has died are
 * removed first. Expected failures are returned as a `Problem`: of the kind `policy` for a halt or
 * an interruption, and `missing` if the environment lacks something.
 */
export async function withSupervisedRun<T>(
  repository: string,
  run: string,
  { activity, signal, ...options }: SupervisedOptions,
  perform: (run: SupervisedRun) => Promise<T | Problem>,
): Promise<T | Problem> {
  const places = repositoryPlaces(repository);
  const abort = new AbortController();
  let reason: Problem | null = null;
  const stopReason = (): Problem | null => reason;
  const stop = async (what: string, isImmediate: boolean, next: string): Promise<void> => {
    reason ??= { kind: 'policy', what, details: [], next };
    if (isImmediate) abort.abort();
  };
  const interrupt = (): void =>
    void stop(`${activity} was interrupted`, true, 'repeat the command to start again');

  createStateDirectory(places.home);
  await removeOrphanedRuns(repository, run.slice(0, run.indexOf('-') + 1));
  const watching = watchRun(places.haltRecord, run, [`run/${run}`, ...(options.scopes ?? [])], {
    drain: (why) => stop(`${activity} was stopped: ${why}`, false, 'skein halt --list'),
    kill: (why) => stop(`${activity} was stopped: ${why}`, true, 'skein halt --list'),
    hold: async () => {}, // this callback pauses some of a run's agents, and there is one at most
  });
  signal?.addEventListener('abort', interrupt);
  if (signal?.aborted === true) interrupt();

  let host: UnrecordedRun | null = null;
  try {
    host = await openUnrecordedRun(repository, run, options);
    return await perform({
      table: host.table,
      io: { ...host.io, signal: abort.signal, idempotencyKey: run },
      stopReason,
    });
  } catch (error) {
    const isExpected =
      error instanceof ActivityError ||
      error instanceof InterruptedError ||
      'code' in Object(error);
    if (stopReason() === null && !isExpected) throw error;
    // The process supervisor may kill a program for a halt before this process sees that halt. The
    // result is an `InterruptedError`, which is therefore reported like a halt.
    const kind = error instanceof InterruptedError ? 'policy' : 'missing';
    return (
      stopReason() ?? {
        kind,
        what: (error as Error).message,
        details: [],
        next: 'fix the cause, then repeat the command',
      }
    );
  } finally {
    signal?.removeEventListener('abort', interrupt);
    await watching.close();
    await host?.close();
    await removeUnrecordedRun(repository, run);
  }
}
