/** Searches the data of messages, which the index of the main search does not have. */
import {
  Empty,
  endpoint,
  linkHere,
  type Paged,
  USER_DATA_POLL_MS,
  usePaged,
  useQuery,
  type View,
} from '../../ui.ts';
import { notices } from '../fleets/fleets-parts.tsx';
import type { MessageFilter } from './search-filters.tsx';
import { MessageTable } from './search-results.tsx';

interface Props {
  readonly filter: MessageFilter;
  readonly fleet?: string;
  /**
   * The results of the main search. If it has none, the data is searched without being asked for.
   */
  readonly indexed: Paged<unknown>;
}

export function DataSearch({
  filter: { q: text = '', ...filter },
  fleet,
  indexed,
}: Props): View | null {
  const { in: place } = useQuery();
  const isWanted = text !== '' && (place === 'data' || indexed.data?.items.length === 0);
  const found = usePaged(isWanted ? endpoint('/message-data', { ...filter, fleet, text }) : null, {
    param: 'older',
    pace: USER_DATA_POLL_MS,
  });
  if (text === '' || indexed.data === undefined) return null;
  if (!isWanted) {
    return (
      <p>
        <a href={linkHere({ in: 'data' })}>Search the data of messages too</a>
      </p>
    );
  }
  const hasOlder = found.next !== null;
  return (
    <>
      <h2>In the data of messages</h2>
      {hasOlder && (
        <p class="dim">One page searches 1,000 messages, newest first. Next searches older ones.</p>
      )}
      {notices(found.data?.notes)}
      <MessageTable
        paged={found}
        label="Messages with this text"
        showsFleet={fleet === undefined}
        empty={
          <Empty
            title={
              hasOlder || found.previous !== null
                ? 'No message matches on this page'
                : 'No message matches'
            }
          />
        }
      />
    </>
  );
}

/** What the main search shows when it finds nothing for a text. */
export function NoIndexedMatch(): View {
  return <p class="dim">No id, user, key, attribute or error matches.</p>;
}
