/**
 * Shows how a broadcast, a question or a task ended. Any list of names may have tens of thousands
 * of entries.
 */
import {
  Clipped,
  Code,
  type Column,
  type Content,
  formatDuration,
  formatInteger,
  Json,
  Notice,
  plural,
  type post,
  type Schema,
  Table,
  type View,
} from '../../ui.ts';

type Result<Verb extends 'ask' | 'broadcast' | 'delegate'> = Awaited<
  ReturnType<typeof post<`/fleets/{fleet}/mesh/${Verb}`>>
>;

/** The members with one answer, or with one reason for having none. */
interface Group {
  readonly value: unknown;
  readonly members: readonly string[];
}

const TEXT_CHARS = 600;
const NAMES_CHARS = 120;
const AWAY = 'Enrolled, but not connected';

export function askResult({
  reached,
  invited,
  answered,
  groups,
  failures,
  unanswered,
  away = [],
  durationMs,
}: Result<'ask'>): View {
  const silence = reached
    ? 'Not needed for the quorum'
    : 'No answer when it ended. A longer time limit gives them more time';
  return (
    <>
      <Notice tone={reached ? 'ok' : 'bad'}>
        {formatInteger(answered)} of {plural(invited, 'member')} answered in{' '}
        {formatDuration(durationMs)}.
      </Notice>
      {groupTable('Answer', groups)}
      {groupTable('Without an answer', [
        ...groupFailures(failures),
        { value: silence, members: unanswered },
        { value: AWAY, members: away },
      ])}
    </>
  );
}

export function broadcastResult(result: Result<'broadcast'>): View {
  const {
    reached,
    invited,
    received,
    inInbox,
    acknowledged,
    failures,
    unanswered,
    unavailable,
    unsupported,
  } = result;
  return (
    <>
      <Notice tone={reached ? 'ok' : 'bad'}>
        {formatInteger(received)} of {plural(invited, 'member')} received it, and{' '}
        {formatInteger(acknowledged)} acknowledged it.
      </Notice>
      {groupTable('Without a receipt', [
        { value: 'Delivered to the inbox', members: inInbox },
        ...groupFailures(failures),
        { value: 'No reply within the time limit. They may have received it', members: unanswered },
        { value: 'Quarantined, or behind a circuit breaker', members: unavailable },
        { value: AWAY, members: result.away ?? [] },
        { value: 'They do not take broadcasts', members: unsupported },
      ])}
    </>
  );
}

export function delegateResult({
  outcome,
  member,
  value,
  error = '',
  failures,
}: Result<'delegate'>): View {
  const ending = {
    done: 'has done the task.',
    failed: 'did not do the task:',
    timeout: 'did not finish within the time limit, which you can raise above:',
    unknown: 'may or may not have done the task:',
  }[outcome];
  return (
    <>
      <Notice tone={outcome === 'done' ? 'ok' : 'bad'}>
        <span>
          {member} {ending} <Clipped text={error} chars={TEXT_CHARS} />
        </span>
      </Notice>
      {outcome === 'done' &&
        (typeof value === 'string' ? (
          <Code text={value} label="Result" />
        ) : (
          <Json value={value} label="Result" />
        ))}
      {groupTable('Earlier attempts', groupFailures(failures))}
    </>
  );
}

function groupFailures(failures: readonly Schema<'MemberFailure'>[]): Group[] {
  const byError = new Map<string, string[]>();
  for (const { member, node, error } of failures) {
    if (!byError.has(error)) byError.set(error, []);
    byError.get(error)!.push(node === null ? member : `${member} on ${node}`);
  }
  return [...byError].map(([value, members]) => ({ value, members }));
}

function groupTable(title: string, groups: readonly Group[]): Content {
  const rows = groups.filter(({ members }) => members.length > 0);
  const columns: readonly Column<Group>[] = [
    {
      title,
      kind: 'wide',
      cell: ({ value }) => (
        <span class="send-text">
          <Clipped
            text={typeof value === 'string' ? value : JSON.stringify(value)}
            chars={TEXT_CHARS}
          />
        </span>
      ),
    },
    { title: 'Members', kind: 'number', cell: ({ members }) => formatInteger(members.length) },
    {
      title: 'Who',
      cell: ({ members }) => (
        <span class="send-text send-names">
          <Clipped text={members.join(', ')} chars={NAMES_CHARS} />
        </span>
      ),
    },
  ];
  return rows.length > 0 && <Table label={title} columns={columns} rows={rows} />;
}
