/** `skein mesh status`: the state of the mesh of numbered agents if one is running, or else the members of a running fleet. */
import { SkeinError } from '../core/kernel/index.ts';
import { meshOf } from '../features/fleet/client.ts';
import type { MeshMember } from '../features/fleet/index.ts';
import { callMesh, type DeskAnswer, meshIsLive } from '../features/mesh/index.ts';
import { locateHome } from '../platform/home-location.ts';
import { meshPlace } from '../platform/index.ts';
import { failure, unwrap } from '../platform/problem.ts';
import type { Location } from './location.ts';
import { targetWord } from './mesh-targets.ts';
import { connectToFleet, hasRunningFleet, type RunningFleetLink } from './running-fleet.ts';

export type MeshStatus = { readonly numbered: DeskAnswer } | { readonly fleet: string; readonly members: readonly MeshMember[] };

export async function meshStatus(location: Location, word: string): Promise<MeshStatus> {
  const [place, target, { cluster = {} }] = [meshPlace(location.cwd), targetWord(word) ?? 'mesh', location];
  const home = unwrap(locateHome({ ...location, create: true }));
  const isOfFleet = target === 'mesh' && !meshIsLive(place) && (cluster.store !== undefined || (await hasRunningFleet(home)));
  if (!isOfFleet) return { numbered: unwrap(await callMesh(place, { verb: 'status', target })) };
  let link: RunningFleetLink | null = null;
  try {
    link = await connectToFleet(home, cluster);
    return { fleet: link.connection.fleet.name, members: await meshOf(link.connection).members() };
  } catch (error) {
    throw error instanceof SkeinError ? failure('missing', error.message, 'skein mesh members') : error;
  } finally {
    await link?.close();
  }
}
