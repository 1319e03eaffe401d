/**
 * Lists, pauses, resumes and deletes the schedules of a fleet, whether it runs, is halted or has
 * stopped.
 */
import type {
  ActionRequest,
  SchedulePage,
  ScheduleQuery,
  ScheduleStatus,
} from '../features/fleet/index.ts';
import { ProblemError } from '../platform/problem.ts';
import type { Deployment, StoredFleet } from './deployment.ts';
import { requireFleet } from './history.ts';

export interface ScheduleList extends SchedulePage {
  /** Whether a further page follows. */
  readonly hasMore: boolean;
  /** One sentence for each region whose partitions could not be read. */
  readonly notes: readonly string[];
}

/** The fleet's own schedules come first, and then each user's, by name. A `user` is a `userKey`. */
export async function listSchedules(
  deployment: Deployment,
  fleet: string,
  query: ScheduleQuery,
): Promise<ScheduleList> {
  const stored = await requireFleet(deployment, fleet);
  const { total, items } = await read(stored, { ...query, limit: query.limit + 1 });
  return {
    total,
    items: items.slice(0, query.limit),
    hasMore: items.length > query.limit,
    notes: stored.source.unread,
  };
}

/**
 * Resolves once the change is durable, with the schedule as it is then, or null after a deletion.
 * Without a `user`, the name is that of one of the fleet's own schedules. With `types`, the
 * schedules of other contracts count as missing.
 */
export async function changeSchedule(
  deployment: Deployment,
  fleet: string,
  request: ActionRequest,
  types?: readonly string[],
): Promise<ScheduleStatus | null> {
  const { name, user, action } = request;
  const stored = await requireFleet(deployment, fleet);
  const find = async (): Promise<ScheduleStatus | undefined> =>
    (await read(stored, { name, user, types, limit: 1 })).items[0];
  const missing = (next: string): Error => {
    const owner = user === undefined ? `the fleet ${fleet}` : 'this user';
    return new ProblemError({
      kind: 'missing',
      what: `${owner} has no schedule called ${JSON.stringify(name)}`,
      next,
    });
  };

  const found = await find();
  if (found === undefined) throw missing('');
  if (found.user !== user) throw missing('an end user has a schedule of this name: name that user');
  await stored.changeSchedule(request);
  if (action === 'delete') return null;

  const changed = await find();
  if (changed === undefined || changed.user !== user) throw missing('');
  return changed;
}

async function read({ source, outline }: StoredFleet, query: ScheduleQuery): Promise<SchedulePage> {
  return (await import('../features/fleet/schedules/read-schedules.ts')).readSchedules(
    source,
    outline,
    query,
  );
}
