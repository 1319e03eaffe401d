/**
 * Describes the routing rules to an operator, and carries out those that a sentence has changed.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import { classSelectors } from '../members/declared-class.ts';
import type { MeshMember } from '../types.ts';
import type { ClassExclusion, MeshRoutingMethods } from './routing-types.ts';

export type RoutingChange =
  | { readonly method: 'exclude' | 'include'; readonly exclusion: ClassExclusion }
  | { readonly method: 'calibrate' };

export function isRoutingChange(change: { readonly method: string }): change is RoutingChange {
  return ['exclude', 'include', 'calibrate'].includes(change.method);
}

export function describeRoutingChange(
  change: RoutingChange,
  members: readonly MeshMember[],
): string {
  if (change.method !== 'calibrate') {
    return describeExclusion(change.method, change.exclusion, members);
  }
  return 'calibrate all members: discard their measured times, so that the next action or task measures them again';
}

export async function runRoutingChange(
  mesh: MeshRoutingMethods,
  change: RoutingChange,
): Promise<string[]> {
  if (change.method === 'calibrate') {
    return [`calibrated: ${plural((await mesh.calibrate()).length, 'member')}`];
  }
  const { method, exclusion } = change;
  await mesh[method](exclusion.class, exclusion.capability);
  return [
    `class ${exclusion.class} is ${method === 'exclude' ? '' : 'no longer '}excluded from ${exclusion.capability}`,
  ];
}

/**
 * Counts the members concerned, which shows a mistyped capability. That is no error, because
 * members may still join.
 */
export function describeExclusion(
  method: 'exclude' | 'include',
  exclusion: ClassExclusion,
  members: readonly MeshMember[],
): string {
  const { capability } = exclusion;
  const hasCapability = ({ name, labels, offers }: MeshMember): boolean =>
    [name, labels['capability'], ...offers, ...offers.map((type) => type.split('.')[2])].includes(
      capability,
    );
  const concerned = members.filter(
    (member) =>
      classSelectors(member).includes(`class/${exclusion.class}`) && hasCapability(member),
  );
  const what = `${method} class ${exclusion.class} ${method === 'exclude' ? 'from' : 'in'} ${capability}`;
  return `${what} (${plural(concerned.length, 'member')} now, and any that join later)`;
}

/** One line for each person among the members. */
export function describeHours(members: readonly MeshMember[]): string[] {
  const people = members.filter(({ kind }) => kind === 'person');
  if (people.length === 0) return ['the fleet has no person'];
  return people.map(({ name, onCall }) => {
    if (onCall === undefined) return `${name}: on call (always)`;
    const { hours, timeZone, isOnCall, nextShiftAt } = onCall;
    const until =
      nextShiftAt === null
        ? ''
        : ` until ${new Date(nextShiftAt).toISOString().replace(':00.000', '')}`;
    return `${name}: ${isOnCall ? 'on call' : `not on call${until}`} (${hours}, ${timeZone})`;
  });
}
