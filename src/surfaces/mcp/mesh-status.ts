/** `skein mesh status`: the state of the mesh of numbered agents if one is running, or else the members of a running fleet. */
import { SkeinError } from '../../core/kernel/index.ts';
import { createMeshClient } from '../../features/fleet/client/connect.ts';
import type { MeshMember } from '../../features/fleet/index.ts';
import { callMesh, type MeshCommandReply, meshIsLive } from '../../compat/mesh/index.ts';
import { locateHome } from '../../platform/home-location.ts';
import { findProjectRoot } from '../../platform/index.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import type { Location } from '../../operations/location.ts';
import { normalizeMeshTarget } from '../../operations/mesh-targets.ts';
import { connectToFleet, hasRunningFleet, type RunningFleetLink } from '../../operations/running-fleet.ts';

export type MeshStatus =
  | { readonly numbered: MeshCommandReply }
  | { readonly fleet: string; readonly members: readonly MeshMember[] };

export async function meshStatus(location: Location, targetName: string): Promise<MeshStatus> {
  const place = findProjectRoot(location.cwd);
  const target = normalizeMeshTarget(targetName) ?? 'mesh';
  const { cluster = {} } = location;
  const home = unwrap(locateHome({ ...location, create: true }));
  const isFleetMesh = !meshIsLive(place) && (cluster.store !== undefined || (await hasRunningFleet(home)));
  if (!isFleetMesh) return { numbered: unwrap(await callMesh(place, { verb: 'status', target })) };
  if (target !== 'mesh') {
    throw new ProblemError({
      kind: 'missing',
      what: `no standalone mesh is running here to show ${target}`,
      next: 'skein status mesh',
    });
  }
  let link: RunningFleetLink | null = null;
  try {
    link = await connectToFleet(home, cluster);
    return { fleet: link.connection.fleet.name, members: await createMeshClient(link.connection).members() };
  } catch (error) {
    throw error instanceof SkeinError
      ? new ProblemError({ kind: 'missing', what: error.message, next: 'skein mesh members' })
      : error;
  } finally {
    await link?.close();
  }
}
