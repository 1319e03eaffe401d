/**
 * The console's view of dead letters (messages that failed permanently), grouped by cause, with
 * bulk actions to retry or drop them.
 */
import {
  agentName,
  displayName,
  operationName,
} from '../../../../../core/structures/plain-names.ts';
import {
  Badge,
  type Content,
  Empty,
  endpoint,
  link,
  Load,
  PageHeader,
  Pager,
  plural,
  type Schema,
  Time,
  usePaged,
  type View,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { DeadLetterActions } from './bulk-actions.tsx';
import { notices } from './fleets-parts.tsx';
import { FilterBar, type LetterFilter, useFilter } from '../search/search-filters.tsx';
import { MessageTable } from '../search/search-results.tsx';
import '../search/search.css';

const GROUPS_PER_PAGE = 10;
const EXAMPLE_CHARS_MAX = 300;

export function DeadLetterView(): View {
  const filter = useFilter('fleet', 'cause');
  const letters = usePaged(endpoint('/dead-letters/messages', filter), { pace: 'live' });
  const total = letters.data?.total ?? 0;
  const dropped = letters.data?.droppedInvalid ?? 0;
  const empty = (
    <Empty title={Object.keys(filter).length > 0 ? 'No dead letter matches' : 'No dead letters'} />
  );
  return (
    <>
      <PageHeader
        title="Dead letters"
        trail={[['Fleets', link('/fleets')]]}
        status={total > 0 && <Badge tone="bad">{formatInteger(total)}</Badge>}
        lede="Messages that failed and wait for a decision, grouped by cause."
      >
        {total > 0 && <DeadLetterActions action="retry" label="Retry matching…" filter={filter} />}
      </PageHeader>
      <FilterBar filter={filter} />
      {notices(letters.data?.unreadable)}
      {dropped > 0 &&
        notices([
          `Invalid records that were dropped to make space for newer ones: ${formatInteger(dropped)}`,
        ])}
      <DeadLetterGroups filter={filter} empty={empty} />
      <MessageTable paged={letters} empty={null} showsFleet />
    </>
  );
}

/**
 * One card for each cause, with its actions. It loads its own data, and by default renders nothing
 * if there are no dead letters.
 */
export function DeadLetterGroups({
  filter = {},
  empty = null,
}: {
  readonly filter?: LetterFilter;
  readonly empty?: Content;
}): View {
  const groups = usePaged(endpoint('/dead-letters/groups', filter), {
    pace: 'live',
    param: 'causes',
    limit: GROUPS_PER_PAGE,
  });
  return (
    <>
      <Load of={groups} empty={empty}>
        {({ items }) => (
          <ul class="causes" aria-label="Causes">
            {items.map((group) => (
              <Cause key={group.id} group={group} filter={{ ...filter, cause: group.id }} />
            ))}
          </ul>
        )}
      </Load>
      <Pager of={groups} />
    </>
  );
}

/**
 * The card of one group. `pattern` is the error text that its dead letters have in common, and
 * `example` is one actual error.
 */
function Cause({
  group,
  filter,
}: {
  readonly group: Schema<'DeadLetterGroup'>;
  readonly filter: LetterFilter;
}): View {
  const {
    count,
    place,
    agent,
    step,
    errorClass,
    pattern,
    example,
    users,
    retryPending,
    firstAt,
    lastAt,
  } = group;
  return (
    <li class="cause" data-row>
      <b class="cause-count">{formatInteger(count)}</b>
      <div class="cause-text">
        <a href={link('/dead-letters', filter)}>
          <b>{escapeInvisible(errorClass)}</b>{' '}
          {escapeInvisible(count === 1 && example.length < EXAMPLE_CHARS_MAX ? example : pattern)}
        </a>
        <span class="dim">
          {displayName(place)} / {agentName(agent)}
          {step !== null && ` · step “${escapeInvisible(operationName(step))}”`}
          {users > 0 && ` · ${plural(users, 'user')}`} · first <Time at={firstAt} /> · last{' '}
          <Time at={lastAt} />
        </span>
        {retryPending > 0 && (
          <Badge tone="busy">{formatInteger(retryPending)} will be retried at the next start</Badge>
        )}
      </div>
      <div class="row">
        <DeadLetterActions action="drop" label="Drop…" filter={filter} />
        <DeadLetterActions
          action="retry"
          label={`Retry ${formatInteger(count)}…`}
          filter={filter}
          kind="primary"
        />
      </div>
    </li>
  );
}
