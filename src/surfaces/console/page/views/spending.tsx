/**
 * The Spending section of the console: what runs and fleets have spent, for a range of days and the
 * filters in the URL.
 */
import {
  type Area,
  escapeInvisible,
  link,
  linkHere,
  PageHeader,
  path,
  Select,
  type View,
  type ViewProps,
} from '../ui.ts';
import { userLink } from './search/search-results.tsx';
import { SPENDING_FILTERS, type SpendingFilter, SpendingSummary } from './spending-summary.tsx';

export const SPENDING: Area = { views: { '/spending': SpendingView } };

const RANGES = [
  ['', 'Last 30 days'],
  ['1', 'Today'],
  ['7', 'Last 7 days'],
  ['90', 'Last 90 days'],
  ['365', 'Last 365 days'],
] as const;
const SOURCES = [
  ['', 'Runs and fleets'],
  ['runs', 'Runs'],
  ['fleets', 'Fleets'],
] as const;

function SpendingView({ query }: ViewProps): View {
  const filter: SpendingFilter = Object.fromEntries(
    SPENDING_FILTERS.map((name) => [name, query[name]]),
  );
  const { fleet, user, agent, from } = filter;
  const chosen = (['from', 'to', 'fleet', 'agent', 'model', 'user'] as const).filter(
    (name) => filter[name],
  );
  return (
    <>
      <PageHeader
        title="Spending"
        lede="What agents have reported, including failed attempts and removed runs. Days are in UTC."
      >
        {fleet && (
          <a
            class="button"
            href={
              user
                ? userLink(fleet, user)
                : link(path`/fleets/${fleet}`, { tab: 'messages', agent })
            }
          >
            {user ? 'Open the user' : 'Messages'}
          </a>
        )}
      </PageHeader>
      <div class="row">
        {!from && <Select label="Range" param="days" options={RANGES} />}
        <Select label="Source" param="source" options={SOURCES} />
        {chosen.map((name) => (
          <a
            class="button spending-filter"
            href={linkHere({ [name]: '' })}
            title="Remove this filter"
          >
            {name}: {escapeInvisible(filter[name]!)} <span aria-hidden="true">×</span>
          </a>
        ))}
      </div>
      <SpendingSummary filter={filter} />
    </>
  );
}
