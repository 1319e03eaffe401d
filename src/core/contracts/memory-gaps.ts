/**
 * The two gaps of a recall on which programs act. The reply's contract is closed and has only
 * sentences, so their first words are part of it, and this file alone writes and reads them.
 */
import type { Recalled } from './memory.ts';

const FAILED_SEARCH = 'the memory search failed';
const FEW_REPLICAS = /^only \d+ of \d+ replicas/;

export function describeFailedSearch(cause: string): string {
  return `${FAILED_SEARCH} (${cause}): retry`;
}

/** The gap that says that the search did not run, so that an empty result means nothing. */
export function findFailedSearch({ gaps }: Pick<Recalled, 'gaps'>): string | undefined {
  return gaps.find((gap) => gap.startsWith(FAILED_SEARCH));
}

export function describeFewReplicas(scope: string, responded: number, total: number): string {
  return `only ${responded} of ${total} replicas of ${scope} responded`;
}

/** The gap that says that the recall's consistency level was not reached. */
export function findFewReplicas({ gaps }: Pick<Recalled, 'gaps'>): string | undefined {
  return gaps.find((gap) => FEW_REPLICAS.test(gap));
}
