/** The labels, badges, links and small components that the console's views of runs share. */
import { NO_TEST_RAN } from '../../../../../features/runs/contracts/completion.ts';
import {
  Badge,
  type Column,
  type Content,
  ExternalLink,
  formatDollars,
  formatDuration,
  link,
  path,
  plural,
  type Schema,
  Table,
  type Tone,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { Exact } from '../../components/exact.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

/**
 * The label and colour for phases of runs, states of tasks, outcomes of attempts and results of
 * checks. Any other value is shown as in progress.
 */
const LABELS: Readonly<Record<string, readonly [label: string, tone: Tone]>> = {
  finished: ['finished', 'ok'],
  stopped: ['stopped', 'idle'],
  interrupted: ['interrupted', 'bad'],
  unreadable: ['unreadable', 'bad'],
  baseline: ['checking the base', 'busy'],
  waiting: ['waiting', 'idle'],
  ready: ['queued', 'idle'],
  queued: ['checking', 'busy'],
  dismissed: ['dismissed', 'idle'],
  taking: ['collecting', 'busy'],
  vetting: ['evaluating', 'busy'],
  [READY]: ['done', 'ok'],
  landing: ['committing', 'busy'],
  accepted: ['accepted', 'ok'],
  held: ['needs review', 'review'],
  'needs-input': ['needs input', 'review'],
  asked: ['needed input', 'review'],
  continued: ['continued', 'idle'],
  open: ['not done', 'bad'],
  'not-done': ['not done', 'bad'],
  'in-review': ['in review', 'review'],
  'needs-description': ['needs a description', 'review'],
  paused: ['paused', 'review'],
  unusable: ['not started', 'bad'],
  declined: ['declined', 'idle'],
  merged: ['merged', 'ok'],
  failed: ['failed', 'bad'],
  blocked: ['blocked', 'idle'],
  cancelled: ['cancelled', 'idle'],
  refused: ['rejected', 'bad'],
  conflict: ['conflict', 'bad'],
  'agent-failed': ['agent failed', 'bad'],
  nothing: ['no change', 'idle'],
  reproduced: ['reproduced', 'ok'],
  'not-usable': ['not usable', 'idle'],
  'sent-back': ['sent back', 'review'],
  candidate: ['waiting', 'idle'],
  outscored: ['outscored', 'idle'],
  green: ['passed', 'ok'],
  'no-test': ['no test ran', 'review'],
  red: ['failed', 'bad'],
  'timed-out': ['timed out', 'bad'],
  unavailable: ['could not run', 'bad'],
};

type Verdict = Schema<'CheckVerdict'>;

/** Identifies the task of a run, or of a fleet's coding agent. */
export type TaskName = { readonly run: string; readonly task: string } | Schema<'FleetTaskName'>;

export const stateLabel = (state: string): string => LABELS[state]?.[0] ?? state;
export const stateTone = (state: string): Tone => LABELS[state]?.[1] ?? 'busy';
export const badge = (state: string): View => (
  <Badge tone={stateTone(state)}>{stateLabel(state)}</Badge>
);
/** Formats a cost that is given in millionths of a USD. */
export const formatCost = (micros: number | 'unknown'): string =>
  micros === 'unknown' ? micros : formatDollars(micros / 1e6);
export const taskLink = (run: string, task: string): string => taskHref({ run, task });

export function taskHref(name: TaskName, query?: Parameters<typeof link>[1]): string {
  return link(
    'run' in name
      ? path`/runs/${name.run}/tasks/${name.task}`
      : path`/runs/fleets/${name.fleet}/${name.agent}/${name.task}`,
    query,
  );
}

export function pullRequestLink(url: string | null): Content {
  return (
    url !== null && (
      <ExternalLink href={url}>
        Pull request{/\/\d+$/.exec(url)?.[0].replace('/', ' #')}
      </ExternalLink>
    )
  );
}

export function ticketLink(ticket: Schema<'TicketLink'> | null): Content {
  return (
    ticket !== null && (
      <ExternalLink href={ticket.url}>Ticket {escapeInvisible(ticket.id)}</ExternalLink>
    )
  );
}

export function attemptState({ outcome, role }: Schema<'TaskAttempt'>): string {
  return outcome === READY
    ? 'accepted'
    : role === 'reproduction' && outcome === 'refused'
      ? 'not-usable'
      : outcome;
}

export function attemptBadge(attempt: Schema<'TaskAttempt'>): View {
  return badge(attemptState(attempt));
}

export function ReviewReasons({
  reasons,
}: {
  readonly reasons: readonly Schema<'ReviewReason'>[];
}): View {
  return (
    <div class="said">
      {reasons.map(({ kind, detail }) => (
        <span>
          <b>{kind}:</b> <Exact text={detail} />
        </span>
      ))}
    </div>
  );
}

/** A table with the result of each check. */
export function Checks({
  verdicts,
  label = 'Checks',
}: {
  readonly verdicts: readonly Verdict[];
  readonly label?: string;
}): View {
  const details = ({ passed, failed, findings, cause, skipNote = '' }: Verdict): string =>
    [
      passed + failed > 0 && `${passed} passed, ${failed} failed`,
      findings > 0 && plural(findings, 'finding'),
      escapeInvisible(cause),
      escapeInvisible(skipNote),
    ]
      .filter(Boolean)
      .join('; ');
  const columns: Column<Verdict>[] = [
    {
      title: 'Result',
      cell: ({ status, notCompared }: Verdict) =>
        badge(notCompared === NO_TEST_RAN ? 'no-test' : status),
    },
    {
      title: 'Check',
      kind: 'wide',
      cell: (one: Verdict) => (
        <>
          <code>{escapeInvisible(one.check)}</code>{' '}
          {details(one) !== '' && <span class="dim">· {details(one)}</span>}
        </>
      ),
    },
    {
      title: 'Time',
      kind: 'number',
      cell: ({ durationMs }: Verdict) => formatDuration(durationMs),
    },
  ];
  return <Table label={label} rows={verdicts} columns={columns} />;
}
