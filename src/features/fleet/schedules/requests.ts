/** Answers the requests for schedules in the fleet's process, where its own definition decides what can be scheduled. */
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import type { AsyncHandlers } from '../../../platform/ask.ts';
import { requireUser } from '../engine/client/user-addresses.ts';
import { namedUser } from '../engine/core/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import type { AgentCalls } from '../mesh/gather/gather-agents.ts';
import type { FleetVitals } from '../monitoring/vitals.ts';
import type { FleetDefinition } from '../types.ts';
import type { ScheduleRequests } from './control.ts';
import { type SchedulePage, type ScheduleQuery, withDefined } from './schedule-pages.ts';
import { commandSchedule, type ScheduleSettings, schedulableContracts, sharedRecurrence } from './stored-schedules.ts';

const STATUS_SCHEDULES = 10;

/** Where a backend keeps the schedules that were set at run time. */
export interface ScheduleStore {
  readonly calls: Promise<AgentCalls>;
  readonly list: (query: ScheduleQuery) => Promise<SchedulePage>;
}

export function scheduleHandlers(
  definition: FleetDefinition,
  store: ScheduleStore,
  signal?: () => AbortSignal,
): AsyncHandlers<ScheduleRequests> {
  return {
    schedules: (query) => listSchedules(definition, store, query),
    async schedule({ name, user: sender, change, token }) {
      const user = change.do === 'set' ? acceptSettings(definition, change.settings, sender) : sender;
      if (user === undefined && definition.timetables.some((timetable) => timetable.name === name)) {
        throw new InvalidOptionError(`the schedule ${name} is defined in the fleet's code, so only new code can change it`);
      }
      return commandSchedule(await store.calls, { name, user }, change, { token, signal: signal?.() });
    },
  };
}

export async function scheduleVitals(definition: FleetDefinition, store: ScheduleStore): Promise<Pick<FleetVitals, 'schedules'>> {
  const schedules = await listSchedules(definition, store, { limit: STATUS_SCHEDULES });
  return schedules.total === 0 ? {} : { schedules };
}

async function listSchedules({ timetables }: FleetDefinition, store: ScheduleStore, query: ScheduleQuery): Promise<SchedulePage> {
  return withDefined(await store.list(query), timetables, query);
}

/** Validates a new schedule, and returns the user whom it belongs to. */
function acceptSettings(definition: FleetDefinition, settings: ScheduleSettings, sender: string | undefined): string | undefined {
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
