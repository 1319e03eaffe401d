/**
 * Implements `HaltControl` for a cluster. A halt is one signed order in the database, which every
 * node applies and acknowledges.
 *
 * Each node also keeps a copy of the halts in its state directory, and a `HaltMirror` synchronizes
 * that copy with the database. While the database is unreachable, a halt is ordered only locally,
 * and is copied to the database later.
 */
import { formatDuration } from '../../core/kernel/duration.ts';
import { SkeinError } from '../../core/kernel/index.ts';
import { ANY_KEY, haltId } from '../../core/protocol/halts/halt-order.ts';
import {
  awaitAcknowledgements,
  type NodeAnswer,
  nodesToAsk,
} from '../../features/fleet/cluster/control/acknowledgements.ts';
import { HaltMirror, localHalts } from '../../features/fleet/cluster/control/halt-mirror.ts';
import { openSigner, type Operator } from '../../features/fleet/engine/approvals/signer.ts';
import { isHomeBusy } from '../../platform/halt/halts.ts';
import { escapesHalt, otherHomes } from '../../platform/halt/working-trees.ts';
import {
  changeOperators,
  onBehalfOf,
  buildOperatorsReport,
  resumeHalt,
  toHaltRow,
} from '../../platform/halt/orders.ts';
import type { HaltAnswer, HaltRequest, ResumeReport } from '../../platform/index.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import type { HaltControl } from '../deployment.ts';
import { directoryDeployment } from '../directory/deployment.ts';
import { resumeTerms } from '../resume-terms.ts';
import type { RecordedHalt, HaltPlan } from '../types.ts';
import type { Cluster } from './cluster.ts';

export function clusterHalts(cluster: Cluster): HaltControl {
  const active: HaltControl['active'] = async () => {
    // `inForce(null)` returns the active halts of all scopes.
    const log = await (await cluster.control()).halts.read();
    return log.inForce(null).map((one) => toHaltRow(one, log));
  };
  return {
    async order(request, person) {
      const recorded: string[] = [];
      try {
        return await order(cluster, request, person, (id) => recorded.push(id));
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error;
        if (recorded.length === 0) return orderLocally(cluster, request, person, error.message);
        const what = `${recorded[0]} is recorded, but the answers of the nodes could not be read: ${error.message}`;
        throw new ProblemError({ kind: 'refused', what, next: 'skein status' });
      }
    },
    active,
    /**
     * Lists the cluster's halts and the local ones. Unless `keepsLocal` is set, local halts are
     * first copied to the database.
     */
    async list(keepsLocal = false) {
      const local = await withMirror(cluster, async (mirror) => {
        if (!keepsLocal) await mirror.publish();
        return localHalts(mirror.register.read());
      });
      return [
        ...(await active()),
        ...(local ?? []).map((row) => ({ ...row, local: true as const })),
      ];
    },
    async resume(ids, reason, { key, person }) {
      const { halts } = await cluster.control();
      const operator = onBehalfOf(openSigner(key, cluster.home), person);
      const reports: ResumeReport[] = [];
      for (const id of ids) {
        reports.push(
          unwrap(await halts.change((record) => resumeHalt(record, operator, id, reason))),
        );
      }
      // Update the copy in the local state directory.
      await withMirror(cluster, () => {});
      return reports;
    },
    plan: () => planHalt(cluster),
    async operators(key) {
      const { halts } = await cluster.control();
      const report = buildOperatorsReport(await halts.read(), openSigner(key, cluster.home), null);
      // The last of the initial signers is not a real key but the database's random id, so leave it
      // out of the report.
      const id = halts.firstAuthority.signers.at(-1)!.publicKey;
      return { ...report, operators: report.operators.filter(({ publicKey }) => publicKey !== id) };
    },
    async setOperators(authority, key) {
      const { halts } = await cluster.control(true);
      const operator = openSigner(key, cluster.home);
      const [changed, isStored] = await halts.change((record) => {
        // With `ANY_KEY`, every key keeps the right to order a halt.
        const outcome = changeOperators(record, operator, authority, ANY_KEY);
        return [
          outcome,
          record.read().authority === record.read().orders.at(-1)?.authority,
        ] as const;
      });
      // The operators did not change (`isStored`), and no change is `waiting` for more
      // confirmations. That means that this key may only order halts.
      if (unwrap(changed).waiting === null && !isStored) {
        throw new ProblemError({
          kind: 'usage',
          what: 'changing the operators requires the key of an operator',
          next: 'repeat the command with --key FILE',
        });
      }
      return unwrap(changed);
    },
  };
}

/**
 * Stores a halt order in the database, and waits for the nodes to acknowledge it. `onRecorded` is
 * called once the order is durable, so that the caller knows whether a later error left a halt in
 * force.
 */
async function order(
  cluster: Cluster,
  { key, ...haltFields }: HaltRequest,
  person: string | undefined,
  onRecorded: (id: string) => void,
): Promise<RecordedHalt> {
  const { home } = cluster;
  const { database, halts } = await cluster.control();
  const began = performance.now();
  const operator = onBehalfOf(haltingSigner(key, home), person);
  // `names` and `share` are used only by the orders that resume a halt.
  const draft = {
    ...haltFields,
    kind: 'halt',
    names: null,
    share: 0,
    by: operator.name,
    at: Date.now(),
  } as const;
  const [appended, authority] = await halts.change(
    (record) => [record.append(draft, operator.sign), record.read().authority] as const,
  );
  if (!appended.ok) {
    throw new ProblemError({
      kind: 'refused',
      what: appended.refusal.detail,
      next: 'skein halt --list',
    });
  }
  const id = haltId(appended.order.epoch);
  onRecorded(id);
  const durableMs = Math.round(performance.now() - began);
  const isMirrored = await withMirror(cluster, () => true);
  const nodes = await awaitAcknowledgements(database, appended.order.epoch);
  const isAcknowledged = nodes.length > 0 && nodes.every(({ state }) => state !== 'silent');
  // A global halt misses the work in the local state directory if that directory does not mirror
  // the cluster's halts.
  const missesLocalWork =
    isMirrored === null && home !== null && haltFields.scope === 'global' && isHomeBusy(home);
  const otherTrees = home !== null && haltFields.scope === 'global' ? otherHomes(home) : [];
  const unreached = [
    ...(missesLocalWork ? [home] : []),
    ...otherTrees.filter((other) => escapesHalt(other, haltFields)),
  ];
  // If the halt's scope matches nothing on a node, that node lists the scopes that it does have in
  // `unknown`.
  const matchesNoScope = nodes.length > 0 && nodes.every(({ unknown }) => unknown !== null);
  const { resumeNeeds, roles } = resumeTerms(authority, operator.publicKey);
  return {
    id,
    ...haltFields,
    by: operator.name,
    durableMs,
    acknowledgedMs: isAcknowledged ? Math.round(performance.now() - began) : null,
    answers: nodes.map((node) => toHaltAnswer(node, nodeName(node, nodes))),
    // The number of process groups that this command killed itself.
    fenced: 0,
    resumeNeeds,
    roles,
    ...(matchesNoScope
      ? { unknown: [...new Set(nodes.flatMap(({ unknown }) => unknown ?? []))] }
      : {}),
    ...(unreached.length > 0 ? { unreached } : {}),
    cluster: { reached: true },
    nodes: nodes.map(({ unknown: _unknown, ...node }) => node),
  };
}

/**
 * The fallback while the database is unreachable: halts the local state directory, whose node
 * copies the halt to the cluster later.
 */
async function orderLocally(
  { location, home, isNode }: Cluster,
  request: HaltRequest,
  person: string | undefined,
  databaseError: string,
): Promise<RecordedHalt> {
  const nothingHaltedError = (details: readonly string[]): ProblemError =>
    new ProblemError({
      kind: 'missing',
      what: `nothing was halted: ${databaseError}`,
      next: 'run skein halt in the home of each node',
      details,
    });
  if (home === null || (!isNode && !isHomeBusy(home))) throw nothingHaltedError([]);
  try {
    // Drop `unknown`, the warning that the scope matched nothing. A node that cannot reach the
    // database loses its lease and closes its partitions, so no scope would match.
    const { unknown: _unknown, ...report } = await directoryDeployment(location, home).halts.order(
      request,
      person,
    );
    return { ...report, cluster: { reached: false, error: databaseError } };
  } catch (error) {
    throw error instanceof ProblemError ? nothingHaltedError([error.message]) : error;
  }
}

/** Reports which nodes and scopes a halt could reach, and who could lift it. Changes nothing. */
async function planHalt(cluster: Cluster): Promise<HaltPlan> {
  const { readOutlines } = await import('../../features/fleet/cluster/control/status.ts');
  const [link, { database, halts }] = await Promise.all([cluster.link(), cluster.control()]);
  const [nodes, { authority }, { agents }] = await Promise.all([
    nodesToAsk(database),
    halts.read(),
    readOutlines(link),
  ]);
  const { name } = link.fleet;
  return {
    cluster: true,
    participants: nodes.map((node) => ({ name: nodeName(node, nodes), live: !node.leaseExpired })),
    scopes: [`host/flow/${name}`, ...agents.map((agent) => `agent/${name}:${agent}`)].toSorted(),
    ...resumeTerms(authority, openSigner(null, cluster.home).publicKey),
  };
}

/**
 * Copies the cluster's halts into a node's state directory, even if the node is stopped, and calls
 * `use`. Returns null if the local state directory does not mirror this cluster's halts, or if the
 * copy fails.
 */
async function withMirror<T>(
  cluster: Cluster,
  use: (mirror: HaltMirror) => T | Promise<T>,
): Promise<T | null> {
  const { halts } = await cluster.control();
  let mirror: HaltMirror | null = null;
  try {
    mirror = cluster.isNode ? new HaltMirror(cluster.home!, halts) : null;
    if (mirror?.isFollowing !== true) return null;
    await mirror.pull();
    return await use(mirror);
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return null; // an unusable halt record already blocks all work in that directory
  } finally {
    mirror?.close();
  }
}

/**
 * Opens the signing key. If the given key fails, the default key is used, so that the halt still
 * happens.
 */
function haltingSigner(key: string | null, home: string | null): Operator {
  try {
    return openSigner(key, home);
  } catch (error) {
    if (key === null || !(error instanceof SkeinError)) throw error;
    return openSigner(null, home);
  }
}

function nodeName(
  { fleet, node }: Pick<NodeAnswer, 'fleet' | 'node'>,
  all: readonly Pick<NodeAnswer, 'fleet'>[],
): string {
  return `node ${all.every((one) => one.fleet === fleet) ? node : `${fleet}/${node}`}`;
}

function toHaltAnswer(
  { state, stopped, left, leaseExpired, leaseMs, caveat = '' }: NodeAnswer,
  who: string,
): HaltAnswer {
  if (state === 'acknowledged') return { who, acknowledged: true, stopped, left, detail: caveat };
  const lease = leaseExpired
    ? 'its lease has expired, so it starts nothing'
    : `it starts nothing after its lease of ${formatDuration(leaseMs)}`;
  return { who, acknowledged: false, stopped, left, detail: `silent: ${lease}` };
}
