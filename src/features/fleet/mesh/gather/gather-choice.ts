/**
 * Chooses the members of a gather that has a `choice`, as those of `broadcast`, `ask` and
 * `delegate` do. Each node ranks its own members and lists only its best `count`. The node that was
 * asked keeps the best `count` of those lists. With random ranks that is a uniform sample of the
 * whole mesh, for which no node has to send all its members.
 */
import { type Json, SkeinError } from '../../../../core/kernel/index.ts';
import type {
  GatherChoice,
  GatherRequest,
  GatherTarget,
} from '../../../../platform/gather-types.ts';
import type { AgentStatus } from '../../engine/core/index.ts';
import type { Answerers } from './answerers.ts';
import { selectorNames } from '../cascade.ts';
import type { MemberTask, Veto } from '../guard.ts';
import { Broadcast } from '../../engine/definition/member-rules.ts';
import { admittedShare, probationHandicap } from '../routing/probation.ts';
import type { FindExclusion } from '../routing/routing-rules.ts';
import { classSelectors } from '../members/declared-class.ts';
import type { MeshMember } from '../types.ts';
import { isExploring, type TaskRanks } from './task-ranks.ts';

/** Each person's wait is computed a moment after the previous one's. */
const SAME_SHIFT_MS = 30_000;

type TargetRefusal = NonNullable<GatherTarget['refusal']>;
type Selectable = Pick<
  MeshMember,
  'name' | 'node' | 'kind' | 'labels' | 'actions' | 'offers' | 'idempotent' | 'class'
> &
  Partial<Pick<MeshMember, 'sector' | 'cluster'>>;

/** What one gather chooses from. */
export interface ChoiceSource {
  readonly request: GatherRequest;
  readonly choice: GatherChoice;
  readonly ended: AbortSignal;
  readonly createVeto: (task: MemberTask) => Promise<Veto>;
  readonly taskRanks: TaskRanks;
  readonly findExclusion: FindExclusion | null;
}

/** Identifies a member in the whole mesh. */
export function memberKey(name: string, node: string | null | undefined): string {
  return `${name} ${node ?? ''}`;
}

/** Returns the test of whether a member matches all selectors of the choice. */
export function isChosen({
  members,
  labels = {},
  capability,
  failed,
}: GatherChoice): (member: Selectable) => boolean {
  const named = new Set(members);
  const wanted = Object.entries(labels);
  const isCapable = (member: Selectable): boolean =>
    member.labels['capability'] === capability ||
    (member.kind !== 'joined' && member.name === capability) ||
    [...member.offers, ...member.actions].some(
      (type) => type === capability || type.split('.')[2] === capability,
    );
  return (member) =>
    (named.size === 0 ||
      [...classSelectors(member), ...selectorNames(member)].some((name) => named.has(name))) &&
    wanted.every(([key, value]) => member.labels[key] === value) &&
    (capability === undefined || isCapable(member)) &&
    (failed === undefined ||
      (member.idempotent && !failed.includes(memberKey(member.name, member.node))));
}

export function noMemberError(
  type: string,
  { members = [], labels = {}, capability }: GatherChoice,
): SkeinError {
  const selectors = [
    ...(members.length === 0 ? [] : [members.join(' or ')]),
    ...Object.entries(labels).map((label) => label.join('=')),
    ...(capability === undefined ? [] : [`the capability ${capability}`]),
  ];
  const which = selectors.length === 0 ? '' : ` that matches ${selectors.join(' and ')}`;
  const exported = type.split('.')[2]!.replace(/^./, (letter) => letter.toUpperCase());
  return new SkeinError(
    'no-members',
    `no member${which} offers ${type}: import ${exported} from skein/fleet, and add it to the offers of an agent or of joinMesh`,
  );
}

/**
 * Chooses among the members that have joined this node. `toTargets` makes targets of the members
 * that its argument lists.
 */
export async function chooseJoined(
  source: ChoiceSource,
  joined: Answerers,
  toTargets: (chosen: Answerers) => Promise<GatherTarget[]>,
): Promise<GatherTarget[]> {
  const { request, choice } = source;
  const matching = (await joined.list(request.type, {})).filter(isChosen(choice));
  if (matching.length === 0) return [];
  const veto = await source.createVeto(memberTask(request));
  const findRefusal = (member: MeshMember): TargetRefusal | undefined => {
    const { name, state, breaker, role } = member;
    if (state !== 'up') return { code: 'no-members', reason: 'it is quarantined' };
    if (
      request.admission !== undefined &&
      breaker !== 'closed' &&
      !(breaker === 'half-open' && role === 'lead')
    ) {
      return { code: 'no-members', reason: 'its circuit breaker is open' };
    }
    return exclusion(source, member) ?? denial(veto(name));
  };
  const ranked = matching
    .map((member) => ({ member, rank: rankOf(source, member, 0) }))
    .toSorted(byRank);
  const ranks: Map<string, number> = new Map();
  const refused: GatherTarget[] = [];
  // Policies are evaluated only until enough members are found.
  for (const { member, rank } of ranked) {
    if (ranks.size === choice.count) break;
    const refusal = findRefusal(member);
    if (refusal === undefined) ranks.set(member.name, rank);
    else refused.push(refusedTarget(member, refusal));
  }
  if (choice.isTask === true) {
    for (const name of ranks.keys()) source.taskRanks.addCandidate(name, source.ended);
  }
  const targets = await toTargets({
    ...joined,
    list: () => Promise.resolve(matching.filter(({ name }) => ranks.has(name))),
  });
  const available = targets.map((target): GatherTarget => ({
    ...tracked(source, target),
    rank: ranks.get(target.name)!,
  }));
  const denied = refused.filter(({ refusal }) => refusal!.code !== 'no-members');
  // One refused member is enough to explain why there is nobody to choose.
  return [
    ...available,
    ...(choice.count === undefined ? denied : [...denied, ...refused].slice(0, 1)),
  ];
}

/**
 * Makes the final choice, among the fleet's agents (each with its target) and the members that the
 * nodes have listed.
 *
 * @throws SkeinError with the code `no-members`, `denied` or `over-budget` if nobody can be chosen.
 */
export async function chooseTargets(
  source: ChoiceSource,
  agents: readonly (readonly [MeshMember, GatherTarget])[],
  readStatus: () => Promise<{ readonly agents: readonly AgentStatus[] }>,
  listed: readonly GatherTarget[],
): Promise<GatherTarget[]> {
  const { request, choice } = source;
  const matches = isChosen(choice);
  const matching = agents.filter(([member]) => matches(member));
  const [veto, status] =
    matching.length === 0
      ? []
      : await Promise.all([
          source.createVeto({ ...memberTask(request), canWait: true }),
          readStatus(),
        ]);
  const ownTargets = matching.map(([member, target]): GatherTarget => {
    const own = status?.agents.find(({ name }) => name === member.name);
    const refusal =
      exclusion(source, member) ??
      offCall(source, member) ??
      denial(veto?.(member.name) ?? null) ??
      (own?.budget?.exhausted === true
        ? { code: 'over-budget', reason: `the budget of the agent ${member.name} is exhausted` }
        : undefined);
    if (refusal !== undefined) return refusedTarget(member, refusal);
    const busy =
      own === undefined ? 0 : own.waiting + own.running + own.suspended + own.awaitingApproval;
    return {
      ...target,
      rank: rankOf(
        source,
        { ...member, breaker: own?.breaker === undefined ? 'closed' : 'open' },
        busy,
      ),
    };
  });
  const all = [...ownTargets, ...listed];
  if (all.length === 0) throw noMemberError(request.type, choice);
  if (choice.count === undefined) {
    return all.map((target) => (target.refusal ? refusedTarget(target, target.refusal) : target));
  }
  const available = all.filter(({ refusal }) => refusal === undefined);
  // People who are not on call are chosen only if nobody else can be, and then those whose shift
  // starts first.
  const soonestMs = available.reduce(
    (ms, { untilShiftMs = 0 }) => Math.min(ms, untilShiftMs),
    Infinity,
  );
  const chosen = available
    .filter(
      ({ untilShiftMs = 0 }) => untilShiftMs <= soonestMs + (soonestMs === 0 ? 0 : SAME_SHIFT_MS),
    )
    .toSorted(byRank)
    .slice(0, choice.count);
  for (const target of chosen) {
    if (choice.isTask === true && ownTargets.includes(target)) {
      source.taskRanks.addCandidate(target.name, source.ended);
    }
  }
  if (chosen.length > 0) {
    return chosen.map((target) => (ownTargets.includes(target) ? tracked(source, target) : target));
  }
  const { name, refusal } = all.find((target) => target.refusal!.code !== 'no-members') ?? all[0]!;
  throw new SkeinError(
    refusal!.code,
    `no selected member that offers ${request.type} is available; ${name}: ${refusal!.reason}`,
  );
}

/** `busy` is the number of open messages of an agent. */
function rankOf(
  { request, choice, taskRanks }: ChoiceSource,
  member: MeshMember,
  busy: number,
): number {
  if (choice.isTask !== true) return Math.random() / admittedShare(member);
  return taskRanks.rank(
    member,
    busy,
    isExploring(request.id),
    probationHandicap(member, request.id),
  );
}

function exclusion({ findExclusion }: ChoiceSource, member: MeshMember): TargetRefusal | undefined {
  const reason = findExclusion?.(member) ?? null;
  return reason === null ? undefined : { code: 'no-members', reason };
}

/** A person without a next shift gets no task or question. A broadcast only goes to their inbox. */
function offCall(
  { request }: ChoiceSource,
  { name, onCall }: MeshMember,
): TargetRefusal | undefined {
  const isOff =
    onCall?.isOnCall === false && onCall.nextShiftAt === null && request.type !== Broadcast.type;
  return isOff
    ? {
        code: 'no-members',
        reason: `their hours are off: skein mesh on-call ${name} HOURS sets others`,
      }
    : undefined;
}

function tracked({ choice, taskRanks, ended }: ChoiceSource, target: GatherTarget): GatherTarget {
  return choice.isTask === true ? taskRanks.track(target, ended) : target;
}

function refusedTarget(
  { name, node }: Pick<GatherTarget, 'name' | 'node'>,
  refusal: TargetRefusal,
): GatherTarget {
  return {
    name,
    node,
    idempotent: false,
    rank: 0,
    refusal,
    call: () => Promise.reject(new Error(refusal.reason)),
  };
}

function denial(reason: string | null): TargetRefusal | undefined {
  return reason === null ? undefined : { code: 'denied', reason };
}

function memberTask({ id, type, data }: GatherRequest): MemberTask {
  return { id, type, payload: data as Json };
}

function byRank(a: Pick<GatherTarget, 'rank'>, b: Pick<GatherTarget, 'rank'>): number {
  return a.rank! - b.rank!;
}
