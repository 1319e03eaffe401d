/** Finds the stored data of a fleet or flow for a route, whether it runs or not. */
import type * as Fleets from '../../../features/fleet/index.ts';
import type { ApiContext } from '../context.ts';
import { notFound } from '../errors.ts';

export interface StoredFleet {
  readonly fleets: typeof Fleets;
  readonly link: Fleets.ClusterClient | null;
  readonly source: Fleets.FleetSource;
  readonly outline: Fleets.StoredOutline;
}

/** A cluster comes before an embedded store of the same name, from which it may have been imported. */
export async function findStored(context: ApiContext, name: string): Promise<StoredFleet | null> {
  const [fleets, link] = await Promise.all([import('../../../features/fleet/index.ts'), context.cluster(name)]);
  const source = link === null ? fleets.embeddedSource(context.home, name) : await fleets.clusterSource(link);
  const outline = source && (await fleets.readOutline(source));
  return source === null || outline === null ? null : { fleets, link, source, outline };
}

export async function storedFleet(context: ApiContext, name: string): Promise<StoredFleet> {
  const found = await findStored(context, name);
  if (found === null) throw notFound(`there is no fleet or flow "${name}" in ${context.home}`);
  return found;
}
