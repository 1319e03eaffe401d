/**
 * Searches the messages of one fleet or of all: the unfinished ones, and then the finished ones,
 * each newest first.
 */
import { errorMessage } from '../core/kernel/index.ts';
import type {
  FoundMessage,
  Hits,
  MessageFilter,
  MessagePosition,
  SearchOptions,
} from '../features/fleet/index.ts';
import type { UserPage } from '../features/fleet/search/users.ts';
import { listHosts } from '../platform/stored-hosts.ts';
import type { Deployment } from './deployment.ts';
import type { Deployments } from './deployments.ts';
import { requireFleet } from './history.ts';
import { FLOW_HOST } from './host-names.ts';

export interface FleetMessage extends FoundMessage {
  readonly fleet: string;
}

/**
 * One page of search results. Every page but the last has as many items as the search's `limit`.
 */
export interface MessagePage {
  readonly items: readonly FleetMessage[];
  /** The position to pass to the search for the next page, or null on the last page. */
  readonly next: MessagePosition | null;
  /** Sentences that describe what the results may be missing. */
  readonly notes: readonly string[];
  /** False if a fleet or a region could not be read. */
  readonly isComplete: boolean;
}

type FleetHits = Hits & { readonly fleet: string };

export async function searchMessages(
  deployment: Deployment,
  fleet: string,
  filter: MessageFilter,
  options: SearchOptions,
): Promise<MessagePage> {
  return firstPage([await searchFleet(deployment, fleet, filter, options)], options.limit);
}

/**
 * Searches every fleet of the state directory and of the cluster. A fleet that cannot be read is
 * named in `notes`, and the results of the other fleets are still returned.
 */
export async function searchEverywhere(
  deployments: Deployments,
  filter: MessageFilter,
  options: SearchOptions,
): Promise<MessagePage> {
  const { home } = deployments.directory();
  const { hosts, unreadable } = listHosts(home);
  const problems = [...unreadable];
  const reportUnreadable = (place: string, error: unknown): never[] => (
    problems.push(`${place} could not be searched: ${errorMessage(error)}`),
    []
  );
  const clustered: readonly string[] = await deployments
    .clusterFleets()
    .catch((error: unknown) => reportUnreadable('The cluster', error));
  const local = hosts
    .filter(({ label }) => label.startsWith(FLOW_HOST))
    .map(({ label }) => label.slice(FLOW_HOST.length));
  const search = async (fleet: string): Promise<FleetHits> => {
    const deployment = clustered.includes(fleet)
      ? await deployments.forFleet(fleet)
      : deployments.directory();
    const found = await searchFleet(deployment, fleet, filter, options);
    return { ...found, notes: found.notes.map((note) => `${fleet}: ${note}`) };
  };
  const names = [...new Set([...clustered, ...local])];
  const found = await Promise.all(
    names.map((name) => search(name).catch((error: unknown) => reportUnreadable(name, error))),
  );
  const page = firstPage(found.flat(), options.limit);
  return {
    ...page,
    notes: [...problems, ...page.notes],
    isComplete: page.isComplete && problems.length === 0,
  };
}

/** One page of a fleet's end users, in the order of their messages. */
export async function listUsers(
  deployment: Deployment,
  fleet: string,
  options: SearchOptions,
): Promise<UserPage> {
  const { findUsers } = await import('../features/fleet/search/users.ts');
  return findUsers((await requireFleet(deployment, fleet)).source, options);
}

async function searchFleet(
  deployment: Deployment,
  fleet: string,
  filter: MessageFilter,
  options: SearchOptions,
): Promise<FleetHits> {
  const { findMessages } = await import('../features/fleet/search/messages.ts');
  const { source, outline } = await requireFleet(deployment, fleet);
  // Fetch one extra result to tell whether there is a next page.
  return {
    fleet,
    ...(await findMessages(source, outline.encrypted ?? [], filter, {
      ...options,
      limit: options.limit + 1,
    })),
  };
}

/**
 * Merges the matches of several fleets by their sort key (`position`, then `ledger`), and returns
 * the first `limit`.
 */
function firstPage(found: readonly FleetHits[], limit: number): MessagePage {
  const sorted = found
    .flatMap(({ fleet, hits }) =>
      hits.map(({ message, ...place }) => ({ place, item: { fleet, ...message } })),
    )
    .toSorted(
      ({ place: a }, { place: b }) => b.position - a.position || (a.ledger < b.ledger ? -1 : 1),
    );
  return {
    items: sorted.slice(0, limit).map(({ item }) => item),
    next: sorted.length > limit ? sorted[limit - 1]!.place : null,
    notes: found.flatMap(({ notes }) => notes),
    isComplete: found.every(({ isComplete }) => isComplete),
  };
}
