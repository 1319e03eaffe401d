/**
 * Changes and applies an operator's routing rules: the excluded classes and the on-call hours. They
 * are stored in the key registry, which every node has in memory, and which writes a ledger entry
 * with each change.
 */
import { randomUUID } from 'node:crypto';
import { type Json, SkeinError } from '../../../../core/kernel/index.ts';
import type { GatherRequest } from '../../../../platform/gather-types.ts';
import { Broadcast } from '../../engine/definition/member-rules.ts';
import type { Agent } from '../../engine/index.ts';
import type { KeyRegistry } from '../../keys/registry.ts';
import { selectorNames } from '../cascade.ts';
import { classSelectors } from '../members/declared-class.ts';
import { handlingMember } from '../members/member-info.ts';
import type { MeshMember } from '../types.ts';
import { nextOnCall } from './on-call-hours.ts';
import type { ClassExclusion, RoutingRequest, RoutingRules } from './routing-types.ts';

const EXCLUSIONS_MAX = 1_000;

/** Returns why a member is excluded from a request, or null. */
export type FindExclusion = (member: Pick<MeshMember, 'labels' | 'class'>) => string | null;

export interface RoutedMesh {
  readonly registry: KeyRegistry;
  readonly agents: readonly Agent[];
  members(): Promise<readonly MeshMember[]>;
}

export async function answerRouting(mesh: RoutedMesh, request: RoutingRequest): Promise<unknown> {
  const { registry, agents } = mesh;
  if (request.change === 'calibrate') return calibrate(mesh, request.members);
  if (request.change === 'none') {
    await registry.refresh();
    return registry.state.routing.exclusions;
  }
  if (request.change === 'on-call') {
    const { person, onCall } = request;
    if (!agents.some(({ plan }) => plan.name === person && plan.person !== undefined)) {
      throw new SkeinError(
        'not-found',
        `the fleet has no person ${person}: add person('${person}') to its agents`,
      );
    }
    return changeRules(registry, { event: 'on-call', person, ...onCall }, (rules) => {
      const others = rules.onCall.filter(([name]) => name !== person);
      return { ...rules, onCall: onCall === null ? others : [...others, [person, onCall]] };
    });
  }
  const { change, exclusion } = request;
  await changeRules(registry, { event: change, ...exclusion }, (rules) => ({
    ...rules,
    exclusions: changeExclusions(rules.exclusions, change, exclusion),
  }));
  return registry.state.routing.exclusions;
}

/**
 * Returns null if no exclusion concerns the request. None concerns a broadcast, which is for
 * everyone.
 */
export function exclusionsFor(
  { exclusions }: RoutingRules,
  { type, choice }: GatherRequest,
): FindExclusion | null {
  const capabilities = [choice?.capability, type, type.split('.')[2]];
  const relevant = exclusions.filter(({ capability }) => capabilities.includes(capability));
  if (relevant.length === 0 || type === Broadcast.type) return null;
  return (member) => {
    const selectors = classSelectors(member);
    const found = relevant.find((exclusion) => selectors.includes(`class/${exclusion.class}`));
    if (found === undefined) return null;
    return `its class is excluded from ${found.capability}: skein mesh include ${found.class} ${found.capability} ends that`;
  };
}

/**
 * Describes an agent that handles messages as a member, with its hours if it is a person who has
 * any.
 */
export function memberWithHours(agent: Agent, rules: RoutingRules): MeshMember {
  const member = handlingMember(agent);
  const { name, person } = agent.plan;
  const onCall = person && (rules.onCall.find(([stored]) => stored === name)?.[1] ?? person.onCall);
  if (onCall === undefined) return member;

  const now = Date.now();
  const next = nextOnCall(onCall, now);
  const nextShiftAt = next === now || next === Infinity ? null : next;
  return { ...member, onCall: { ...onCall, isOnCall: next === now, nextShiftAt } };
}

function changeExclusions(
  all: readonly ClassExclusion[],
  change: 'exclude' | 'include',
  exclusion: ClassExclusion,
): readonly ClassExclusion[] {
  const others = all.filter(
    (other) => other.class !== exclusion.class || other.capability !== exclusion.capability,
  );
  if (change === 'exclude') {
    if (others.length < EXCLUSIONS_MAX) return [...others, exclusion];
    throw new SkeinError(
      'overloaded',
      `a mesh has at most ${EXCLUSIONS_MAX} exclusions: end one with skein mesh include`,
    );
  }
  if (others.length < all.length) return others;
  const problem = `the class ${exclusion.class} is not excluded from ${exclusion.capability}`;
  throw new SkeinError('not-found', `${problem}: skein mesh exclude lists the exclusions`);
}

function changeRules(
  registry: KeyRegistry,
  entry: Readonly<Record<string, Json>>,
  update: (rules: RoutingRules) => RoutingRules,
): Promise<void> {
  return registry.publish((change) => {
    change.put('routing/rules', update(change.state.routing));
    change.entries.push({ mesh_routing: 'rules', ...entry, at: Date.now() });
  });
}

async function calibrate(
  mesh: RoutedMesh,
  targets: readonly string[] | undefined,
): Promise<string[]> {
  const unmatched = new Set(targets);
  const wanted = new Set(targets);
  const selected = (await mesh.members()).filter((member) => {
    const matches = [...selectorNames(member), ...classSelectors(member)].filter((name) =>
      wanted.has(name),
    );
    for (const name of matches) unmatched.delete(name);
    return targets === undefined || matches.length > 0;
  });
  if (unmatched.size > 0) {
    throw new SkeinError(
      'no-members',
      `nothing was calibrated, because no member matches ${[...unmatched].join(' or ')}`,
    );
  }

  const names = selected.map(({ name }) => name);
  await mesh.registry.publish((change) => {
    change.put('calibration/latest', { id: randomUUID(), ...(targets && { names }) });
    change.entries.push({
      mesh_routing: 'calibration',
      event: 'calibrate',
      members: names.length,
      at: Date.now(),
    });
  });
  return names;
}
