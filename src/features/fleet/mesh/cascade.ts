/**
 * Runs a cascade: a coordinated action that is rolled out to the mesh's members in phases. Each
 * phase is a separate `act` with its own members and idempotency key. The strategy selects the
 * phases:
 * - `parallel`: all members at once.
 * - `wave`: one member of each sector, then the clusters' leads, then the rest. It stops at a phase
 *   that misses its quorum.
 * - `priority-first`: one class (A to E) at a time, then the rest. If any member declares its
 *   class, only declared classes count.
 */
import { randomUUID } from 'node:crypto';
import { InvalidOptionError, SkeinError } from '../../../core/kernel/index.ts';
import type { ActRequest, MemberScope } from './core/index.ts';
import { amountToCount } from './gather/tally.ts';
import { declaredClass } from './members/declared-class.ts';
import { pickScope } from './requests.ts';
import type {
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadePhase,
  CascadeResult,
  MemberSelector,
  MeshMember,
} from './types.ts';

/**
 * Every member, or an outline: the leads, and two other members of each sector, which stand for the
 * rest.
 */
export type CascadeListing = readonly MeshMember[] | { readonly outline: readonly MeshMember[] };

/** The fields of a phase's request that are not options of `act`. */
export type PhaseFields = Pick<ActRequest, 'scope' | 'except' | 'keep' | 'isPhase'>;

interface CascadeMesh {
  act(options: ActOptions, fields: PhaseFields): Promise<ActResult>;
  /** With a scope, the fleet may answer with an outline of it. */
  members(outline?: MemberScope): Promise<CascadeListing>;
  findAway(scope: MemberScope): Promise<Pick<CascadeResult, 'away'>>;
  hasBegun(id: string): Promise<boolean>;
  /**
   * Describes the calling handler's budget if it is exhausted, and otherwise returns null. Absent
   * if the caller is not a handler; `act` then rejects when the fleet's budget is exhausted.
   */
  readonly findExhausted?: (() => Promise<string | null>) | undefined;
}

/**
 * One phase. `quorum` is the share of its invited members that must commit, and `windowMs` is how
 * close to the target time they must do so.
 */
interface Phase {
  readonly name: string;
  readonly quorum: number;
  readonly windowMs?: number;
  /** Chooses among the members that no earlier phase has invited. */
  readonly pick: (
    remaining: readonly MeshMember[],
    classOf: (member: MeshMember) => string | null,
  ) => readonly MeshMember[];
}

const all: Phase['pick'] = (remaining) => remaining;
const PHASES: Readonly<Record<NonNullable<CascadeOptions['strategy']>, readonly Phase[]>> = {
  parallel: [{ name: 'members', quorum: 0.9, windowMs: 1000, pick: all }],
  wave: [
    { name: 'sectors', quorum: 0.98, windowMs: 200, pick: oneOfEachSector },
    {
      name: 'clusters',
      quorum: 0.95,
      windowMs: 200,
      pick: (remaining) => remaining.filter(({ role }) => role === 'lead'),
    },
    { name: 'members', quorum: 0.95, windowMs: 200, pick: all },
  ],
  'priority-first': [
    ...Object.entries({ D: 0.99, C: 0.98, B: 0.95, A: 0.9, E: 0.85 }).map(
      ([name, quorum]): Phase => ({
        name: `class ${name}`,
        quorum,
        pick: (remaining, classOf) => remaining.filter((member) => classOf(member) === name),
      }),
    ),
    { name: 'others', quorum: 0.85, pick: all },
  ],
};

/**
 * The idempotency keys that the phases of a cascade can have. `priority-first` has the most phases,
 * so this covers every strategy.
 */
export function phaseIds(key: string): string[] {
  return PHASES['priority-first'].map((_, index) => `${key}/phase-${index + 1}`);
}

/**
 * Runs a cascade, or resumes one with the same idempotency key. Members and their classes change
 * over time, so the phases that have already begun are not planned again. Repeating their `act`
 * returns the stored result, which tells which members they invited. Only the later phases choose
 * among the current members.
 */
export async function runCascade(
  type: string,
  options: CascadeOptions,
  mesh: CascadeMesh,
): Promise<CascadeResult> {
  const {
    strategy = 'wave',
    idempotencyKey: key = randomUUID(),
    members: named,
    keep = false,
    ...commonOptions
  } = options;
  const ids = phaseIds(key);
  const scope = pickScope(options);
  // An outline shows neither the classes, nor the members that a breaker keeps out of an action
  // with a priority.
  const mayOutline =
    named === undefined && strategy !== 'priority-first' && options.priority === undefined;
  const [begun, first] = await Promise.all([
    Promise.all(ids.map(async (id) => options.idempotencyKey !== undefined && mesh.hasBegun(id))),
    mesh.members(mayOutline ? scope : undefined),
  ]);
  const lastBegun = begun.lastIndexOf(true);
  if (lastBegun >= PHASES[strategy].length) {
    throw new SkeinError(
      'conflict',
      `the idempotency key ${key} belongs to a cascade with another strategy`,
    );
  }
  // An outline cannot tell which members the stored phases have left.
  const listing = lastBegun >= 0 && 'outline' in first ? await mesh.members() : first;
  const available = availableIn(listing, type);
  let remaining = selectMembers(available, options);
  const present = new Set(named && remaining.flatMap(selectorNames));
  const absent = named?.find((name) => !present.has(name));
  if (lastBegun < 0 && absent !== undefined) {
    throw new SkeinError(
      'no-members',
      `cascade: no available member called ${absent} acts on ${type}`,
    );
  }
  // A phase invites members by name, but a name is unique only on its node. Reject the selection if
  // its names would also match members that were not selected. A selection by labels alone cannot,
  // because each phase has those labels too.
  if (
    named !== undefined &&
    remaining.length > 0 &&
    selectMembers(available, { ...commonOptions, members: remaining.map(({ name }) => name) })
      .length > remaining.length
  ) {
    throw new InvalidOptionError(
      'cascade: members outside these sectors or clusters have the same names: select them by labels',
    );
  }
  // A slow device must not go first because its latency is that of a GPU.
  const classOf = remaining.some(declaredClass)
    ? declaredClass
    : (member: MeshMember): string | null => member.class;
  const phases: CascadePhase[] = [];
  const isOutline = 'outline' in listing;
  const listed = new Set<string>();
  // The members on nodes that an earlier phase could not reach, and their sectors. They may have
  // committed, so no later phase invites them.
  const uncertain = new Set<string>();
  const finish = async (overBudget?: string): Promise<CascadeResult> => {
    const left =
      isOutline && remaining.length > 0
        ? selectMembers(availableIn(await mesh.members(), type), options)
        : [];
    const skipped = [...new Set([...remaining, ...left].map(({ name }) => name))]
      .filter((name) => !listed.has(name))
      .toSorted();
    return {
      completed:
        phases.length > 0 && skipped.length === 0 && phases.every(({ reached }) => reached),
      phases,
      skipped,
      ...(phases.length === 0 ? await mesh.findAway(scope) : awayInPhases(phases)),
      ...(keep && { kept: phases.at(-1)?.result.kept === true }),
      ...(overBudget !== undefined && { overBudget }),
    };
  };
  // Once a phase has run, an exhausted budget is returned as a result. Rejecting would hide the
  // phases that have committed.
  const unlessOverBudget = (error: unknown): null => {
    if (phases.length > 0 && error instanceof SkeinError && error.code === 'over-budget') {
      return null;
    }
    throw error;
  };
  for (const [index, { name, pick, ...phaseOptions }] of PHASES[strategy].entries()) {
    const reachable = remaining.filter((member) => !uncertain.has(member.name));
    const members = [...new Set(pick(reachable, classOf).map((member) => member.name))];
    // When resuming, skip the phases up to `lastBegun` that the earlier run skipped. Skip a later
    // phase if it has no members.
    if (index <= lastBegun ? begun[index] !== true : members.length === 0) continue;
    const overBudget = index > lastBegun && phases.length > 0 ? await mesh.findExhausted?.() : null;
    if (overBudget != null) return finish(overBudget);
    const quorum = options.requireAll === true ? 1 : (options.quorum ?? phaseOptions.quorum);
    // The nodes themselves select the rest, so their names never travel.
    const isRest = isOutline && pick === all;
    const invited = new Set(members);
    const isKept =
      keep &&
      phases.every(({ reached }) => reached) &&
      (pick === all || remaining.every((member) => invited.has(member.name)));
    // A repeated phase may have no members now. `act` only returns its stored result, so any
    // placeholder name will do.
    const selector = isRest ? {} : { members: members.length > 0 ? members : [key] };
    const fields = {
      scope,
      isPhase: true,
      ...(isRest && { except: [...listed, ...uncertain] }),
      ...(options.keep !== undefined && { keep: isKept }),
    };
    const result = await mesh
      .act(
        { ...phaseOptions, ...commonOptions, ...selector, quorum, idempotencyKey: ids[index]! },
        fields,
      )
      .catch(unlessOverBudget);
    if (result === null) return finish('the budget of the fleet is exhausted');
    const reached =
      result.decision === 'commit' &&
      result.counts.committed >= amountToCount(quorum, result.counts.invited);
    phases.push({ name, reached, result });
    for (const member of result.members) listed.add(member.name);
    remaining = remaining.filter((member) => !listed.has(member.name));
    for (const member of remaining) {
      if (result.unreachable.includes(member.node ?? 'local')) uncertain.add(member.name);
    }
    for (const node of result.unreachable) uncertain.add(`sector/${node}`);
    // A member of the outline may have left. Only those that were out of reach are known to be
    // skipped.
    if (isRest) remaining = remaining.filter((member) => uncertain.has(member.name));
    if (!reached && strategy === 'wave') break;
  }
  return finish();
}

function availableIn(listing: CascadeListing, type: string): MeshMember[] {
  return ('outline' in listing ? listing.outline : listing).filter(
    ({ actions, state }) => state === 'up' && actions.includes(type),
  );
}

/** The members that were away in some phase, and committed in none. */
function awayInPhases(phases: readonly CascadePhase[]): Pick<CascadeResult, 'away'> {
  if (phases.every(({ result }) => result.away === undefined)) return {};
  const away = new Set(phases.flatMap(({ result }) => result.away ?? []));
  for (const { result } of phases) {
    for (const { name, outcome } of result.members) if (outcome === 'committed') away.delete(name);
  }
  return { away: [...away].toSorted() };
}

function selectMembers(
  members: readonly MeshMember[],
  { members: names, labels = {} }: MemberSelector,
): MeshMember[] {
  const named = new Set(names);
  const wanted = Object.entries(labels);
  return members.filter(
    (member) =>
      (named.size === 0 || selectorNames(member).some((name) => named.has(name))) &&
      wanted.every(([key, value]) => member.labels[key] === value),
  );
}

/**
 * The names that select a member: its own name, its cluster's and its sector's. An agent's instance
 * also has the agent's name.
 */
export function selectorNames({
  name,
  kind,
  cluster,
  sector,
}: Pick<MeshMember, 'name' | 'kind' | 'cluster' | 'sector'>): string[] {
  return [name, cluster, sector, kind === 'agent' ? name.split(/[.@]/)[0] : undefined].filter(
    (one) => one !== undefined,
  );
}

function oneOfEachSector(remaining: readonly MeshMember[]): MeshMember[] {
  return [...Map.groupBy(remaining, ({ sector }) => sector).values()].map(
    (members) => members.find(({ role }) => role === 'lead') ?? members[0]!,
  );
}
