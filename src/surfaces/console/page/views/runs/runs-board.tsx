/** A board of coding tasks in columns by state, with their tickets and pull requests. */
import {
  type Content,
  Empty,
  endpoint,
  IS_REPORT,
  link,
  linkHere,
  Load,
  Notice,
  Pager,
  path,
  type Schema,
  Search,
  Time,
  type Tone,
  usePaged,
  useQuery,
  type View,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { labelBadge, uncheckedList } from './runs-evidence.tsx';
import { stateLabel, pullRequestLink, taskHref, ticketLink } from './runs-labels.tsx';
import { stateBadge } from './runs-places.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

type Card = Schema<'BoardCard'>;

const CARDS_PER_COLUMN = 20;
const DETAIL_CHARS = 140;
const COLUMNS: readonly (readonly [Card['column'], string, Tone])[] = [
  ['queued', 'Queued', 'idle'],
  ['working', 'In progress', 'busy'],
  ['needs-you', 'Needs you', 'review'],
  ['not-done', 'Not done', 'bad'],
  ['done', 'Done', 'ok'],
];

/**
 * Shows the tasks of one run or, without `run`, of all runs and fleets. If the URL names a
 * `column`, only that column is shown.
 */
export function Board({ run, empty }: { readonly run?: string; readonly empty: Content }): View {
  const { column: selectedColumn, q: search } = useQuery();
  const board = usePaged(
    endpoint('/board', { grouped: true, run, column: selectedColumn, search }),
    {
      pace: 'live',
      limit: selectedColumn === undefined ? CARDS_PER_COLUMN : undefined,
    },
  );
  const draw = ({ items, counts }: Schema<'Board'>): View => (
    <div class="board">
      {COLUMNS.filter(([id]) => id === (selectedColumn ?? id)).map(([id, label, tone]) => (
        <section key={id} class={`board-column tone-${tone}`} aria-label={label}>
          <h2>
            <a href={linkHere({ column: id })}>
              {label} <span class="dim">{formatInteger(counts[id])}</span>
            </a>
          </h2>
          {items
            .filter(({ column }) => column === id)
            .map((card) => drawCard(card, run === undefined))}
          {selectedColumn === undefined && counts[id] > CARDS_PER_COLUMN && (
            <a href={linkHere({ column: id })}>Show all {formatInteger(counts[id])}</a>
          )}
        </section>
      ))}
    </div>
  );
  return (
    <>
      <div class="row">
        {!IS_REPORT && <Search label="Search tasks" />}
        {selectedColumn !== undefined && (
          <a class="button" href={linkHere({ column: null })}>
            Show all columns
          </a>
        )}
      </div>
      {board.data?.unreadable.map((text) => (
        <Notice tone="bad">{escapeInvisible(text)}</Notice>
      ))}
      <Load
        of={board}
        empty={
          (selectedColumn ?? search) === undefined ? empty : <Empty title="No tasks to show" />
        }
      >
        {draw}
      </Load>
      <Pager of={board} />
    </>
  );
}

/**
 * Renders the card of a task, or of a ticket that has no task yet. With `withRun`, the card links
 * to its run or fleet.
 */
function drawCard(
  {
    column,
    run,
    fleet,
    agent,
    task,
    title,
    state,
    detail,
    note,
    since,
    ticket,
    pullRequest,
    label,
    unchecked,
    place,
  }: Card,
  withRun: boolean,
): View {
  const href =
    task === null ? null : taskHref(run === null ? { fleet: fleet!, agent, task } : { run, task });
  const isDismissed = column === 'not-done' && [READY, 'held', 'needs-input'].includes(state);
  // The task's page has the full text.
  const isTruncated = href !== null && detail.length > DETAIL_CHARS;
  // Leave out what the label's badge already says.
  const remark = note
    .replace(/^confirmed \((.*?)\)/, '$1')
    .replace(/^(?:confirmed;|unproven:) /, '');
  return (
    <article key={href ?? `${fleet} ${ticket?.id}`} class="board-card" data-row>
      <h3>
        {href === null ? escapeInvisible(title) : <a href={href}>{escapeInvisible(title)}</a>}
      </h3>
      <div class="row">
        {labelBadge({ label, place })}
        {stateBadge({ state: isDismissed ? 'dismissed' : state, place })}
        {ticketLink(ticket)}
        {pullRequestLink(pullRequest)}
      </div>
      {detail !== '' && detail !== stateLabel(state) && state !== READY && (
        <p>
          {escapeInvisible(
            isTruncated ? `${detail.slice(0, DETAIL_CHARS).replace(/\p{Cs}$/u, '')}…` : detail,
          )}
        </p>
      )}
      {remark !== '' && <p class="board-note">{escapeInvisible(remark)}</p>}
      {uncheckedList(unchecked)}
      <div class="row dim">
        {withRun &&
          (run === null ? (
            <a href={link(path`/fleets/${fleet!}`)}>{fleet}</a>
          ) : (
            <a href={link(path`/runs/${run}`)}>Run {run}</a>
          ))}
        {agent !== '' && <span>{agent}</span>}
        <Time at={since} />
      </div>
    </article>
  );
}
