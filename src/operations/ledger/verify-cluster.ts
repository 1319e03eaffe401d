/**
 * Verifies the ledgers and blobs of a fleet in PostgreSQL, which has one ledger per partition. Each
 * node acts as a witness: it countersigns checkpoints and keeps them outside the database. The
 * ledgers are compared with those checkpoints, and with any that the user saved. A "note" is a
 * checkpoint as signed text, and its `origin` identifies its ledger. A result is `sound` if it
 * passed.
 */
import { errorMessage, SkeinError } from '../../core/kernel/index.ts';
import {
  inspectDatabaseMemory,
  inspectReplicas,
} from '../../features/fleet/cluster/memory/memory-inspection.ts';
import { readRecord } from '../../features/fleet/cluster/node-record.ts';
import { runJob } from '../../features/fleet/users/jobs.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { parseNote, splitNotes } from '../../core/protocol/checkpoint.ts';
import { readKeys } from '../../runtime/embedded/store/ledger/host-key.ts';
import {
  readWitness,
  WITNESS_NAME,
  type WitnessReading,
} from '../../runtime/embedded/store/ledger/witness.ts';
import { unreachedLedgers, type UnreachedRegion } from '../../runtime/postgres/fleet-stores.ts';
import {
  readLedgerHead,
  inSnapshot,
  type LedgerHead,
  ledgerName,
} from '../../runtime/postgres/history-rows.ts';
import { hostLedgerOrigin, issueProof } from '../../runtime/postgres/ledger-proofs.ts';
import { type KeptNote, verifyBlobs, verifyLedger } from '../../runtime/postgres/ledger-verify.ts';
import { nodeWitnessPath } from '../../runtime/postgres/witness.ts';
import {
  cipherIfAvailable,
  type Cluster,
  findPartitions,
  keepClusterCheckpoints,
} from './cluster.ts';
import { keepReported } from './saved-checkpoints.ts';
import type { EntryProofReport, FleetLedgers, NamedMemoryVerdict } from './types.ts';
import { MISSING_LEDGER_TEXT } from './verify-all.ts';
import { withMemories } from './verify-memory.ts';

const ASK_MS = 10_000;
const JOB_MS = 120_000;

export interface VerifyClusterOptions {
  /** The partition to verify, or null for all. */
  readonly partition: string | null;
  /** The text of checkpoints that were saved earlier, to compare the ledgers with. */
  readonly against: string | null;
  /** Trusts the entries that `against` covers, and verifies only the later ones. */
  readonly isContinued?: boolean;
  /** Trusted public keys, one per line. Null uses those in the database. */
  readonly keys: string | null;
  /**
   * A state directory. If a node has used it, that node's witness is read from it even while the
   * node is down.
   */
  readonly home: string | undefined;
}

export interface ClusterLedgers extends FleetLedgers {
  readonly ledgers: readonly (FleetLedgers['ledgers'][number] & {
    readonly signed: number;
    readonly pruned: number;
  })[];
  /**
   * The regions of the cluster whose databases could not be reached. Their ledgers and blobs were
   * not verified, so `sound` is false.
   */
  readonly unreached: readonly UnreachedRegion[];
  readonly blobs: number;
  /** Encrypted blobs that this process has no key for. */
  readonly uncheckedBlobs: number;
  /**
   * Bodies of ledger entries from before the fleet's key, which are encrypted now and need that key
   * to be checked.
   */
  readonly uncheckedBodies: number;
  /**
   * The witnesses that were asked. `problem` says why the ledgers could not be compared with a
   * witness, or is null.
   */
  readonly witnesses: readonly { readonly name: string; readonly problem: string | null }[];
}

interface Witness {
  readonly name: string;
  readonly problem: string | null;
  /**
   * What the witness has stored: the latest checkpoint of each ledger (`logs`), and conflicting
   * histories that it saw (`splits`).
   */
  readonly reading: WitnessReading | null;
}

export async function verifyCluster(
  cluster: Cluster,
  options: VerifyClusterOptions,
): Promise<Outcome<ClusterLedgers>> {
  const { fleet } = cluster;
  const { isContinued = false } = options;
  // Skip the note that a state directory's witness signs over all its ledgers. A checkpoint file
  // has that note if it was saved before the fleet moved to the cluster, and the cluster does not
  // have that witness.
  const saved = splitNotes(options.against ?? '').filter(
    (note) => !note.startsWith(`${WITNESS_NAME}\n`),
  );
  if (
    options.against !== null &&
    (saved.length === 0 || saved.some((note) => parseNote(note) === null))
  ) {
    return refuse({
      kind: 'usage',
      what: `the ${isContinued ? '--since' : '--against'} file is not a checkpoint`,

      next: 'skein verify --checkpoint > checkpoint.txt',
    });
  }
  const witnesses = await collectWitnesses(cluster, options.home);
  const heads = await findPartitions(cluster, options.partition);
  if (!heads.ok) return heads;
  const cipher = await cluster.cipher().catch((error: unknown) => {
    if (error instanceof SkeinError && error.code === 'key-missing') return 'no-key' as const;
    throw error;
  });
  const keys = options.keys === null ? undefined : readKeys(options.keys);
  const ledgers: ClusterLedgers['ledgers'][number][] = [];
  const notes: string[] = [];
  const writtenBlobs = new Set<string>();
  let uncheckedBodies = 0;
  for (const host of heads.value) {
    const name = ledgerName(host);
    const origin = hostLedgerOrigin(host);
    const witnessedNotes = witnesses.flatMap(({ name: witnessName, reading }): KeptNote[] =>
      (reading?.logs ?? [])
        .filter((log) => log.origin === origin)
        .map(({ note }) => ({ note, what: `the checkpoint that ${witnessName} countersigned` })),
    );
    const savedNotes = saved
      .filter((note) => note.startsWith(`${origin}\n`))
      .map((note) => ({ note, what: 'the saved checkpoint' }));
    const { sound, entries, signed, pruned, checkpoint, findings, journal, skipped, ...verdict } =
      await inSnapshot(host.database, async (snapshot) =>
        verifyLedger(snapshot, (await readLedgerHead(snapshot, host)) ?? host, {
          kept: [...witnessedNotes, ...savedNotes],
          keys,
          cipher,
          since:
            isContinued && savedNotes.length > 0
              ? parseNote(savedNotes[0]!.note)?.checkpoint
              : undefined,
          onBlob: isContinued ? (sha256) => void writtenBlobs.add(sha256) : undefined,
        }),
      );
    uncheckedBodies += verdict.uncheckedBodies ?? 0;
    const witnessed = Math.max(
      0,
      ...witnessedNotes.map(({ note }) => parseNote(note)?.checkpoint.size ?? 0),
    );
    ledgers.push({
      name,
      sound,
      entries,
      signed,
      pruned,
      witnessed,
      finding: findings[0]?.detail ?? null,
      ...(journal && { journal }),
      ...(skipped !== undefined && { skipped }),
    });
    if (checkpoint !== null) notes.push(checkpoint);
  }
  const isWholeFleet = options.partition === null || options.partition === fleet.name;
  const { databases, unreached } = isWholeFleet
    ? await cluster.stores()
    : { databases: [], unreached: [] };
  const onlyBlobs = ledgers.some(({ skipped }) => skipped !== undefined) ? [...writtenBlobs] : null;
  const blobResults = await Promise.all(
    databases.map((one) =>
      inSnapshot(one, (snapshot) => verifyBlobs(snapshot, fleet.name, cipher, onlyBlobs)),
    ),
  );
  const findings = [
    ...findContradictions(heads.value, witnesses, saved, isWholeFleet, unreached),
    ...blobResults.flatMap((one) => one.findings),
  ];
  const memories: NamedMemoryVerdict[] = [];
  for (const database of databases) {
    const inspection = await inspectDatabaseMemory(database, fleet, cipher);
    if (inspection !== null) memories.push({ name: inspection.name, ...inspection.verdict });
  }
  const nodeVerdicts =
    memories.length === 0 ? [] : await verifyOtherReplicas(cluster, options.home);
  if (isWholeFleet && options.home !== undefined) {
    for (const { name, verdict } of await inspectReplicas(options.home, fleet.name)) {
      memories.push({ name, ...verdict });
    }
  }
  memories.push(...nodeVerdicts);
  const report: ClusterLedgers = {
    sound: findings.length + unreached.length === 0 && ledgers.every(({ sound }) => sound),
    root: null,
    ledgers,
    findings,
    checkpoint: notes.length === 0 ? null : notes.join('\n'),
    unreached,
    blobs: blobResults.reduce((sum, { blobs }) => sum + blobs, 0),
    uncheckedBlobs: blobResults.reduce((sum, { unchecked }) => sum + unchecked, 0),
    witnesses: witnesses.map(({ name, problem }) => ({ name, problem })),
    uncheckedBodies,
    ...(cipher === 'no-key' && { keyMissing: true }),
  };
  return {
    ok: true,
    value: withMemories(
      await keepReported(report, (text) => keepClusterCheckpoints(cluster, text)),
      memories,
    ),
  };
}

/**
 * Has each running node verify its memory replicas, except the node of `home`, whose files this
 * process reads.
 */
async function verifyOtherReplicas(
  cluster: Cluster,
  home: string | undefined,
): Promise<NamedMemoryVerdict[]> {
  const own = home === undefined ? undefined : readRecord(home, cluster.fleet.name)?.session;
  const nodes = (await cluster.nodes()).filter(
    ({ state, session }) => state !== 'dead' && session !== own,
  );
  const verdicts = nodes.map(async ({ name: node }): Promise<NamedMemoryVerdict[]> => {
    try {
      const found = await runJob<NamedMemoryVerdict[]>(async (job) => {
        const answer = await cluster.ask(
          { node },
          { verb: 'verify-memory', ...job },
          { timeoutMs: JOB_MS },
        );
        if (!answer.ok) throw new Error(answer.detail);
        return answer['slice'];
      });
      return found.map((one) => ({ ...one, name: `${one.name} on node ${node}` }));
    } catch (error) {
      const unchecked = `it was not checked (${errorMessage(error)}): run skein verify on that node`;
      return [{ name: `the memory on node ${node}`, memories: 0, findings: [], unchecked }];
    }
  });
  return (await Promise.all(verdicts)).flat();
}

export async function proveInCluster(
  cluster: Cluster,
  partition: string | null,
  index: number,
): Promise<Outcome<EntryProofReport>> {
  const heads = await findPartitions(cluster, partition);
  if (!heads.ok) return heads;
  const [head, ...more] = heads.value;
  if (head === undefined || more.length > 0) {
    return refuse({
      kind: 'usage',
      what: '--proof requires the name of one partition',

      next: `skein verify fleet/${cluster.fleet.name} --proof ${index}`,
    });
  }
  const proof = await issueProof(
    head.database,
    { ...head, cipher: await cipherIfAvailable(cluster) },
    index,
  );
  return proof === null
    ? refuse({
        kind: 'missing',
        what: `${ledgerName(head)} has no entry ${index}`,
        next: 'skein verify',
      })
    : { ok: true, value: proof };
}

/**
 * Compares the database with the witnesses and the saved checkpoints. It reports two kinds of
 * problem: a witness saw a different history of a ledger, or a known ledger is missing from the
 * database.
 */
function findContradictions(
  heads: readonly LedgerHead[],
  witnesses: readonly Witness[],
  saved: readonly string[],
  isWholeFleet: boolean,
  unreached: readonly UnreachedRegion[],
): ReadonlySet<string> {
  const origins = new Set(heads.map(hostLedgerOrigin));
  const unreachedNames = unreachedLedgers(unreached);
  const found = new Set<string>();
  for (const { name: witnessName, reading } of witnesses) {
    for (const { origin, detail } of reading?.splits ?? []) {
      if (origins.has(origin)) {
        found.add(`${witnessName} saw a different history of ${origin}: ${detail}`);
      }
    }
    for (const { origin, name } of reading?.logs ?? []) {
      if (isWholeFleet && !origins.has(origin) && !unreachedNames.has(name)) {
        found.add(`the ledger ${name} ${MISSING_LEDGER_TEXT}`);
      }
    }
  }
  const absent = saved
    .map((note) => parseNote(note)!.checkpoint.origin)
    .filter((origin) => !origins.has(origin));
  if (unreached.length > 0) return found; // the missing ledgers may be in an unreachable region
  if (isWholeFleet) {
    for (const origin of absent) {
      found.add(`the ledger ${origin} is in the saved checkpoint but is missing here`);
    }
  } else if (absent.length > 0 && absent.length === saved.length) {
    found.add('the saved checkpoint does not cover this ledger');
  }
  return found;
}

async function collectWitnesses(
  cluster: Cluster,
  home: string | undefined,
): Promise<readonly Witness[]> {
  const local = home === undefined ? null : readWitness(nodeWitnessPath(home, cluster.fleet.name));
  const nodeWitnesses = (await cluster.nodes()).map(
    async ({ name: node, state }): Promise<Witness> => {
      const name = `node ${node}`;
      if (state === 'dead') return { name, problem: 'it is down', reading: null };
      try {
        const answer = await cluster.ask({ node }, { verb: 'witness' }, { timeoutMs: ASK_MS });
        if (!answer.ok) return { name, problem: answer.detail, reading: null };
        return { name, problem: null, reading: answer['reading'] as WitnessReading | null };
      } catch (error) {
        return { name, problem: errorMessage(error), reading: null };
      }
    },
  );
  return [
    ...(await Promise.all(nodeWitnesses)),
    ...(local === null ? [] : [{ name: 'this state directory', problem: null, reading: local }]),
  ];
}
