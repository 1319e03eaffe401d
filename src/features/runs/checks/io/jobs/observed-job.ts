/**
 * Runs the steps of a job, and reads its databases after each. They can start from a copy, and can
 * be copied at the end.
 */
import type { work } from '../../../contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';
import type { ExecResult } from '../../../../../runtime/embedded/exec.ts';
import { type Checkout, runCheck, type RunCheckOptions } from '../run.ts';
import { databasesOf, unpackSqlite } from '../services/database-scripts.ts';
import type { Verdict } from '../verdicts.ts';
import { runJob } from './job-runner.ts';
import { JobSandbox } from './job-sandbox.ts';

/** The archive of each database by its name, in base 64. Only programs in a sandbox unpack one. */
export type DatabaseCopy = Readonly<Record<string, string>>;

export interface DatabaseState {
  /** Sorted lines of the form `OBJECT<tab>DETAIL`. */
  readonly schema: readonly string[];
  /** Identifies each table for as long as it is not created again. */
  readonly tables: readonly string[];
  /** How many tables have been created so far, also those that are gone. */
  readonly created: number;
}

export interface ObservedStep {
  readonly verdict: Verdict;
  readonly before: DatabaseState;
  readonly after: DatabaseState;
}

export interface Observation {
  readonly steps: readonly ObservedStep[];
  /** Empty unless it was asked for. */
  readonly copy: DatabaseCopy;
}

export interface ObserveRequest {
  readonly steps: readonly work.CheckSpec[];
  /** The services, and the variables that all steps get. */
  readonly job: work.CheckJob;
  readonly from?: DatabaseCopy;
  readonly isLast?: (step: ObservedStep) => boolean;
  readonly keepsCopy?: boolean;
}

/** Says why a job's databases could not be read or copied. */
export class ObservationError extends Error {}

const NO_DATABASE: DatabaseState = { schema: [], tables: [], created: 0 };

export async function observeJob(
  request: ObserveRequest,
  checkout: Checkout,
  options: RunCheckOptions,
): Promise<Observation> {
  const { job, from = {}, isLast, keepsCopy = false } = request;
  const archives = new Map(
    Object.entries(from).map(([name, data]) => [name, Buffer.from(data, 'base64')]),
  );
  const sandbox = new JobSandbox(options.exec, job, checkout.directory, archives);
  const shell = async (script: string): Promise<Buffer> =>
    outputOf(await sandbox.inspect(`cd ${quoted(checkout.directory)} && { ${script}\n}`));
  const describe = async (): Promise<DatabaseState> => {
    const texts: string[] = [];
    for (const database of databasesOf(await sandbox.instances())) {
      texts.push(String(await shell(database.describe)));
    }
    return parseState(texts.join('\n'));
  };

  const steps: ObservedStep[] = [];
  const copy: Record<string, string> = {};
  let hasEnded = false;
  await runJob(request.steps, ':', sandbox, checkout, options, {
    run: (check, own) => runCheck(check, checkout, own),
    async observe(check, run) {
      if (hasEnded) return;
      if (steps.length === 0 && archives.size > 0) {
        await shell(unpackSqlite(sandbox.archiveDirectory));
      }
      const before = steps.at(-1)?.after ?? (await describe());
      const verdict = await run();
      // A step that exceeds a limit ends the sandbox, and its databases with it.
      const isLost = !sandbox.isRunning;
      if (isLost && (keepsCopy || verdict.status !== 'timed-out')) {
        throw new ObservationError(`${check.name}: ${verdict.cause}`);
      }
      steps.push({ verdict, before, after: isLost ? NO_DATABASE : await describe() });

      hasEnded =
        isLost || steps.length === request.steps.length || isLast?.(steps.at(-1)!) === true;
      if (!hasEnded || !keepsCopy) return;
      for (const { name, pack } of databasesOf(await sandbox.instances())) {
        copy[name] = (await shell(pack)).toString('base64');
      }
    },
  });
  options.signal.throwIfAborted();
  return { steps, copy };
}

function outputOf({ ended, exitCode, stdout, stderr, error }: ExecResult): Buffer {
  if (ended === 'exit' && exitCode === 0) return stdout;
  const cause =
    ended === 'output-limit'
      ? 'it is too large'
      : error || String(stderr).trim().split('\n')[0] || ended;
  throw new ObservationError(`the database could not be read: ${cause}`);
}

function parseState(text: string): DatabaseState {
  const lines = text.split('\n').filter((line) => line !== '');
  const valuesOf = (key: string): string[] =>
    lines.flatMap((line) => (line.startsWith(key) ? line.slice(key.length) : []));
  return {
    schema: lines.filter((line) => !line.startsWith('#')).toSorted(),
    tables: valuesOf('#table\t'),
    created: valuesOf('#created\t').reduce((sum, count) => sum + Number(count), 0),
  };
}
