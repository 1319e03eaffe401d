/**
 * A table of messages with their data, state, user, keys, attributes and last error. A key or an
 * attribute is a link that filters by it.
 */
import { TOOL_TYPE } from '../../../../../core/structures/data-summary.ts';
import { agentName, approvalReason } from '../../../../../core/structures/plain-names.ts';
import {
  Clipped,
  type Column,
  type Content,
  link,
  linkHere,
  type Paged,
  path,
  type Schema,
  Table,
  Time,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { badge, messageLink, shortType } from '../fleets/fleets-parts.tsx';
import './search.css';

type Row = Schema<'MessageRow'>;

const ATTRIBUTES_SHOWN = 4;

interface MessageTableProps {
  readonly paged: Paged<Row>;
  readonly empty: Content;
  readonly showsFleet?: boolean;
  readonly label?: string;
}

export function MessageTable({
  paged,
  empty,
  showsFleet = false,
  label = 'Messages',
}: MessageTableProps): View {
  const rows = paged.data?.items ?? [];
  const hasErrors = rows.some(({ error }) => error !== null);
  const hasData = rows.some((row) => dataCell(row) !== null);
  // Includes a column only if at least one row has content for it.
  const unlessEmpty = (column: Column<Row>): Column<Row>[] =>
    rows.some((row) => column.cell(row) !== null) ? [column] : [];
  const columns: Column<Row>[] = [
    { title: 'Message', cell: messageCell },
    ...unlessEmpty({ title: 'Data', kind: 'wide', cell: dataCell }),
    { title: 'State', cell: ({ state }) => badge(state) },
    {
      title: 'Agent',
      cell: ({ fleet, agent }) =>
        `${showsFleet && fleet !== null ? `${fleet} / ` : ''}${agentName(agent)}`,
    },
    ...unlessEmpty({ title: 'User', cell: userCell }),
    ...unlessEmpty({
      title: 'Keys and attributes',
      cell: labelsCell,
      ...(!hasErrors && !hasData && { kind: 'wide' }),
    }),
    ...unlessEmpty({ title: 'Last error', kind: 'wide', cell: errorCell }),
    { title: 'When', cell: ({ at }) => <Time at={at} /> },
  ];
  return (
    <Table
      label={label}
      paged={paged}
      columns={columns}
      empty={empty}
      rowKey={({ fleet, agent, id }) => `${fleet}/${agent}/${id}`}
      href={({ fleet, id }) =>
        fleet === null ? link('/inbox', { kind: 'dead-letter', each: 1 }) : messageLink(fleet, id)
      }
    />
  );
}

/**
 * A link to an end user's page. The id is in the query, so that it stays out of the page's title.
 */
export function userLink(fleet: string, user: string): string {
  return link(path`/fleets/${fleet}/user`, { user });
}

/**
 * The message's type and its id. `name` is the id that the sender chose, which is preferred to the
 * generated one.
 */
function messageCell({ id, name, type }: Row): View {
  return (
    <span class="search-message">
      <span title={type}>{shortType(type)}</span>{' '}
      <span class="mono dim search-value" title={id}>
        {name === null ? `${id.slice(0, 6)}…${id.slice(-6)}` : escapeInvisible(name)}
      </span>
    </span>
  );
}

function dataCell({ preview, type }: Row): View | null {
  if (preview == null || preview === '') return null;
  return (
    <span class="search-preview">
      {escapeInvisible(type === TOOL_TYPE ? approvalReason(preview) : preview)}
    </span>
  );
}

function userCell({ fleet, user }: Row): View | null {
  return user === null || fleet === null ? null : (
    <a class="search-value" href={userLink(fleet, user)}>
      {escapeInvisible(user)}
    </a>
  );
}

/**
 * Chips for the ordering key, the idempotency key and the attributes. Attributes beyond the first few are collapsed, and so are
 * the hashes with which a chat labels its turns. */
function labelsCell({ key, idempotencyKey, user, attributes }: Row): View | null {
  const chip = (name: string, value: string, filter: Readonly<Record<string, string>>): View => (
    <a class="search-chip" href={linkHere(filter)}>
      <span class="dim">{name}</span> {escapeInvisible(value)}
    </a>
  );
  const attributeChips = Object.entries(attributes).map(([name, value]) =>
    chip(name, String(value), { attribute: `${name}=${value}` }),
  );
  const keyChips = [
    ...(key === null || key === user ? [] : [chip('key', key, { key })]),
    ...(idempotencyKey === null
      ? []
      : [chip('idempotency', idempotencyKey, { key: idempotencyKey })]),
  ];
  const chips = [...keyChips, ...attributeChips];
  const collapsed = chips.splice(
    attributes['chat'] === key && 'digest' in attributes ? 0 : keyChips.length + ATTRIBUTES_SHOWN,
  );
  return chips.length + collapsed.length === 0 ? null : (
    <div class="search-labels">
      {chips}
      {collapsed.length > 0 && (
        <details>
          <summary>
            {collapsed.length} {chips.length === 0 ? 'labels' : 'more'}
          </summary>
          <div class="search-labels">{collapsed}</div>
        </details>
      )}
    </div>
  );
}

function errorCell({ error, step, state }: Row): View | null {
  return error === null ? null : (
    <span class={state === 'completed' ? 'dim' : undefined}>
      {step !== null && !error.includes(step) && <b>{escapeInvisible(step)}: </b>}
      <Clipped text={error} chars={160} />
    </span>
  );
}
