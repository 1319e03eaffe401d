/**
 * The schedules that are set at run time. Each is the state of one ordering key of a system agent,
 * so it is stored, moved and erased like any other state. As for a defined schedule, a timer
 * (`schedule-index.ts`) reports the time, and the ticks are committed together with that time.
 */
import { errorMessage, type Json } from '../../../core/kernel/index.ts';
import { type Contract, defineContract, Type, userHash } from '../../../core/protocol/index.ts';
import type { Input } from '../engine/client/input.ts';
import { newId } from '../engine/client/real-time.ts';
import { SCHEDULES_AGENT } from '../engine/core/index.ts';
import { deriveWorkId, withWork } from '../engine/execution/work-ids.ts';
import { type Agent, agent, NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentCalls } from '../mesh/gather/gather-agents.ts';
import { type CatchUp, Recurrence } from './recurrence.ts';
import { withoutOverlap } from './schedules.ts';

const SHARED_RECURRENCES_MAX = 2_000;

/** Each end user has their own names. `user` is a `userKey`. */
export interface ScheduleAddress {
  readonly name: string;
  readonly user?: string | undefined;
}

export interface ScheduleSettings {
  readonly cron: string;
  readonly timeZone: string;
  readonly catchUp: CatchUp;
  readonly overlap?: 'skip';
  readonly type: string;
  /** As it was given, so that the defaults of the current contract apply. */
  readonly data: Json;
}

export interface StoredSchedule extends ScheduleSettings {
  readonly name: string;
  readonly user?: string;
  readonly paused: boolean;
  /** The time up to which ticks have been sent. */
  readonly after: number;
  /** See `withoutOverlap`. */
  readonly lastReport?: string;
}

export type ScheduleAction = 'pause' | 'resume' | 'delete';

export type ScheduleChange =
  | { readonly do: 'set'; readonly settings: ScheduleSettings }
  | { readonly do: ScheduleAction };

type Command = ScheduleChange | { readonly do: 'tick'; readonly now: number };

/** Its result says whether the schedule existed. */
const ScheduleCommand = defineContract(
  'skein.intent.stored-schedule.v1',
  Type.Object({
    key: Type.String(),
    name: Type.String(),
    command: Type.Unsafe<Command>(Type.Unknown()),
  }),
  { orderingKey: 'key', result: Type.Boolean() },
);

const recurrences = new Map<string, Recurrence>();

/** Many schedules have the same settings, and validating those is slow. */
export function sharedRecurrence({
  cron,
  timeZone,
  catchUp,
  overlap,
}: Omit<ScheduleSettings, 'type' | 'data'>): Recurrence {
  const key = JSON.stringify([cron, timeZone, catchUp, overlap]);
  const recurrence =
    recurrences.get(key) ??
    new Recurrence('setSchedule', { cron, timeZone, catchUp, overlap: overlap ?? 'allow' });
  if (recurrences.size === SHARED_RECURRENCES_MAX) recurrences.clear();
  recurrences.set(key, recurrence);
  return recurrence;
}

/** The ordering key of a schedule's state. */
export function scheduleKey({ name, user }: ScheduleAddress): string {
  return `${user === undefined ? '' : userHash(user)}/${name}`;
}

/** The state of a schedule after an action. It is the same object if the action changes nothing. */
export function afterAction<State extends { readonly after: number; readonly paused?: boolean }>(
  state: State | null,
  action: ScheduleAction,
  now: number,
): State | null {
  if (state === null || action === 'delete') return null;
  if (action === 'pause') return state.paused === true ? state : { ...state, paused: true };
  return state.paused === true
    ? { ...state, paused: false, after: Math.max(state.after, now) }
    : state;
}

/**
 * Sends a command, and resolves with whether the schedule existed. It is sent as the schedule's
 * user, which makes the state and the ticks theirs. A repeated `token` takes effect once.
 */
export async function commandSchedule(
  calls: Pick<AgentCalls, 'submit' | 'result'>,
  { name, user }: ScheduleAddress,
  command: Command,
  { token, signal }: { readonly token?: string; readonly signal?: AbortSignal | undefined },
): Promise<boolean> {
  const id = newId();
  const input: Input = {
    type: ScheduleCommand.type,
    value: { key: scheduleKey({ name, user }), name, command: command as unknown as Json },
    id,
    idempotencyKey: token === undefined ? id : `schedule/${token}`,
    ...(user !== undefined && { options: { user } }),
  };
  const receipt = await calls.submit(input);
  return (await calls.result(receipt.id, signal)) === true;
}

/** `contracts`: those that can be scheduled. */
export function storedSchedulesAgent(
  fleet: string,
  contracts: readonly Contract[],
  warn?: (detail: string) => void,
): Agent {
  const options = {
    offers: [ScheduleCommand],
    outputs: contracts,
    concurrency: 64,
    breaker: false,
  } as const;
  return agent(
    SCHEDULES_AGENT,
    { ...options, state: null as StoredSchedule | null },
    async ({ key, name, command }, ctx) => {
      const stored = ctx.state;
      if (command.do === 'set') {
        // Setting a schedule again, as an application may at each start, keeps its missed ticks,
        // its pause and its open tick.
        const { cron, timeZone } = command.settings;
        const after =
          stored?.cron === cron && stored.timeZone === timeZone ? stored.after : ctx.now;
        const { user } = ctx.message;
        const { paused = false, lastReport } = stored ?? {};
        const kept = { paused, after, ...(lastReport !== undefined && { lastReport }) };
        ctx.setState({ ...command.settings, name, ...(user !== undefined && { user }), ...kept });
        return stored !== null;
      }
      if (stored === null) return false;

      if (command.do !== 'tick') {
        ctx.setState(afterAction(stored, command.do, ctx.now));
      } else if (!stored.paused) {
        const { ticks: due, after } = sharedRecurrence(stored).advance(
          stored.after,
          command.now,
          ctx.now,
        );
        const contract = requireAccepted(contracts, stored);
        const { ticks, lastReport } = await withoutOverlap(
          ctx,
          stored,
          due,
          stored.lastReport,
          warn,
        );
        for (const tick of ticks) {
          ctx.emit(
            withWork(contract, { workId: deriveWorkId('tick', fleet, key, tick) }),
            stored.data,
          );
        }
        ctx.setState({ ...stored, after, ...(lastReport !== undefined && { lastReport }) });
      }
      return true;
    },
  );
}

/** New code may have removed or changed the contract since the schedule was set. */
function requireAccepted(
  contracts: readonly Contract[],
  { name, type, data }: StoredSchedule,
): Contract {
  const problem = `the schedule ${name} sends nothing until it is set again`;
  const contract = contracts.find((candidate) => candidate.type === type);
  if (contract === undefined) {
    throw new NonRetryableError(`${problem}: the fleet no longer accepts ${type}`);
  }
  try {
    contract.parse(data);
  } catch (error) {
    throw new NonRetryableError(`${problem}: ${errorMessage(error)}`);
  }
  return contract;
}

/**
 * The inputs that can be scheduled at run time. Like `send`, a schedule cannot start a gated
 * contract. A shard gets its requests from the broker, and the data of an agent in a region must
 * not be stored outside it.
 */
export function schedulableContracts(fleet: {
  readonly agents: readonly Agent[];
  readonly inputs: readonly Contract[];
  readonly offers: readonly Contract[];
}): Contract[] {
  const { agents, inputs, offers } = fleet;
  const excluded = agents.flatMap(({ plan }) =>
    plan.isShard === true || plan.placement?.['region'] !== undefined ? plan.inputs : [],
  );
  return [...inputs, ...offers].filter(
    ({ type, risk }) => risk !== 'gated' && !excluded.some((other) => other.type === type),
  );
}
