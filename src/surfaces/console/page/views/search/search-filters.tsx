/**
 * The filter bar for messages and dead letters. The filters are kept in the URL, under the names of
 * the API's query parameters.
 */
import {
  type Content,
  linkHere,
  navigate,
  Search,
  Select,
  useQuery,
  useState,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import './search.css';

/** The filters that the user can add with "Add a filter", and their labels. */
const FIELDS = {
  user: 'User',
  key: 'Key',
  attribute: 'Attribute',
  error: 'Error',
  id: 'Message id',
  agent: 'Agent',
  type: 'Type',
  since: 'From',
  until: 'Until',
} as const;
/** The filters that are shown as removable chips while they are set. */
const CHIPS = { ...FIELDS, fleet: 'Fleet', cause: 'Cause' } as const;
/** The preset values of the `since` filter, for the Time menu. */
const AGES = [
  ['', 'Any'],
  ['15m', 'Last 15 minutes'],
  ['1h', 'Last hour'],
  ['24h', 'Last 24 hours'],
  ['7d', 'Last 7 days'],
  ['30d', 'Last 30 days'],
] as const;
const STATES = [
  ['', 'Any'],
  ['open', 'unfinished'],
  'queued',
  'running',
  'waiting',
  ['approval', 'held for approval'],
  'completed',
  'failed',
  'cancelled',
] as const;

type Filter<Name extends string> = Readonly<
  Partial<Record<keyof typeof FIELDS | 'q' | Name, string>>
>;
export type MessageFilter = Filter<'state'>;
export type LetterFilter = Filter<'fleet' | 'cause'>;

/** The filters that are set in the URL. `more` names further parameters to include. */
export function useFilter<Name extends string>(...more: readonly Name[]): Filter<Name> {
  const query = useQuery();
  const given = ['q', ...Object.keys(FIELDS), ...more].filter((name) => Boolean(query[name]));
  return Object.fromEntries(given.map((name) => [name, query[name]])) as Filter<Name>;
}

export function StateFilter(): View {
  return <Select label="State" param="state" options={STATES} />;
}

interface FilterBarProps {
  readonly filter: LetterFilter;
  /** Further filter controls to show in the bar. */
  readonly children?: Content;
  /** The names of the filters that the page already displays elsewhere. They get no chip. */
  readonly shown?: readonly string[];
  readonly actions?: Content;
  /** Whether the page also searches coding tasks for the text. */
  readonly findsTasks?: boolean;
}

export function FilterBar({
  filter,
  children,
  shown = [],
  actions,
  findsTasks,
}: FilterBarProps): View {
  const [isAdding, setAdding] = useState(false);
  // If `since` is unset or one of the presets, the Time menu shows it. A custom time is shown as a
  // chip instead.
  const isPresetAge = AGES.some(([age]) => age === (filter.since ?? ''));
  const chips = (Object.keys(CHIPS) as (keyof typeof CHIPS)[]).filter(
    (name) =>
      filter[name] !== undefined && !shown.includes(name) && !(name === 'since' && isPresetAge),
  );
  return (
    <>
      <div class="row search-bar">
        <Search
          label={findsTasks === true ? 'Find a task or message' : 'Find a message'}
          placeholder={
            findsTasks === true
              ? 'Task, id, user, key, error or text'
              : 'Id, user, key, attribute, error or text'
          }
        />
        {children}
        {isPresetAge && <Select label="Time" param="since" options={AGES} />}
        <button
          type="button"
          class="button"
          aria-expanded={isAdding}
          onClick={() => setAdding(!isAdding)}
        >
          Add a filter
        </button>
        <div class="row search-actions">{actions}</div>
      </div>
      {isAdding && <NewFilter onAdded={() => setAdding(false)} />}
      <div class="row">
        {chips.map((name) => (
          <span key={name} class="search-chip">
            <span class="dim">{CHIPS[name]}</span> {formatValue(name, filter[name]!)}
            <a href={linkHere({ [name]: '' })} aria-label={`Remove the filter ${CHIPS[name]}`}>
              ×
            </a>
          </span>
        ))}
      </div>
    </>
  );
}

function NewFilter({ onAdded }: { readonly onAdded: () => void }): View {
  const [name, setName] = useState('user');
  const add = (event: Event): void => {
    event.preventDefault();
    const value = new FormData(event.target as HTMLFormElement).get('value') as string;
    navigate(linkHere({ [name]: isTime(name) ? new Date(value).toISOString() : value.trim() }));
    onAdded();
  };
  return (
    <form class="row" onSubmit={add}>
      <select aria-label="Field" onChange={(event) => setName(event.currentTarget.value)}>
        {Object.entries(FIELDS).map(([id, label]) => (
          <option value={id}>{label}</option>
        ))}
      </select>
      {isTime(name) ? (
        <input
          key="time"
          name="value"
          aria-label="Value"
          type="datetime-local"
          max="9999-12-31T23:59"
          required
        />
      ) : (
        <input
          name="value"
          aria-label="Value"
          required
          {...(name === 'attribute' && { placeholder: 'name=value', pattern: '.+=.*' })}
        />
      )}
      <button type="submit" class="button primary">
        Apply
      </button>
    </form>
  );
}

function isTime(name: string): boolean {
  return name === 'since' || name === 'until';
}

/**
 * The text of a chip. An ISO time or epoch milliseconds in a time filter is shown as local time.
 */
function formatValue(name: string, value: string): string {
  return isTime(name) && /^\d{4}-.*Z$|^\d{12,}$/.test(value)
    ? new Date(Number(value) || value).toLocaleString()
    : escapeInvisible(value);
}
