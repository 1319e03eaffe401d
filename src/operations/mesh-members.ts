/** Selects the members of a fleet's mesh by a name that an operator typed. */
import type { FleetMesh, MeshMember } from '../features/fleet/index.ts';
import { selectorNames } from '../features/fleet/mesh/cascade.ts';
import { classSelectors } from '../features/fleet/mesh/members/declared-class.ts';
import { ProblemError } from '../platform/problem.ts';
import { normalizeMeshTarget } from './mesh-targets.ts';

/**
 * Returns the members of `target`: `mesh`, or a member, agent, cluster, sector or class, in any
 * letter case.
 *
 * @throws ProblemError if the fleet has nothing of that name.
 */
export function selectMembers(
  fleet: string,
  all: readonly MeshMember[],
  { sectors }: Awaited<ReturnType<FleetMesh['status']>>,
  target: string,
): readonly MeshMember[] {
  const wanted = normalizeMeshTarget(target);
  if (wanted === 'mesh') return all;

  const isWanted = (name: string): boolean => normalizeMeshTarget(name) === wanted;
  const members = all.filter((each) =>
    [...selectorNames(each), ...classSelectors(each)].some(isWanted),
  );
  if (members.length === 0 && !sectors.some(({ name }) => isWanted(name))) {
    const what = `the fleet ${fleet} has no member in "${target}"`;
    throw new ProblemError({ kind: 'missing', what, next: 'skein mesh members' });
  }
  return members;
}
