/**
 * The search for coding tasks and for the messages of all fleets, and the routes to the pages for
 * dead letters and for one end user.
 */
import { type Area, Empty, endpoint, link, PageHeader, usePaged, type View } from '../../ui.ts';
import { DeadLetterView } from '../fleets/dead-letters.tsx';
import { notices } from '../fleets/fleets-parts.tsx';
import { DataSearch, NoIndexedMatch } from './search-data.tsx';
import { FilterBar, StateFilter, useFilter } from './search-filters.tsx';
import { MessageTable } from './search-results.tsx';
import { TaskMatches } from './search-tasks.tsx';
import { UserView } from '../user/user.tsx';

export const SEARCH: Area = {
  views: {
    '/search': SearchView,
    '/dead-letters': DeadLetterView,
    '/fleets/:fleet/user': UserView,
  },
};

function SearchView(): View {
  const filter = useFilter('state');
  const messages = usePaged(endpoint('/messages', { ...filter, preview: true }), { pace: 'live' });
  const title = Object.keys(filter).length > 0 ? 'No message matches' : 'No messages yet';
  const empty = filter.q === undefined ? <Empty title={title} /> : <NoIndexedMatch />;
  return (
    <>
      <PageHeader
        title="Search"
        lede="Coding tasks by id or title, and the messages of all fleets: unfinished ones first."
      >
        <a class="button" href={link('/dead-letters', { ...filter, state: '' })}>
          Dead letters
        </a>
      </PageHeader>
      <FilterBar filter={filter} findsTasks>
        <StateFilter />
      </FilterBar>
      {filter.q !== undefined && <TaskMatches text={filter.q} />}
      {notices(messages.data?.notes)}
      <MessageTable paged={messages} empty={empty} showsFleet />
      <DataSearch filter={filter} indexed={messages} />
    </>
  );
}
