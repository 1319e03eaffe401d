/**
 * Answers the requests for schedules in the fleet's process, where its own definition decides what
 * can be scheduled.
 */
import { InvalidOptionError, type Json, SkeinError } from '../../../core/kernel/index.ts';
import type { AsyncHandlers } from '../../../platform/ask.ts';
import { requireUser } from '../engine/client/user-addresses.ts';
import { namedUser } from '../engine/core/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import type { AgentCalls } from '../mesh/gather/gather-agents.ts';
import type { FleetVitals } from '../monitoring/vitals.ts';
import type { FleetDefinition } from '../types.ts';
import { actOnSchedule, type StateAction } from './actions.ts';
import type { ScheduleRequests } from './control.ts';
import { type SchedulePage, type ScheduleQuery, withDefined } from './schedule-pages.ts';
import { TIMETABLE_AGENT, type TimetableState } from './schedules.ts';
import {
  commandSchedule,
  type ScheduleSettings,
  schedulableContracts,
  sharedRecurrence,
} from './stored-schedules.ts';

const STATUS_SCHEDULES = 10;

/**
 * Where a backend keeps the schedules that were set at run time, and the states of the defined
 * ones.
 */
export interface ScheduleStore {
  readonly calls: Promise<AgentCalls>;
  readonly list: (query: ScheduleQuery) => Promise<SchedulePage>;
  readonly readState: (agent: string, key: string) => Promise<Json>;
  /** Calls `performAction` in the partition that has the state. */
  readonly perform: (action: StateAction) => Promise<boolean>;
  /**
   * The name of a live node of a lower format. Such a node would ignore the pause of a defined
   * schedule, and its erasures would miss what an action leaves in the history. So an action is
   * then sent as a message.
   */
  readonly earlierNode?: () => string | undefined;
}

export function scheduleHandlers(
  definition: FleetDefinition,
  store: ScheduleStore,
  signal?: () => AbortSignal,
): AsyncHandlers<ScheduleRequests> {
  return {
    schedules: (query) => listSchedules(definition, store, query),
    async schedule({ name, user: sender, change, token, by = 'a client' }) {
      const { timetables } = definition;
      const earlier = store.earlierNode?.();
      if (change.do !== 'set' && earlier === undefined) {
        return actOnSchedule(
          { name, user: sender, action: change.do, by },
          timetables,
          store.perform,
        );
      }

      const user =
        change.do === 'set' ? acceptSettings(definition, change.settings, sender) : sender;
      if (user === undefined && timetables.some((timetable) => timetable.name === name)) {
        const defined = `the schedule ${name} is defined in the fleet's code`;
        if (change.do === 'set') {
          throw new InvalidOptionError(`${defined}, so only new code can replace it`);
        }
        throw new SkeinError(
          'unsupported',
          `${defined}, and the node ${earlier} would ignore a change: upgrade Skein on that node`,
        );
      }
      return commandSchedule(await store.calls, { name, user }, change, {
        token,
        signal: signal?.(),
      });
    },
  };
}

export async function scheduleVitals(
  definition: FleetDefinition,
  store: ScheduleStore,
): Promise<Pick<FleetVitals, 'schedules'>> {
  const schedules = await listSchedules(definition, store, { limit: STATUS_SCHEDULES });
  return schedules.total === 0 ? {} : { schedules };
}

async function listSchedules(
  { timetables }: FleetDefinition,
  store: ScheduleStore,
  query: ScheduleQuery,
): Promise<SchedulePage> {
  const readState = async (name: string): Promise<TimetableState | null> =>
    (await store.readState(TIMETABLE_AGENT, name)) as TimetableState | null;
  const defined = timetables.map(({ outline }) => outline);
  return withDefined(await store.list(query), defined, query, readState);
}

/** Validates a new schedule, and returns the user whom it belongs to. */
function acceptSettings(
  definition: FleetDefinition,
  settings: ScheduleSettings,
  sender: string | undefined,
): string | undefined {
  const { type } = settings;
  const contract = schedulableContracts(definition).find((candidate) => candidate.type === type);
  if (contract === undefined) {
    const accepted = schedulableContracts(definition).map((candidate) => candidate.type);
    throw new InvalidOptionError(
      `setSchedule: the fleet ${definition.name} cannot schedule ${type}, but only ${accepted.join(', ') || 'nothing'}. A contract must be an input that is not gated, and that no shard and no agent in a region receives`,
    );
  }
  sharedRecurrence(settings);
  const data = acceptPayload(settings.data, type, contract);
  if (sender !== undefined) requireUser(contract, data, sender);
  return namedUser(contract, data) ?? sender;
}
