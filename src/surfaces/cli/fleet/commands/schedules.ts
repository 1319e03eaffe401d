/**
 * `skein schedules`: lists, pauses, resumes and deletes the schedules of a running or stopped
 * fleet.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import { userKey } from '../../../../core/protocol/user-key.ts';
import { loginName } from '../../../../features/fleet/engine/approvals/approval-signature.ts';
import type { ActionRequest, ScheduleStatus } from '../../../../features/fleet/index.ts';
import type { Deployment } from '../../../../operations/index.ts';
import { changeSchedule, listSchedules } from '../../../../operations/schedules.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { iso } from '../../../shared/iso-time.ts';
import { hint } from '../../../shared/nearest.ts';
import { hideLogins, type Reply, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { operate } from '../../deployment.ts';
import { scheduleTable } from '../schedule-table.ts';

const SUBCOMMANDS = ['list', 'pause', 'resume', 'delete'] as const;
const DONE: Readonly<Record<ActionRequest['action'], string>> = {
  pause: 'paused',
  resume: 'resumed',
  delete: 'deleted',
};
const PAGE_SIZE = 50;

export async function schedulesCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [word = 'list', argument] = flags.words;
  const action = SUBCOMMANDS.find((subcommand) => subcommand === word);
  if (action === undefined) {
    throw usageError(`unknown schedules command "${word}"${hint(word, SUBCOMMANDS)}`);
  }
  if (action !== 'list' && argument === undefined) {
    throw usageError(`skein schedules ${action} requires the name of a schedule`);
  }
  const userId = flags.text('user');
  const user = userId === null ? undefined : userKey(userId);

  const target = {
    reach: 'fleet',
    subject: null,
    requiresCluster: false,
    withoutRuns: true,
  } as const;
  return operate(flags, surface, target, async (deployment) => {
    try {
      const fleet = flags.text('fleet') ?? (await findOnlyFleet(deployment));
      if (action === 'list') return await list(deployment, fleet, flags, { q: argument, user });
      return await change(deployment, fleet, { name: argument!, user, action, by: loginName() });
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error;
      const kind = error.code === 'not-found' ? 'missing' : 'refused';
      throw new ProblemError({
        kind,
        what: error.message,
        next: error.code === 'invalid-option' ? '' : 'skein status',
      });
    }
  });
}

async function list(
  deployment: Deployment,
  fleet: string,
  flags: Parsed,
  filter: Readonly<Record<'q' | 'user', string | undefined>>,
): Promise<Reply> {
  const limit = flags.number('limit') ?? PAGE_SIZE;
  const page = flags.number('page') ?? 1;
  const found = await listSchedules(deployment, fleet, { ...filter, limit: page * limit });
  const { total, hasMore } = found;
  const items = found.items.slice((page - 1) * limit);
  const notes = found.notes.map(hideLogins);

  const isFiltered = filter.q !== undefined || filter.user !== undefined;
  const none =
    total > 0
      ? `the list ends on page ${Math.ceil(total / limit)}`
      : isFiltered
        ? 'no schedule matches'
        : 'no schedules';
  return {
    document: {
      schema: 'skein.schedules.v1',
      fleet,
      total,
      schedules: items.map(toDocument),
      more: hasMore,
      notes,
    },
    text: (style) => [
      ...(items.length === 0 ? [none] : scheduleTable(style, [{ prefix: '', items, more: 0 }])),
      ...(hasMore ? [`${total - page * limit} more: add --page ${page + 1}`] : []),
      ...notes.map((note) => clean(note)),
    ],
    exit: notes.length === 0 ? 0 : 1,
  };
}

async function change(
  deployment: Deployment,
  fleet: string,
  request: ActionRequest,
): Promise<Reply> {
  const { name, user = null, action } = request;
  const schedule = await changeSchedule(deployment, fleet, request);
  const done = DONE[action];
  const next = schedule?.nextAt == null ? '' : `; its next tick is at ${iso(schedule.nextAt)}`;
  return {
    document: {
      schema: 'skein.schedule-change.v1',
      fleet,
      name,
      user,
      done,
      schedule: schedule && toDocument(schedule),
    },
    text: () => [clean(`${done} the schedule ${name}${user === null ? '' : ` of ${user}`}${next}`)],
  };
}

async function findOnlyFleet(deployment: Deployment): Promise<string> {
  const names = (await deployment.flows()).flows.map(({ name }) => name);
  if (names.length === 1) return names[0]!;
  if (names.length > 1) {
    throw usageError(`there are several fleets: ${names.join(', ')}`, 'pass --fleet');
  }
  throw new ProblemError({
    kind: 'missing',
    what: `there is no fleet in ${deployment.home}`,
    next: 'pass --home or --store',
  });
}

function toDocument(schedule: ScheduleStatus): object {
  return { ...schedule, nextAt: schedule.nextAt === null ? null : iso(schedule.nextAt) };
}

function usageError(what: string, next = 'skein help schedules'): Error {
  return new ProblemError({ kind: 'usage', what, next });
}
