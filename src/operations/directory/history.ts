/** Verifies, proves and explains the ledgers of a state directory. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { extname, join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { storedName } from '../../platform/host-address.ts';
import type { Outcome } from '../../platform/index.ts';
import type { Explanation } from '../ledger/types.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { FLOW_HOST } from '../host-names.ts';
import type { EntryProofReport, FleetLedgers } from '../ledger/index.ts';
import type { Runs } from '../repo/index.ts';
import { chosenRun, newestRunWithTask, completeTaskIds } from '../run-names.ts';
import type { VerifyRequest, Verification, Explained } from '../types.ts';
import type { Directory } from './directory.ts';

/**
 * Matches the names of ledgers that do not belong to a run, as `skein verify --all` prints them.
 */
const NOT_A_RUN = /^(?:policy$|host\/|mesh\/)/;

/**
 * Verifies the named ledger, or else the newest run's. It verifies all ledgers if `all` is set, and
 * also if none is named and the directory has hosts but no runs. `against` is a saved checkpoint,
 * and `keys` has trusted public keys.
 */
export async function verify(directory: Directory, request: VerifyRequest): Promise<Verification> {
  const { ledger, all = false, against = null, keys = null } = request;
  const since = request.isContinued === true ? ({ since: 'against' } as const) : {};
  const { home } = directory;
  const runs = await directory.runs();
  if (
    all ||
    (ledger === null && (await runs.list()).length === 0 && existsSync(join(home, 'hosts')))
  ) {
    if (keys !== null) {
      throw new ProblemError({
        kind: 'usage',
        what: '--keys applies to one ledger and cannot be combined with --all',
        next: 'skein verify RUN --keys FILE',
      });
    }
    const report = unwrap(
      await (request.inBackground === true
        ? verifyInThread(home, against)
        : runs.verifyAll(against, since)),
    );
    return { of: 'directory', report };
  }
  const name = await resolveLedgerName(runs, ledger);
  const options = {
    ...(against === null ? {} : { against }),
    ...(keys === null ? {} : { keys }),
    ...since,
  };
  return {
    of: NOT_A_RUN.test(name) ? 'ledger' : 'run',
    name,
    report: unwrap(await runs.verify(name, options)),
  };
}

export async function prove(
  directory: Directory,
  ledger: string | null,
  index: number,
): Promise<EntryProofReport> {
  const runs = await directory.runs();
  return unwrap(await runs.prove(await resolveLedgerName(runs, ledger), index));
}

/**
 * Explains a halt, a task or a message. `runs` are the repository's runs.
 * - A halt id is looked up across all hosts, and so is a message id if no run is `named`.
 * - If a run is `named`, any other `subject` is looked up there.
 * - Otherwise it is tried as a task of the newest run, then as an idempotency key across all hosts,
 *   and then as a task of an earlier run.
 * - Last, it is tried as the prefix of a task's id.
 */
export async function explain(
  runs: Runs,
  subject: string,
  named: string | null,
): Promise<Explained> {
  const explainAcrossHosts = (): Promise<Outcome<Explanation>> => runs.explain('', subject);
  if (subject.startsWith('halt/') || (named === null && /^[0-9a-f]{32}$/.test(subject))) {
    return { ...unwrap(await explainAcrossHosts()), run: null };
  }
  const chosen = await chosenRun(runs, named);
  if (!chosen.ok && named === null) return { ...unwrap(await explainAcrossHosts()), run: null };
  const run = unwrap(chosen);
  const runExplanation = await runs.explain(run, subject);
  if (!runExplanation.ok && named === null) {
    const messageExplanation = await explainAcrossHosts();
    const isUnknown = !messageExplanation.ok && messageExplanation.problem.kind !== 'refused';
    const earlier = isUnknown ? await newestRunWithTask(runs, subject) : null;
    if (earlier?.ok === true && earlier.value !== null && earlier.value !== run) {
      return { ...unwrap(await runs.explain(earlier.value, subject)), run: earlier.value };
    }
    if (
      messageExplanation.ok ||
      messageExplanation.problem.kind === 'refused' ||
      messageExplanation.problem.details.length > 0
    ) {
      return { ...unwrap(messageExplanation), run: null };
    }
    if (earlier?.ok === false) return unwrap<never>(earlier);
  }
  const [id = subject] = runExplanation.ok
    ? []
    : unwrap(await completeTaskIds(runs, named, [subject]));
  return id === subject ? { ...unwrap(runExplanation), run } : explain(runs, id, named);
}

/**
 * Resolves what the user typed to a run number or a ledger name. A plain name that is not a run is
 * taken as a fleet's name.
 */
async function resolveLedgerName(runs: Runs, typedName: string | null): Promise<string> {
  const name = typedName === null ? null : storedName(typedName);
  if (name !== null && NOT_A_RUN.test(name)) return name;
  const run = await chosenRun(runs, typedName);
  return run.ok || name === null || !/^[a-z][^/]*$/i.test(name) ? unwrap(run) : FLOW_HOST + name;
}

async function verifyInThread(
  home: string,
  against: string | null,
): Promise<Outcome<FleetLedgers>> {
  const thread = new Worker(
    new URL(`./verify-thread${extname(import.meta.url)}`, import.meta.url),
    {
      workerData: { home, against },
      execArgv: ['--disable-warning=ExperimentalWarning'],
    },
  );
  thread.unref();
  const [outcome] = await once(thread, 'message');
  return outcome as Outcome<FleetLedgers>;
}
