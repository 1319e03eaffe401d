/** The recorded history of a deployment: verifying, explaining and pruning it. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { InvalidOptionError, SkeinError } from '../core/kernel/index.ts';
import type { MessageHistory } from '../features/fleet/index.ts';
import type { MessageProof } from '../features/fleet/inspect/proof.ts';
import { storedName } from '../platform/host-address.ts';
import { ProblemError } from '../platform/problem.ts';
import type { Deployment, StoredFleet } from './deployment.ts';
import { type Deployments, withDeployment } from './deployments.ts';
import type {
  ClusterLedgers,
  FleetLedgers,
  LedgerSource,
  Period,
  PrunedHost,
} from './ledger/index.ts';
import type { Target } from './targets.ts';
import type { PruneRequest } from './types.ts';

export interface CombinedVerification {
  readonly result: 'verified' | 'failed' | 'incomplete';
  readonly ledgers: FleetLedgers['ledgers'];
  readonly findings: readonly string[];
  /** What could not be checked. */
  readonly unchecked: readonly string[];
}

export interface Pruned {
  readonly before: number;
  readonly hosts: readonly PrunedHost[];
  readonly freedBytes: number;
}

/**
 * Verifies the ledgers of the state directory and of every fleet of its cluster. The result is
 * `incomplete` if nothing failed but something could not be checked. In a ledger's result, `sound`
 * means that it passed.
 */
export async function verifyEverything(deployments: Deployments): Promise<CombinedVerification> {
  const hasLocal = ['hosts', 'runs', 'mesh', 'witness'].some((name) =>
    existsSync(join(deployments.directory().home, name)),
  );
  const targets = (await deployments.clusterFleets()).map((fleet): Target => ({
    reach: 'fleet',
    subject: null,
    fleet,
  }));
  if (hasLocal) targets.unshift({ reach: 'directory', subject: null });
  const ledgers: FleetLedgers['ledgers'][number][] = [];
  const findings: string[] = [];
  const unchecked: string[] = [];
  const request = { ledger: null, all: true, inBackground: true };
  for (const target of targets) {
    try {
      // Open new connections instead of using those of `deployments`. A connection remembers which
      // of the cluster's regions it could reach when it was opened, which may be out of date.
      const { report } = await withDeployment(deployments.location, target, (deployment) =>
        deployment.verify(request),
      );
      const all = report as FleetLedgers & Partial<ClusterLedgers>;
      const { unreached = [], uncheckedBlobs = 0, witnesses } = all;
      for (const { name, sound, entries, witnessed, finding } of all.ledgers) {
        ledgers.push({ name, sound, entries, witnessed, finding });
      }
      findings.push(...all.findings);
      unchecked.push(...unreached.map(({ problem }) => problem));
      if (
        witnesses !== undefined &&
        all.ledgers.some(({ sound, journal }) => sound && journal === undefined)
      ) {
        unchecked.push("the journal and the records were not checked without the fleet's key");
      }
      for (const { name, unchecked: why } of all.memories ?? []) {
        if (why !== null) unchecked.push(`${name}: ${why}`);
      }
      if (uncheckedBlobs > 0) {
        unchecked.push(
          `${uncheckedBlobs} encrypted blobs were not checked without the fleet's key`,
        );
      }
      if (witnesses?.every(({ problem }) => problem !== null) === true) {
        unchecked.push(
          'no witness was reached, so a ledger that was rewritten in the database is not detected',
        );
      }
    } catch (error) {
      if (!(error instanceof ProblemError)) throw error;
      unchecked.push(error.message);
    }
  }
  const hasFailed = findings.length > 0 || ledgers.some(({ sound }) => !sound);
  return {
    result: hasFailed ? 'failed' : unchecked.length > 0 ? 'incomplete' : 'verified',
    ledgers,
    findings,
    unchecked,
  };
}

/**
 * Deletes the history that is older than `ageMs`, except that of open messages and dead letters.
 */
export async function pruneHistory(
  deployment: Deployment,
  { ageMs, ...request }: Omit<PruneRequest, 'before'> & { readonly ageMs: number },
): Promise<Pruned> {
  const before = Math.max(0, Math.floor(Date.now() - ageMs));
  const hosts = await deployment.prune({ ...request, before });
  return { before, hosts, freedBytes: hosts.reduce((sum, one) => sum + one.freedBytes, 0) };
}

/**
 * Lists all ledgers. If a fleet was imported into the cluster, the cluster's ledger replaces the
 * local one of the same name.
 */
export async function listLedgers(deployments: Deployments): Promise<LedgerSource[]> {
  const fleets = await Promise.all(
    (await deployments.clusterFleets()).map((name) => deployments.forFleet(name)),
  );
  const ledgers = await Promise.all(
    [deployments.directory(), ...fleets].map((one) => one.ledgers()),
  );
  return [...new Map(ledgers.flat().map((one) => [one.name, one])).values()];
}

/** Throws the `SkeinError` `not-found` if there is no such fleet or flow. */
export async function requireFleet(deployment: Deployment, name: string): Promise<StoredFleet> {
  const found = await deployment.fleet(name);
  if (found === null) {
    throw new SkeinError('not-found', `there is no fleet or flow "${name}" in ${deployment.home}`);
  }
  return found;
}

/**
 * Reads the history of a message: all events that follow from the same external input. `encrypted`
 * names the payload fields that must not be shown.
 */
export async function readTimeline(
  deployment: Deployment,
  fleet: string,
  id: string,
): Promise<{ readonly history: MessageHistory; readonly encrypted: readonly string[] }> {
  const { readHistory } = await import('../features/fleet/inspect/timeline.ts');
  const { source, outline } = await requireFleet(deployment, fleet);
  const history = await readHistory(source, outline, id);
  if (history !== null) return { history, encrypted: outline.encrypted ?? [] };
  const what = `${outline.name} has no record of a message with the id or idempotency key "${id}"; it may have been pruned`;
  throw new SkeinError('not-found', [what, ...source.unread].join('; '));
}

/**
 * Builds a proof of a message's history from the ledgers. If `fleet` is null, exactly one fleet
 * must have the message. `id` may instead name a shard's ledger. The proof then covers the messages
 * that the shard sent during `period`.
 */
export async function proveHistory(
  deployment: Deployment,
  fleet: string | null,
  id: string,
  period: Period = { since: -Infinity, until: Infinity },
): Promise<MessageProof> {
  const { proveShard } = await import('../features/fleet/inspect/proof-shard.ts');
  const shardProof =
    deployment.home === null ? null : await proveShard(deployment.home, storedName(id), period);
  if (shardProof !== null) return shardProof;
  if (Object.values(period).some(Number.isFinite)) {
    throw new SkeinError(
      'not-found',
      `"${id}" is not the ledger of a shard that sent a message in this period`,
    );
  }
  const { proveMessage } = await import('../features/fleet/inspect/proof.ts');
  const names = fleet === null ? (await deployment.flows()).flows.map(({ name }) => name) : [fleet];
  const proofs = await Promise.all(
    names.map(async (name) => {
      const { source, outline } = await requireFleet(deployment, name);
      return (await proveMessage(source, outline, id)) ?? [];
    }),
  );
  const [proof, another] = proofs.flat();
  if (another !== undefined) {
    throw new InvalidOptionError(`several fleets have a message "${id}": pass --fleet`);
  }
  if (proof !== undefined) return proof;
  throw new SkeinError(
    'not-found',
    `no message has the id or idempotency key "${id}"; it may have been erased or pruned`,
  );
}
