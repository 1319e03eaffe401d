/**
 * The schedules of a fleet or of one of its end users, with the buttons that pause, resume and
 * delete them.
 */
import {
  Action,
  Badge,
  type Column,
  Empty,
  endpoint,
  escapeInvisible,
  plural,
  post,
  type Schema,
  Search,
  Table,
  Time,
  usePaged,
  useQuery,
  type View,
} from '../../ui.ts';
import { userLink } from '../search/search-results.tsx';
import { notices, shortType } from './fleets-parts.tsx';

type Schedule = Schema<'FleetSchedule'>;

export function Schedules({
  fleet,
  user,
}: {
  readonly fleet: string;
  readonly user?: string;
}): View {
  const q = useQuery()['schedule'];
  const schedules = usePaged(endpoint('/fleets/{fleet}/schedules', { fleet, user, q }), {
    pace: 5_000,
  });
  const describe = ({ name, user: owner, type, defined }: Schedule): View => (
    <span class="chat-text">
      <b>{escapeInvisible(name)}</b>
      {user === undefined && owner !== undefined && (
        <>
          {' of '}
          <a href={userLink(fleet, owner)}>{escapeInvisible(owner)}</a>
        </>
      )}{' '}
      <span class="dim">sends {shortType(type)}</span> {defined && <Badge>in code</Badge>}
    </span>
  );
  const columns: readonly Column<Schedule>[] = [
    { title: 'Schedule', kind: 'wide', cell: describe },
    { title: 'Cron', kind: 'optional', cell: ({ cron, timeZone }) => `${cron} (${timeZone})` },
    {
      title: 'Next tick',
      cell: ({ paused, nextAt }) =>
        paused ? <Badge tone="review">paused</Badge> : <Time at={nextAt} />,
    },
    { title: '', cell: (schedule) => <ScheduleActions fleet={fleet} schedule={schedule} /> },
  ];
  const empty = <Empty title={q === undefined ? 'No schedules' : 'No schedule matches'} />;
  return (
    <>
      <div class="row">
        <Search label="Search schedules" param="schedule" />
        {schedules.data !== undefined && (
          <span class="dim">{plural(schedules.data.total, 'schedule')}</span>
        )}
      </div>
      {notices(schedules.data?.notes)}
      <Table
        label="Schedules"
        paged={schedules}
        columns={columns}
        rowKey={(schedule) => JSON.stringify([schedule.user, schedule.name, schedule.defined])}
        empty={empty}
      />
    </>
  );
}

function ScheduleActions({
  fleet,
  schedule,
}: {
  readonly fleet: string;
  readonly schedule: Schedule;
}): View {
  const { name, user, paused, defined } = schedule;
  const address = user === undefined ? { name } : { name, user };
  const label = escapeInvisible(user === undefined ? name : `${name} of ${user}`);
  const deletion = (
    <p>
      <b>{label}</b> sends no more ticks. Those that it has sent are still handled. If your program
      sets it again, as some do at each start, it comes back; a pause would last.
    </p>
  );
  return (
    <div class="row schedule-actions">
      <Action
        label={paused ? 'Resume' : 'Pause'}
        role="operator"
        done={`${paused ? 'Resumed' : 'Paused'} ${label}`}
        run={() =>
          post(
            paused ? '/fleets/{fleet}/schedules/resume' : '/fleets/{fleet}/schedules/pause',
            { fleet },
            address,
          )
        }
      />
      {!defined && (
        <Action
          label="Delete…"
          role="operator"
          kind="danger"
          confirm={{ title: 'Delete this schedule?', body: deletion }}
          done={`Deleted ${label}`}
          run={() => post('/fleets/{fleet}/schedules/delete', { fleet }, address)}
        />
      )}
    </div>
  );
}
