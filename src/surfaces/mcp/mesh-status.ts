/** What the `status` tool shows for a mesh: the members of the running fleet, and its health. */
import { SkeinError } from '../../core/kernel/index.ts';
import { createMeshClient } from '../../features/fleet/client/connect.ts';
import type { Location } from '../../operations/location.ts';
import { selectMembers } from '../../operations/mesh-members.ts';
import { connectToFleet, type RunningFleetLink } from '../../operations/running-fleet.ts';
import { locateHome } from '../../platform/home-location.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { membersDocument } from '../shared/documents.ts';

export async function meshStatusDocument(location: Location, target: string): Promise<object> {
  const home = unwrap(locateHome({ ...location, create: true }));
  let link: RunningFleetLink | null = null;
  try {
    link = await connectToFleet(home, location.cluster ?? {});
    const { name: fleet } = link.connection.fleet;
    const mesh = createMeshClient(link.connection);
    const [all, health] = await Promise.all([mesh.members(), mesh.status()]);
    return { ...membersDocument(fleet, selectMembers(fleet, all, health, target)), health };
  } catch (error) {
    throw error instanceof SkeinError
      ? new ProblemError({ kind: 'missing', what: error.message, next: 'skein up' })
      : error;
  } finally {
    await link?.close();
  }
}
