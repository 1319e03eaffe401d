/**
 * Operations on the ledgers of a repository: verify, prove, replay, explain, fork and dead letters.
 * A `Site` is the repository with its paths (`places`) and halts. A `run` parameter is a run number
 * or, for most functions, the name of any other ledger.
 */
import { stat } from 'node:fs/promises';
import type { host } from '../../core/contracts/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import type { VerifyOptions } from '../../runtime/embedded/index.ts';
import { allocateRun, ensureBranch } from '../../features/runs/workspace/io/repository/open.ts';
import { verifyLedger } from '../../runtime/embedded/store/ledger/ledger-check.ts';
import { issueProof } from '../../runtime/embedded/store/ledger/proof.ts';
import { withKeptCheckpoint } from '../../runtime/embedded/store/ledger/saved-checkpoints.ts';
import { readDeadLetterRecords, retryOrDropLetter } from '../../platform/dead-letters.ts';
import { meshStorePath } from '../../migrations/operations/ledger/mesh-stores.ts';
import { POLICY_LEDGER, policyStore } from '../../platform/policy/ledger.ts';
import { refuse } from '../../platform/problem.ts';
import { viewFromRecords } from '../../features/runs/projection.ts';
import { verifyRun } from '../../features/runs/history/verify-records.ts';
import type { DeadLetterDone, Outcome } from '../../platform/types.ts';
import type { Explanation } from '../ledger/types.ts';
import type { LedgerReport, ReplayReport } from '../../features/runs/types.ts';
import type { EntryProofReport, FleetLedgers, ForkReport } from '../ledger/types.ts';
import { keepLocalCheckpoints, keepReported } from '../ledger/saved-checkpoints.ts';
import { hostStore, findLedgerStores, verifyAllLedgers } from '../ledger/verify-all.ts';
import { type Site, missingRun, runsWithStore } from './run-records.ts';

const memoryChecks = () => import('../ledger/verify-memory.ts');

export function verifyOne(
  site: Site,
  run: string,
  options: VerifyOptions = {},
): Promise<Outcome<LedgerReport>> {
  return withLedger(site, run, async () => {
    const path = ledgerPath(site, run);
    const { witness } = site.places;
    const isRun = path === site.places.store(run);
    const value = isRun
      ? verifyRun(path, { ...options, witness, name: `run/${run}` })
      : await (
          await memoryChecks()
        ).withMemoryRecords(site.places.home, path, verifyLedger(path, { ...options, witness }));
    if (value.findings.every(({ problem }) => problem === 'pruned')) {
      return {
        ok: true,
        value: await withKeptCheckpoint(value, (text) =>
          keepLocalCheckpoints(site.places.home, text),
        ),
      };
    }
    const [first, ...others] = value.findings;
    // If the only finding is `unnamed`, the ledger is intact, but the checkpoint in
    // `options.against` does not mention it.
    if (first?.problem !== 'unnamed' || others.length > 0) return { ok: true, value };
    const what = `the saved checkpoint does not cover ${isRun ? `run ${run}` : run}: it is older, or from another repository`;
    return refuse({ kind: 'missing', what, next: `skein verify ${run}` });
  });
}

export async function verifyAll(
  site: Site,
  against: string | null,
  isContinued = false,
): Promise<Outcome<FleetLedgers>> {
  const runs = await runsWithStore(site);
  try {
    const all = verifyAllLedgers(site.places, runs, against, isContinued);
    const { verifyMemories, withMemories } = await memoryChecks();
    if (!all.ok) return all;
    const report = await keepReported(all.value, (text) =>
      keepLocalCheckpoints(site.places.home, text),
    );
    return {
      ok: true,
      value: withMemories(report, await verifyMemories(site.places.home, () => true)),
    };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({
      kind: 'missing',
      what: `the witness cannot be read: ${error.message}`,
      next: `the file is ${site.places.witness}`,
    });
  }
}

export function prove(site: Site, run: string, entry: number): Promise<Outcome<EntryProofReport>> {
  return withLedger(site, run, async () => {
    const value = await issueProof(ledgerPath(site, run), entry);
    if (value !== null) return { ok: true, value };
    const what = `run ${run} has no ledger entry ${entry} that can be proven`;
    return refuse({
      kind: 'missing',
      what,
      details: [
        'if the store of the run awaits a migration, it has proofs only after the run is resumed',
      ],
      next: `skein verify ${run}`,
    });
  });
}

export function replay(site: Site, run: string): Promise<Outcome<ReplayReport>> {
  return withLedger(site, run, async () =>
    (await import('../../features/runs/history/replay.ts')).replayRun(
      site.places,
      site.repository,
      run,
    ),
  );
}

/**
 * Traces a halt, or a task or message of `run`. If `run` is '', all ledgers are searched for the
 * message `subject`.
 */
export async function explain(
  site: Site,
  run: string,
  subject: string,
): Promise<Outcome<Explanation>> {
  if (subject.startsWith('halt/')) return site.halts.explain(subject);
  if (run === '') return explainAcrossLedgers(site, subject);
  const { explainRun } = await import('../ledger/explain.ts');
  return withLedger(site, run, () => explainRun(site.places, run, subject));
}

async function explainAcrossLedgers(site: Site, message: string): Promise<Outcome<Explanation>> {
  const { explainMessage } = await import('../ledger/explain-message.ts');
  try {
    return await explainMessage(
      findLedgerStores(site.places, await runsWithStore(site)).stores,
      message,
    );
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({
      kind: 'missing',
      what: `a ledger in this state directory cannot be read: ${error.message}`,
      next: 'skein verify --all',
    });
  }
}

/** Creates a new run from the state that the run `from` had at the ledger entry `entry`. */
export async function fork(site: Site, from: string, entry: number): Promise<Outcome<ForkReport>> {
  const { stateAt, writeFork } = await import('../ledger/fork.ts');
  const state = await withLedger(site, from, () =>
    stateAt(site.places, site.repository, from, entry),
  );
  if (!state.ok) return state;
  const records = state.value;
  const view = viewFromRecords(records);
  if (view === null) {
    const what = `run ${from} cannot be forked at entry ${entry}: it had not started yet`;
    return refuse({ kind: 'refused', what, next: `skein explain TASK --run ${from} --trace` });
  }
  const run = await allocateRun(
    site.io,
    site.repository,
    view.run.spec.userBase ?? view.run.spec.base,
  );
  await ensureBranch(site.io, site.repository, run, view.run.tip);
  await writeFork(site.places, site.repository, { from, run, entry }, records);
  return { ok: true, value: { run, from, entry, records: records.length, branch: `skein/${run}` } };
}

export async function readLetters(
  site: Site,
  run: string,
): Promise<Outcome<readonly host.DeadLetter[]>> {
  const path = ledgerPath(site, run);
  if ((await stat(path).catch(() => null)) === null) return missingRun(site, run);
  try {
    return { ok: true, value: readDeadLetterRecords(path) };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({
      kind: 'missing',
      what: `the dead letters of ${run} cannot be read: ${error.message}`,
      next: `the file is ${path}`,
    });
  }
}

export function decideLetter(
  site: Site,
  run: string,
  key: string,
  action: 'retry' | 'drop',
): Promise<Outcome<DeadLetterDone>> {
  return retryOrDropLetter({ run, store: ledgerPath(site, run) }, key, action);
}

/**
 * Returns the path of the store that holds a ledger. `name` is a run, a mesh, another host of this
 * state directory, or the policy ledger.
 */
function ledgerPath(site: Site, name: string): string {
  if (name === POLICY_LEDGER) return policyStore(site.places.home);
  const meshStore = meshStorePath(site.places.home, name);
  if (meshStore !== null) return meshStore;
  return (
    (name.startsWith('host/') ? hostStore(site.places, name) : null) ?? site.places.store(name)
  );
}

/** Calls `read` if the ledger exists, and turns a store error into a failed outcome. */
async function withLedger<T>(
  site: Site,
  run: string,
  read: () => Outcome<T> | Promise<Outcome<T>>,
): Promise<Outcome<T>> {
  const path = ledgerPath(site, run);
  if ((await stat(path).catch(() => null)) === null) {
    if (run !== POLICY_LEDGER) return missingRun(site, run);
    return refuse({
      kind: 'missing',
      what: 'no policy has been activated in this repository',
      next: 'skein policy activate --key FILE',
    });
  }
  try {
    return await read();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({
      kind: 'missing',
      what: `the ledger of ${/^\d+$/.test(run) ? `run ${run}` : run} cannot be read: ${error.message}`,

      next: `the file is ${path}`,
    });
  }
}
