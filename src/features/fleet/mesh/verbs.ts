/**
 * The caller's side of `mesh.broadcast`, `mesh.ask` and `mesh.delegate`. A question is a gather
 * whose members the fleet chooses (`gather-choice.ts`). A broadcast is such a gather, and an action
 * for the members that act on it. A task outlives a lost caller, so the fleet runs it
 * (`delegations.ts`).
 */
import { randomUUID } from 'node:crypto';
import { userInfo } from 'node:os';
import {
  canonicalJson,
  checkArgument,
  checkOptions,
  errorMessage,
  InvalidOptionError,
  is,
  type Json,
  type OptionRules,
  sha256Hex,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import type { GatherChoice, GatherFailure, GatherResult } from '../../../platform/gather-types.ts';
import { activeTrace } from '../../../platform/tracing/spans.ts';
import { Ask, Broadcast, type OperatorTask } from '../engine/definition/member-rules.ts';
import { handlerUser } from '../engine/execution/handler-user.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { GATHER_RULES } from './gather/gather-options.ts';
import { amountToCount } from './gather/tally.ts';
import { TASK_PREFIX } from '../names.ts';
import { runJob } from '../users/jobs.ts';
import { ACT_RULES, findAway, pickScope, type VerbTransport } from './requests.ts';
import { selectorNames } from './cascade.ts';
import { isChosen, memberKey, noMemberError } from './gather/gather-choice.ts';
import { TASK_TIMEOUT_MS } from './gather/task-attempts.ts';
import { byName } from './members/member-info.ts';
import { runPipeline, someStages } from './routing/pipeline.ts';
import type { ActResult, MeshMember } from './types.ts';
import type {
  MemberFailure,
  MeshAskOptions,
  MeshAskResult,
  MeshBroadcastOptions,
  MeshBroadcastResult,
  MeshDelegateOptions,
  MeshDelegateResult,
  MeshTextOptions,
} from './verb-types.ts';

const SAMPLE = 100;
const CANCEL_MS = 10_000;
const STAGE_REFUSALS: ReadonlySet<string> = new Set([
  'no-members',
  'denied',
  'over-budget',
  'degraded',
]);
/**
 * The quorum of a broadcast's action. It is one member, because a member that fails must not keep
 * the text from the others.
 */
const ANY_MEMBER = 1e-9;

const { members, labels, timeoutMs, priority, approvedBy, signal } = ACT_RULES;
const RULES: OptionRules<MeshTextOptions> = {
  members,
  labels,
  capability: is.text,
  timeoutMs,
  priority,
  approvedBy,
  from: approvedBy,
  signal,
};
const BROADCAST_RULES: OptionRules<MeshBroadcastOptions> = {
  ...RULES,
  quorum: GATHER_RULES.quorum,
  at: ACT_RULES.at,
};
const ASK_RULES: OptionRules<MeshAskOptions> = {
  ...RULES,
  quorum: GATHER_RULES.quorum,
  hedge: GATHER_RULES.hedge,
  sample: is.integer(1),
};
const DELEGATE_RULES: OptionRules<MeshDelegateOptions> = {
  ...RULES,
  idempotencyKey: ACT_RULES.idempotencyKey,
  stages: someStages,
};

/** What became of a broadcast among the members of its gather, or among those of its action. */
type Delivery = Pick<
  MeshBroadcastResult,
  'invited' | 'received' | 'inInbox' | 'acknowledged' | 'failures' | 'unanswered'
> & {
  /** The `memberKey` of each invited member. */
  readonly keys: readonly string[];
};

export async function ask(
  { gather }: VerbTransport,
  text: string,
  given: MeshAskOptions = {},
): Promise<MeshAskResult> {
  checkArgument('ask', 'question', text, is.text);
  checkOptions<MeshAskOptions>('ask', given, ASK_RULES);
  const { choice, from, options } = splitOptions(given);
  const { sample: count = SAMPLE, ...others } = options;
  const result = await gather(Ask, { text, from }, others, { from, choice: { ...choice, count } });
  const groups = [
    ...Map.groupBy(result.answers, ({ value }) => canonicalJson(value as Json)).values(),
  ]
    .map((equal) => ({
      value: equal[0]!.value,
      members: equal.map(({ member }) => member).toSorted(),
    }))
    .toSorted(
      (a, b) =>
        b.members.length - a.members.length ||
        byName({ name: a.members[0]! }, { name: b.members[0]! }),
    );
  const { id, reached, invited, answers, failures, unanswered, away = [], durationMs } = result;
  return {
    id,
    reached,
    invited,
    answered: answers.length,
    groups,
    failures: failures.map(toFailure),
    unanswered,
    away,
    durationMs,
  };
}

export async function delegate(
  { send }: VerbTransport,
  text: string,
  given: MeshDelegateOptions = {},
  forUser?: string,
): Promise<MeshDelegateResult> {
  checkArgument('delegate', 'task', text, is.text);
  checkOptions<MeshDelegateOptions>('delegate', given, DELEGATE_RULES);
  acceptPayload(text, 'the task');
  const { stages, idempotencyKey = randomUUID(), ...common } = given;
  if (stages === undefined) return runTask(send, { text }, idempotencyKey, common, forUser);

  return runPipeline({ ...common, stages }, async (capability, input, number) => {
    const key = number === 1 ? idempotencyKey : `${idempotencyKey}/stage-${number}`;
    try {
      return await runTask(
        send,
        { text, ...input },
        key,
        { ...common, capability },
        forUser,
        idempotencyKey,
      );
    } catch (cause) {
      if (number === 1 || !(cause instanceof SkeinError) || !STAGE_REFUSALS.has(cause.code)) {
        throw cause;
      }
      const next = `The earlier stages are done: repeat the task with the idempotency key ${idempotencyKey} to continue`;
      throw new SkeinError(
        cause.code,
        `stage ${number} (${capability}) did not start: ${cause.message}. ${next}`,
        { cause },
      );
    }
  });
}

/** `callerKey` is the key with which the caller can repeat the task. */
async function runTask(
  send: VerbTransport['send'],
  input: Pick<OperatorTask, 'text' | 'before'>,
  idempotencyKey: string,
  given: MeshTextOptions,
  forUser: string | undefined,
  callerKey = idempotencyKey,
): Promise<MeshDelegateResult> {
  const { choice, from, options } = splitOptions(given);
  const { signal: aborted, timeoutMs: limitMs, ...admission } = options;
  aborted?.throwIfAborted();

  const user = forUser ?? handlerUser();
  const key =
    user === undefined ? idempotencyKey : `user-${userHash(user)}/${sha256Hex(idempotencyKey)}`;
  const owner = user !== undefined && {
    user,
    ...(forUser === undefined && { commonKey: idempotencyKey }),
  };
  const limit = { timeoutMs: limitMs ?? TASK_TIMEOUT_MS, waitsForShift: limitMs === undefined };
  const task = { key, ...owner, ...input, from, choice, admission, ...limit, trace: activeTrace() };
  const op =
    'before' in input ? 'stage-delegate' : user === undefined ? 'delegate' : 'user-delegate';
  try {
    return await runJob((job) => send({ op, wait: true, task, ...job }, aborted));
  } catch (error) {
    if (aborted?.aborted !== true) throw error;
    const cancel = { op: 'mesh', do: 'cancel', id: TASK_PREFIX + key } as const;
    if ((await send(cancel, AbortSignal.timeout(CANCEL_MS)).catch(() => false)) === true) {
      throw error;
    }
    const message = `the task could not be cancelled, and may still be running: repeat it with the idempotency key ${callerKey}`;
    throw new SkeinError('unreachable', message, { cause: error });
  }
}

export async function broadcast(
  transport: VerbTransport,
  text: string,
  given: MeshBroadcastOptions = {},
): Promise<MeshBroadcastResult> {
  checkArgument('broadcast', 'text', text, is.text);
  checkOptions<MeshBroadcastOptions>('broadcast', given, BROADCAST_RULES);
  const { choice, from, options } = splitOptions(given);
  const { quorum = 1, at, ...limits } = options;
  const id = randomUUID();
  const startedAt = performance.now();
  const payload = { text, from };
  const all = (await transport.send(
    { op: 'mesh', do: 'members' },
    limits.signal,
  )) as readonly MeshMember[];
  const selected = selectMembers(all, choice);
  // A member that both offers the contract and acts on it gets the text once: as an action only if
  // there is a target time.
  const wayFor = ({ offers, actions }: MeshMember): 'gathered' | 'acting' | 'unsupported' =>
    at === undefined && offers.includes(Broadcast.type)
      ? 'gathered'
      : actions.includes(Broadcast.type)
        ? 'acting'
        : 'unsupported';
  const { gathered = [], acting = [], unsupported = [] } = Object.groupBy(selected, wayFor);
  const takers = [...gathered, ...acting];
  if (takers.length === 0 && at !== undefined) {
    throw new SkeinError(
      'no-members',
      `a broadcast with a target time needs members that have Broadcast (${Broadcast.type}) among their actions, and no selected member has`,
    );
  }
  if (takers.length === 0) throw noMemberError(Broadcast.type, choice);
  if (!takers.some(isUp)) {
    throw new SkeinError(
      'no-members',
      'every selected member that takes broadcasts is quarantined',
    );
  }

  const { capability } = choice;
  const taking = at === undefined ? { contract: Broadcast.type } : { action: Broadcast.type };
  const absence = await findAway(
    transport.send,
    { ...pickScope(choice), ...taking, ...(capability !== undefined && { capability }) },
    limits.signal,
  );
  const actOptions = {
    ...limits,
    ...(at !== undefined && { at }),
    idempotencyKey: `${id}/act`,
    quorum: ANY_MEMBER,
  };
  const actors = actionSelectors(acting.filter(isUp), all);
  const parts = [
    {
      members: gathered.filter(isUp),
      run: () =>
        transport
          .gather(Broadcast, payload, limits, { id, from, choice })
          .then((result) => fromGather(result, gathered)),
    },
    {
      members: acting.filter(isUp),
      run: () =>
        transport
          .act(Broadcast, payload, { ...actOptions, members: actors }, from)
          .then((result) => fromAction(result, acting.filter(isUp))),
    },
  ].filter((part) => part.members.length > 0);
  const settled = await Promise.allSettled(parts.map(({ run }) => run()));
  limits.signal?.throwIfAborted();
  // If only one part was refused, the members of the other have the text, so an error would
  // mislead.
  if (settled.every((one) => one.status === 'rejected')) throw settled[0]!.reason;
  const deliveries = settled.map((one, i) =>
    one.status === 'fulfilled' ? one.value : refused(parts[i]!.members, one.reason),
  );

  const sum = (field: 'invited' | 'received' | 'acknowledged'): number =>
    deliveries.reduce((total, one) => total + one[field], 0);
  const invited = sum('invited');
  const received = sum('received');
  const inInbox = deliveries.flatMap((one) => one.inInbox);
  const delivered = received + inInbox.length;
  const invitedKeys = new Set(deliveries.flatMap(({ keys }) => keys));
  const wasInvited = ({ name, node }: MeshMember): boolean =>
    invitedKeys.has(memberKey(name, node)) || invitedKeys.has(name);
  return {
    id,
    reached: delivered > 0 && delivered >= amountToCount(quorum, invited),
    invited,
    received,
    inInbox,
    acknowledged: sum('acknowledged'),
    failures: deliveries.flatMap(({ failures }) => failures),
    unanswered: deliveries.flatMap(({ unanswered }) => unanswered),
    unsupported: unsupported.map(({ name }) => name),
    unavailable: takers
      .filter((member) => !isUp(member) || !wasInvited(member))
      .map(({ name }) => name),
    ...absence,
    durationMs: performance.now() - startedAt,
  };
}

/**
 * Separates the selectors and the sender from the other options, and drops those that are
 * undefined.
 */
function splitOptions<T extends MeshTextOptions>(
  given: T,
): {
  readonly choice: GatherChoice;
  readonly from: string;
  readonly options: Omit<T, keyof GatherChoice | 'from'>;
} {
  const { members: names, labels: wanted, capability, from = currentUser(), ...others } = given;
  const options = Object.fromEntries(
    Object.entries(others).filter(([, value]) => value !== undefined),
  );
  return {
    choice: { members: names, labels: wanted, capability },
    from,
    options: options as Omit<T, keyof GatherChoice | 'from'>,
  };
}

function currentUser(): string {
  try {
    return userInfo().username;
  } catch {
    return 'operator'; // a container's user id may have no name
  }
}

/**
 * @throws SkeinError with the code `no-members` for an unknown name, whose members would otherwise
 *   be left out unnoticed.
 */
function selectMembers(all: readonly MeshMember[], choice: GatherChoice): MeshMember[] {
  const known = new Set(choice.members === undefined ? [] : all.flatMap(selectorNames));
  const unknown = choice.members?.find(
    (name) =>
      !known.has(name) &&
      !/^class\/(?:[A-F]|edge|serverless|persistent|gpu|local|human)$/.test(name),
  );
  if (unknown !== undefined) {
    throw new SkeinError(
      'no-members',
      `the mesh has no member, cluster or sector called ${unknown}`,
    );
  }
  return all.filter(isChosen(choice));
}

/**
 * The names by which an action selects exactly these members. A member's own name is unique only on
 * its node.
 */
function actionSelectors(chosen: readonly MeshMember[], all: readonly MeshMember[]): string[] {
  const included = new Set(chosen);
  const others = all.filter(
    (member) => isUp(member) && member.actions.includes(Broadcast.type) && !included.has(member),
  );
  const taken = new Set(others.flatMap(selectorNames));
  const names = chosen.map(({ name, cluster }) => {
    const free = [name, cluster].find((one) => one !== undefined && !taken.has(one));
    if (free !== undefined) return free;
    throw new InvalidOptionError(
      `broadcast: members of several nodes are called ${name}: select sectors or clusters instead`,
    );
  });
  return [...new Set(names)];
}

function fromGather(
  { invited, answers, failures, unanswered }: GatherResult,
  takers: readonly MeshMember[],
): Delivery {
  const people = new Set(takers.flatMap(({ name, kind }) => (kind === 'person' ? [name] : [])));
  const inInbox = answers.flatMap(({ member }) => (people.has(member) ? [member] : [])).toSorted();
  return {
    invited,
    received: answers.length - inInbox.length,
    inInbox,
    acknowledged: answers.filter(({ value }) => value === true).length,
    failures: failures.map(toFailure),
    unanswered,
    keys: [
      ...[...answers, ...failures].map(({ member, node }) => memberKey(member, node)),
      ...unanswered,
    ],
  };
}

function fromAction(
  { counts, members: outcomes, reason, unreachable }: ActResult,
  actors: readonly MeshMember[],
): Delivery {
  // The members of a node that did not report are not listed. They may have committed.
  const listed = new Set(outcomes.map(({ name, node }) => memberKey(name, node)));
  const silent = actors.filter(
    ({ name, node }) =>
      node !== null && unreachable.includes(node) && !listed.has(memberKey(name, node)),
  );
  const missing = outcomes.filter(({ outcome }) => outcome !== 'committed');
  return {
    invited: outcomes.length + silent.length,
    received: counts.committed,
    inInbox: [],
    acknowledged: counts.committed,
    failures: missing
      .filter(({ outcome }) => outcome !== 'unknown')
      .map(({ name, node, reason: own }) => ({ member: name, node, error: own ?? reason })),
    unanswered: [...missing.filter(({ outcome }) => outcome === 'unknown'), ...silent].map(
      ({ name }) => name,
    ),
    keys: [...outcomes, ...silent].map(({ name, node }) => memberKey(name, node)),
  };
}

function refused(group: readonly MeshMember[], cause: unknown): Delivery {
  const failures = group.map(({ name, node }) => ({
    member: name,
    node,
    error: errorMessage(cause),
  }));
  const keys = group.map(({ name, node }) => memberKey(name, node));
  return {
    invited: group.length,
    received: 0,
    inInbox: [],
    acknowledged: 0,
    failures,
    unanswered: [],
    keys,
  };
}

function toFailure({ member, node, error }: GatherFailure): MemberFailure {
  return { member, node, error };
}

function isUp({ state }: MeshMember): boolean {
  return state === 'up';
}
