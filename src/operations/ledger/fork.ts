/**
 * Forks a run: creates a new run from the state that another run had at one entry of its ledger.
 * That state is rebuilt from the journal, which is not signed. The new run's host will sign the
 * state as its own, so it is first verified against the old run's ledger.
 *
 * Each session of a run is one incarnation of its host. `lives` is the journal: for each
 * incarnation, the records that it started with and its commits.
 */
import { cp, stat } from 'node:fs/promises';
import { canonicalJson, type Json } from '../../core/kernel/index.ts';
import type { JournaledIncarnation, LedgerEntry, StoredWrite } from '../../core/ports/index.ts';
import { decodeLedgerHeader } from '../../core/protocol/index.ts';
import { work } from '../../features/runs/contracts/index.ts';
import { type Places, verifyLedger } from '../../runtime/embedded/index.ts';
import { asUser } from '../../features/runs/delivery/as-user.ts';
import { commitOnce } from '../../platform/commit-once.ts';
import { refuse } from '../../platform/problem.ts';
import { viewFromRecords } from '../../features/runs/projection.ts';
import {
  hasRecordsHash,
  summarizeForFork,
  ledgerDiscrepancies,
} from '../../features/runs/history/verify-records.ts';
import { rebuildFromLedger } from '../../migrations/features/runs/history/rebuilt-run.ts';
import {
  journalGaps,
  isOfEarlierVersion,
  readRunLogs,
  refuseIncompleteJournal,
  refuseLedgerMismatch,
} from '../../features/runs/history/run-logs.ts';
import { replayRunSession } from '../../features/runs/history/replay.ts';
import type { Outcome } from '../../platform/types.ts';
import { runHostIdentity } from '../../features/runs/work-host.ts';

/**
 * The result of `findReplayMismatch` if the replay diverges in a session with another
 * `RULES_VERSION`.
 */
const OTHER_RULES = Symbol('replay cannot confirm what was recorded under other rules');

/**
 * Rebuilds a run's records as of a ledger entry. It takes the records at the start of the entry's
 * session, and applies every commit up to the one that wrote the entry.
 *
 * The result is then verified. If the ledger has a hash of all records at that point, the hash is
 * enough. Otherwise the session is replayed.
 */
export function stateAt(
  places: Places,
  repository: string,
  run: string,
  entry: number,
): Outcome<readonly StoredWrite[]> {
  const { witness } = places;
  const [finding] = verifyLedger(places.store(run), { witness, name: `run/${run}` }).findings;
  if (finding !== undefined) return refuseLedgerMismatch(run, 'forked', [finding.detail]);
  const logs = readRunLogs(places.store(run));
  const { entries, lives } = logs;
  const headers = entries.map(({ header }) => decodeLedgerHeader(header)!);
  const header = headers[entry];
  if (header === undefined) {
    return refuse({
      kind: 'missing',
      what: `run ${run} has no ledger entry ${entry}: its ledger has ${entries.length} entries`,

      next: `skein explain TASK --run ${run} --trace`,
    });
  }
  const { incarnation, commit } = header;
  const incarnationLog = lives.find((one) => one.incarnation === incarnation);
  const gaps = journalGaps(logs, incarnation);
  if (incarnationLog === undefined || incarnationLog.records === null || gaps.length > 0) {
    return refuseIncompleteJournal(run, 'forked', gaps);
  }
  const state = recordsAfter(incarnationLog, commit);
  // Compare both the session's initial records and the rebuilt records with what the ledger says up
  // to those points.
  const sessionStart = headers.findIndex((one) => one.incarnation === incarnation);
  const end =
    headers.findLastIndex((one) => one.incarnation === incarnation && one.commit === commit) + 1;
  const details = [
    ...ledgerDiscrepancies(viewFromRecords(incarnationLog.records), entries.slice(0, sessionStart)),
    ...ledgerDiscrepancies(viewFromRecords(state), entries.slice(0, end)),
  ];
  if (details.length > 0) return refuseLedgerMismatch(run, 'forked', [...new Set(details)]);
  if (hasRecordsHash(entries.slice(0, end))) return { ok: true, value: state };
  const sessionsUpToEntry = [
    ...lives.slice(0, lives.indexOf(incarnationLog)),
    {
      ...incarnationLog,
      commits: incarnationLog.commits.filter(({ sequence }) => sequence <= commit),
    },
  ];
  const mismatch = findReplayMismatch(repository, run, sessionsUpToEntry, entries);
  if (mismatch === OTHER_RULES) {
    return rebuildFromLedger(run, state, { entries: entries.slice(0, end), lives });
  }
  return mismatch === null
    ? { ok: true, value: state }
    : refuseLedgerMismatch(run, 'forked', [mismatch], 'replay');
}

/** Applies a session's commits, up to the sequence number `last`, to its initial records. */
function recordsAfter(
  { records, commits }: JournaledIncarnation,
  last = Number.MAX_SAFE_INTEGER,
): readonly StoredWrite[] {
  const state = new Map(
    (records ?? []).map((record) => [
      `${record.actor}\u0000${record.table}\u0000${record.key}`,
      record,
    ]),
  );
  for (const { sequence, writes } of commits) {
    if (sequence > last) break;
    for (const { actor, table, key, version, value } of writes) {
      const at = `${actor}\u0000${table}\u0000${key}`;
      if (value === null) state.delete(at);
      else state.set(at, { actor, table, key, version, value });
    }
  }
  return [...state.values()];
}

/**
 * Verifies the records of the last session in `lives` by replaying it. Returns a description of the
 * mismatch, or null if there is none.
 *
 * Replay is needed because the ledger has no hash of the records of an unfinished or killed
 * session. It works because the records follow from the session's inputs, and the ledger has the
 * outcomes of its activities. Earlier sessions are verified in the same way, back to one that ended
 * with a hash.
 */
function findReplayMismatch(
  repository: string,
  run: string,
  lives: readonly JournaledIncarnation[],
  entries: readonly LedgerEntry[],
): string | typeof OTHER_RULES | null {
  const incarnationLog = lives.at(-1)!;
  const commitWithoutInput = incarnationLog.commits.find(
    ({ inputs, writes }) =>
      inputs.length === 0 && writes.some(({ actor }) => actor === work.RUN_ACTOR),
  );
  if (commitWithoutInput !== undefined) {
    return `commit ${commitWithoutInput.sequence} changes the run but has no recorded input`;
  }
  const replayResult = replayRunSession(repository, run, incarnationLog, entries);
  if (replayResult.kind === 'refused') {
    return `the journal no longer covers this entry: ${replayResult.gaps.join('; ')}`;
  }
  if (replayResult.kind === 'diverged') {
    if (isOfEarlierVersion(entries, incarnationLog.incarnation)) return OTHER_RULES;
    const { entry, what } = replayResult.divergence;
    return `at entry ${entry}, ${what} does not follow from the recorded inputs: it was changed, or written by another version of Skein`;
  }
  const sessionStart = entries.findIndex(
    ({ header }) => decodeLedgerHeader(header)!.incarnation === incarnationLog.incarnation,
  );
  const earlier = lives.slice(0, -1);
  if (earlier.length === 0 || hasRecordsHash(entries.slice(0, sessionStart))) return null;
  const [previousRecords, initialRecords] = [
    recordsAfter(earlier.at(-1)!),
    incarnationLog.records!,
  ].map((records) => serializeRunRecords(records));
  if (previousRecords !== initialRecords) {
    return `session ${incarnationLog.incarnation} did not start with the records that the previous session left`;
  }
  return findReplayMismatch(repository, run, earlier, entries);
}

/** Serializes the records of the run's actor for comparison. */
function serializeRunRecords(records: readonly StoredWrite[]): string {
  const own = records
    .filter(({ actor }) => actor === work.RUN_ACTOR)
    .map(({ table, key, value }) => `${table}/${key} ${value}`);
  return own.toSorted().join('\n');
}

/**
 * Writes another run's records as a new run, replacing the run number, the branch and the paths.
 */
export async function writeFork(
  places: Places,
  repository: string,
  { from, run, entry }: { readonly from: string; readonly run: string; readonly entry: number },
  records: readonly StoredWrite[],
): Promise<void> {
  const sourceBlobs = await stat(places.blobs(from)).catch(() => null);
  if (sourceBlobs !== null) await cp(places.blobs(from), places.blobs(run), { recursive: true });
  await copyChangeRefs(repository, from, run);
  const { noteFork } = await import('../../features/runs/history/spending.ts');
  await noteFork(places, from, viewFromRecords(records)!);
  const renameRun = runRenamer(places, repository, from, run);
  const writes = records.map((record) => {
    const value = renameRun(JSON.parse(record.value) as Json);
    // Activities that were in flight at the fork point are marked cancelled, and the run's actor
    // decides what to do about them.
    const cancelled =
      record.actor === 'host' && record.table === 'activity'
        ? { ...(value as object), cancelled: true }
        : value;
    const key =
      record.actor === work.RUN_ACTOR && record.table === 'run' && record.key === from
        ? run
        : record.key;
    return { ...record, key, value: canonicalJson(cancelled) };
  });
  const { realm, host } = runHostIdentity(repository, run);
  const options = { path: places.store(run), realm, host, journal: 'contracts' } as const;
  // The last argument becomes the fork's first ledger entry. It names the origin, and has totals
  // and hashes of the inherited records.
  await commitOnce(options, writes, {
    run,
    forked: from,
    entry,
    ...(summarizeForFork(viewFromRecords(writes)!) as unknown as { [name: string]: Json }),
  });
}

/**
 * Copies the git refs of the original run's changes to the fork, so that those commits survive when
 * the original is dropped.
 */
async function copyChangeRefs(repository: string, from: string, run: string): Promise<void> {
  const format = `--format=update refs/skein/${run}/%(refname:lstrip=3) %(objectname)`;
  const listed = await asUser(repository, ['git', 'for-each-ref', format, `refs/skein/${from}/`]);
  const copied =
    listed.exitCode === 0
      ? await asUser(repository, ['git', 'update-ref', '--stdin'], listed.stdout.toString())
      : listed;
  if (copied.exitCode !== 0) {
    throw new Error(
      `the refs of run ${from} could not be copied: ${copied.stderr.toString().trim()}`,
    );
  }
}

/**
 * Returns a function that renames the run everywhere in a record: in `run` fields, the branch,
 * refs, paths and host addresses.
 */
function runRenamer(
  places: Places,
  repository: string,
  from: string,
  run: string,
): (value: Json) => Json {
  const oldHost = runHostIdentity(repository, from);
  const newHost = runHostIdentity(repository, run);
  const prefixes: readonly (readonly [string, string])[] = [
    [`refs/heads/skein/${from}`, `refs/heads/skein/${run}`],
    [`refs/skein/${from}/`, `refs/skein/${run}/`],
    [places.workspaces(from), places.workspaces(run)],
    [places.runDirectory(from), places.runDirectory(run)],
    [`${oldHost.realm}/${oldHost.host}/`, `${newHost.realm}/${newHost.host}/`],
    [`host:${oldHost.realm}/${oldHost.host}`, `host:${newHost.realm}/${newHost.host}`],
  ];
  const rename = (value: Json): Json => {
    if (typeof value === 'string') {
      const start = prefixes.find(
        ([before]) =>
          value === before || value.startsWith(before.endsWith('/') ? before : `${before}/`),
      );
      return start === undefined ? value : start[1] + value.slice(start[0].length);
    }
    if (Array.isArray(value)) return (value as readonly Json[]).map(rename);
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(
      Object.entries(value).map(([name, inner]) => [
        name,
        name === 'run' && inner === from ? run : rename(inner),
      ]),
    );
  };
  return rename;
}
