/** Ordering, planning, listing and lifting halts. */
import { HALT_SCOPES, isHaltScope } from '../core/protocol/halts/halt-order.ts';
import { findFreezes } from '../platform/halt/orders.ts';
import { hostId, storedName } from '../platform/host-address.ts';
import type { HaltRequest, HaltRow, ResumeReport } from '../platform/index.ts';
import { ProblemError, unwrap } from '../platform/problem.ts';
import type { Deployment } from './deployment.ts';
import type { Deployments } from './deployments.ts';
import { formatHalt } from './halt-text.ts';
import { haltTarget } from './targets.ts';
import type { Signer, RecordedHalt, HaltPlan } from './types.ts';

export interface OrderedHalt extends RecordedHalt {
  /** Whether every process has acknowledged and nothing is left running. */
  readonly everybody: boolean;
}

/** Asks for confirmation before halts are lifted. If it rejects, the halts stay in force. */
export type Confirm = (halts: readonly HaltRow[]) => Promise<void>;

/**
 * Parses the target that the user named into a halt scope, such as `3` into `run/3`. No target
 * means everything, because an emergency stop must not ask questions. `isScope` can widen what is
 * accepted.
 */
export function haltScope(
  target: string | undefined,
  isScope: (scope: string) => boolean = isHaltScope,
): string {
  if (target === undefined || target === 'all') return 'global';
  const scope = storedName(target)
    .replace(/^(?=[1-9]\d{0,8}$)/, 'run/')
    // `agent:FLEET/NAME` becomes `agent/FLEET:NAME`. With a slash in place of the colon, a halt of
    // an agent that is named like the fleet would cover it too.
    .replace(/^agent:([^/]+)\//, 'agent/$1:')
    .replace(/^host:/, 'host/');
  if (isScope(scope)) return scope;
  const [, realm, name] = /^host\/([\w-]+)\/(.+)$/s.exec(scope) ?? [];
  // Use the host's id, since its name may have characters that a scope cannot.
  if (realm !== undefined) return `host/${hostId(realm, name!)}`;
  const what = `"${target}" is not a halt target: use all, a run number, fleet/NAME, agent:FLEET/NAME, or a name that starts with ${HALT_SCOPES.join('/, ')}/`;
  throw new ProblemError({ kind: 'usage', what, next: 'skein halt agent/a17' });
}

/**
 * Orders a halt of any level for a scope, and waits up to five seconds for the acknowledgements.
 */
export async function orderHalt(
  deployment: Deployment,
  request: HaltRequest,
  person?: string,
): Promise<OrderedHalt> {
  const halt = await deployment.halts.order(
    { ...request, reason: request.reason.toWellFormed() },
    person,
  );
  const isReached = halt.unreached === undefined && halt.cluster?.reached !== false;
  return {
    ...halt,
    everybody:
      isReached &&
      halt.answers.every(({ acknowledged, left }) => acknowledged && left.length === 0),
  };
}

/**
 * Records one operator's confirmation to lift a halt. The halt is lifted once enough operators have
 * confirmed.
 */
export async function liftHalt(
  deployment: Deployment,
  { id, reason, ...signer }: Signer & { readonly id: string; readonly reason: string },
  confirm?: Confirm,
): Promise<ResumeReport> {
  const halts =
    confirm === undefined ? [] : (await ownHalts(deployment, true)).filter((row) => row.id === id);
  if (halts.length > 0) await confirm!(halts);
  return (await deployment.halts.resume([id], reason.toWellFormed(), signer))[0]!;
}

/** Lifts the freezes of a scope. Other halts stay. */
export async function thaw(
  deployment: Deployment,
  {
    scope,
    reason = 'thaw',
    ...signer
  }: Signer & { readonly scope: string; readonly reason?: string | undefined },
  confirm?: Confirm,
): Promise<readonly ResumeReport[]> {
  const frozen = unwrap(findFreezes(await ownHalts(deployment, false), scope));
  await confirm?.(frozen);
  const ids = frozen.map(({ id }) => id);
  return deployment.halts.resume(ids, reason.toWellFormed(), signer);
}

/**
 * Whether the id names a halt that exists only in the node's state directory, as opposed to a halt
 * of the cluster. The two number their halts independently, so this throws if both have a halt with
 * the id.
 */
export async function isLocalHalt(deployment: Deployment, id: string): Promise<boolean> {
  const rows =
    deployment.kind === 'directory'
      ? []
      : (await deployment.halts.list(true)).filter((row) => row.id === id);
  const local = rows.find((row) => row.local);
  const shared = rows.find((row) => !row.local);
  if (local === undefined || shared === undefined) return local !== undefined;
  const details = [
    `this state directory: ${formatHalt(local)}`,
    `the cluster: ${formatHalt(shared)}`,
  ];
  throw new ProblemError({
    kind: 'usage',
    what: `two halts are called ${id}`,
    next: 'add --local for the first, or --store URL for the second',
    details,
  });
}

/**
 * The halts of a state directory and of its cluster, each with the deployment that can lift it.
 * Writes nothing.
 */
export async function activeHalts(
  deployments: Deployments,
  onError: (place: string, error: unknown) => void,
): Promise<{ readonly halt: HaltRow; readonly deployment: Deployment }[]> {
  const read = async (place: string, found: Promise<Deployment | null>) => {
    try {
      const deployment = await found;
      return deployment && (await deployment.halts.active()).map((halt) => ({ halt, deployment }));
    } catch (error) {
      onError(place, error);
      return null;
    }
  };
  const shared = await read('the cluster', deployments.cluster());
  const local = (await read('the halt record', Promise.resolve(deployments.directory()))) ?? [];
  // If the cluster was read, leave out two kinds of local row: the node's copies of the cluster's
  // halts (`there` is set), and the `no-lease` row, which only says that a stopped node has no
  // lease from the cluster.
  return shared === null
    ? local
    : [
        ...shared,
        ...local.filter(({ halt }) => halt.there === undefined && halt.id !== 'no-lease'),
      ];
}

/** What a halt would reach, and what it would take to resume. Changes nothing. */
export async function planHalt(deployments: Deployments, scope: string): Promise<HaltPlan> {
  const directory = deployments.directory();
  const cluster = haltTarget(scope).reach === 'directory' ? null : await deployments.cluster();
  if (cluster === null) return directory.halts.plan(scope);
  const fleets = await Promise.all(
    (await deployments.clusterFleets()).map((name) => deployments.forFleet(name)),
  );
  const plans = await Promise.all([...fleets, directory].map((one) => one.halts.plan(scope)));
  return { ...plans[0]!, scopes: [...new Set(plans.flatMap(({ scopes }) => scopes))].toSorted() };
}

/**
 * Lists the deployment's halts, without those that exist only in a node's state directory. Unless
 * `keepsLocal` is set, such halts are first copied to the cluster, and are then included.
 */
async function ownHalts({ halts }: Deployment, keepsLocal: boolean): Promise<readonly HaltRow[]> {
  return (await halts.list(keepsLocal)).filter(({ local }) => local !== true);
}
