/** The active halts of a state directory and of its cluster. */
import type { Static } from 'typebox';
import type { ClusterClient, ClusterHaltLog, Operator } from '../../../features/fleet/index.ts';
import { type HaltRow, haltsIn, rowOf } from '../../../platform/index.ts';
import { haltEpoch, Type } from '../../../core/protocol/index.ts';
import { endOf, iso } from '../../shared/summary.ts';
import type { ApiContext } from '../context.ts';
import { unwrap } from '../errors.ts';
import { type Reading, Source, Texts } from './inbox-sources.ts';

/** Most severe first. */
export const LEVELS = ['KILLED', 'HALTED', 'REDUCING', 'FROZEN'] as const;

export const Halt = Type.Object({
  id: Type.String(),
  cluster: Type.Boolean({ description: 'The cluster and the state directory each number their own halts' }),
  scope: Type.String(),
  level: Type.Enum([...LEVELS]),
  by: Type.String(),
  reason: Type.String(),
  at: Type.Union([Type.String(), Type.Null()]),
  confirmed: Texts,
  resumable: Type.Boolean({ description: 'False if it is permanent, or must be lifted on another machine' }),
  next: Type.String({ description: 'The command that lifts it; may be empty' }),
});
export type Halt = Static<typeof Halt>;

export const HALTS = new Source<Halt>('the halts', 1000, readHalts);

export async function readHalts(context: ApiContext, reading: Reading<Halt>): Promise<void> {
  const found = { hasCluster: false };
  await reading.add('the cluster', async () => {
    const link = await context.cluster();
    if (link === null) return [];
    const log = await (await clusterHalts(context, link)).log.read();
    found.hasCluster = true;
    return log.inForce(null).map((one) => haltOf(rowOf(one, log), true));
  });
  // A node's home has copies of the cluster's halts, and no lease while the node is stopped.
  const isShown = ({ id, there }: HaltRow): boolean => !found.hasCluster || (there === undefined && id !== 'no-lease');
  await reading.add('the halt record', () =>
    unwrap(haltsIn(context.home).look()).flatMap((row) => (isShown(row) ? [haltOf(row, false)] : [])),
  );
}

/** The cluster's halt log, which also names its operators, and the key with which this server signs there. */
export async function clusterHalts(context: ApiContext, link: ClusterClient): Promise<{ log: ClusterHaltLog; signer: Operator }> {
  return context.shared('cluster halts', async () => {
    const cluster = await import('../../../features/fleet/index.ts');
    await cluster.migrateControl(link.database);
    return { log: await cluster.ClusterHaltLog.open(link.database), signer: cluster.openSigner(null, context.home) };
  });
}

function haltOf(row: HaltRow, cluster: boolean): Halt {
  const { id, scope, level, by, reason, at, confirmed, there } = row;
  const resumable = haltEpoch(id) !== null && level !== 'KILLED' && there === undefined;
  const since = at === 0 || id === 'no-lease' ? null : iso(at);
  return { id, cluster, scope, level, by, reason, at: since, confirmed: [...confirmed], resumable, next: endOf(row) };
}
