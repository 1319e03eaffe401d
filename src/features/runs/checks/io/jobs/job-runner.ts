/**
 * Runs the steps of jobs in one checkout: each job in a sandbox of its own, and on the files that
 * the first one found.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';
import type { Exec } from '../../../../../runtime/embedded/exec.ts';
import { type Checkout, type RunCheckOptions, runInCheckout } from '../run.ts';
import type { Verdict } from '../verdicts.ts';
import { JobSandbox } from './job-sandbox.ts';

type Runner = (check: work.CheckSpec, options: RunCheckOptions) => Promise<Verdict>;
/**
 * Called for each check when its turn has come. `run` starts it, and without that call it is left
 * out.
 */
type Observer = (check: work.CheckSpec, run: () => Promise<Verdict>) => Promise<void>;

interface Handlers {
  readonly run: Runner;
  readonly observe: Observer;
}

const PREPARE_MS_MAX = 600_000;

export async function runInOrder(
  checks: readonly work.CheckSpec[],
  checkout: Checkout,
  options: RunCheckOptions,
  { run, observe }: Handlers,
): Promise<void> {
  const groups: work.CheckSpec[][] = [];
  for (const check of checks) {
    const isSameJob = check.step !== undefined && groups.at(-1)?.[0]!.step?.job === check.step.job;
    if (isSameJob) groups.at(-1)!.push(check);
    else groups.push([check]);
  }

  const jobs =
    options.sandbox === 'full' ? groups.filter(([first]) => first!.step !== undefined) : [];
  const snapshot = join(checkout.temp, `files-${randomUUID().slice(0, 8)}`);
  for (const group of groups) {
    if (options.signal.aborted) return;
    if (jobs.includes(group)) {
      const files = group === jobs[0] ? saveFiles(snapshot) : restoreFiles(snapshot);
      const start = jobs.length === 1 ? ':' : `cd ${quoted(checkout.directory)} && ${files}`;
      const sandbox = new JobSandbox(options.exec, sharedServices(group), checkout.directory);
      await runJob(group, start, sandbox, checkout, options, { run, observe });
    } else {
      for (const check of group) await observe(check, () => run(check, options));
    }
  }
}

/**
 * The services of these steps of one job. The user's own services may need the variables that lead
 * to the others.
 */
export function sharedServices(steps: readonly work.CheckSpec[]): work.CheckJob {
  const { job } = mainStep(steps);
  const addresses = Object.entries(job?.env ?? {}).filter(
    ([name, value]) =>
      value.includes('{port:') && steps.every((step) => step.job?.env[name] === value),
  );
  return { services: job?.services ?? [], env: Object.fromEntries(addresses), before: [] };
}

/**
 * Runs the shell line `start` and then the steps, and closes the sandbox.
 *
 * Every step writes its scripts and hooks before the first one starts. Later, a program that a step
 * has left running could replace one of their directories with a link, and so make Skein write
 * outside the sandbox.
 */
export async function runJob(
  steps: readonly work.CheckSpec[],
  start: string,
  sandbox: JobSandbox,
  checkout: Checkout,
  options: RunCheckOptions,
  { run, observe }: Handlers,
): Promise<void> {
  const { directory } = mainStep(steps);
  const waiting: {
    check: work.CheckSpec;
    turn: PromiseWithResolvers<Exec>;
    verdict: Promise<Verdict>;
  }[] = [];
  try {
    for (const check of steps) {
      const prepared = Promise.withResolvers<void>();
      const turn = Promise.withResolvers<Exec>();
      const awaitTurn = (): Promise<Exec> => {
        prepared.resolve();
        return turn.promise;
      };
      const verdict = run(check, { ...options, awaitTurn });
      waiting.push({ check, turn, verdict });
      await Promise.race([prepared.promise, verdict]);
    }

    // The first program decides which environment and caches the sandbox gets, so it starts where
    // the tests run.
    const place = existsSync(join(checkout.directory, directory)) ? directory : '';
    await runInCheckout(start, place, checkout, { ...options, exec: sandbox.exec }, PREPARE_MS_MAX);
    for (const { check, turn, verdict } of waiting) {
      if (options.signal.aborted) return;
      await observe(check, () => {
        turn.resolve(sandbox.exec);
        return verdict;
      });
    }
  } finally {
    await sandbox.close();
    for (const { turn } of waiting) {
      turn.resolve(() => Promise.reject(new Error('its job has ended')));
    }
    await Promise.allSettled(waiting.map(({ verdict }) => verdict));
  }
}

function mainStep(steps: readonly work.CheckSpec[]): work.CheckSpec {
  return steps.find(({ kind }) => kind === 'tests') ?? steps.at(-1)!;
}

const LIST_IGNORED =
  'git -c core.quotePath=false ls-files --others --ignored --exclude-standard --directory';

/** These run in the sandbox, because a step may have edited git's settings. */
function saveFiles(snapshot: string): string {
  const [index, copy, ignored] = ['index', 'copy', 'ignored'].map((name) =>
    quoted(`${snapshot}.${name}`),
  );
  return `cp .git/index ${copy} && cp .git/index ${index} && ${LIST_IGNORED} >${ignored} && GIT_INDEX_FILE=${index} git add --all`;
}

function restoreFiles(snapshot: string): string {
  const [index, copy, ignored] = ['index', 'copy', 'ignored'].map((name) =>
    quoted(`${snapshot}.${name}`),
  );
  const restore = `export GIT_INDEX_FILE=${index} && git checkout --quiet -- . && git clean --quiet --force -d`;
  const removeOutput = `${LIST_IGNORED} | grep -vxFf ${ignored} | while IFS= read -r path; do rm -rf "./$path"; done`;
  return `cp ${copy} .git/index && ${restore} && ${removeOutput}`;
}
