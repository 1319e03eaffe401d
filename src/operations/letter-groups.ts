/**
 * Selects dead letters by a filter, groups them by cause, and describes what retrying them would
 * run.
 */
import { DEAD_TABLE, resumes } from '../core/contracts/host.ts';
import { sha256Hex } from '../core/kernel/index.ts';
import type { FoundMessage, MessageFilter } from '../features/fleet/index.ts';
import {
  type FoundLetter,
  type LetterAddress,
  letterPages,
  type LetterStore,
  planRetry,
} from './dead-letters.ts';
import { errorPattern } from './error-pattern.ts';

export interface LetterFilter extends MessageFilter {
  readonly fleet?: string;
  /** Selects only the letters whose `Cause` has this id. */
  readonly cause?: string;
}

/**
 * What a group of dead letters has in common. `id` is a hash of the place, agent, step, error class
 * and pattern.
 */
export interface Cause {
  readonly id: string;
  readonly fleet: string | null;
  /** The name of the fleet, or of the run or host if the letters belong to no fleet. */
  readonly place: string;
  readonly agent: string;
  readonly step: string | null;
  /** The class of the error, or else the reason of the refusal. */
  readonly errorClass: string;
  /** The error, with `*` for the parts that vary. */
  readonly pattern: string;
}

export interface SelectedLetter extends FoundLetter {
  readonly message: FoundMessage;
  readonly cause: Cause;
}

export interface LetterGroup extends Cause {
  readonly count: number;
  readonly users: number;
  /**
   * The number of letters whose retry was requested while their host was stopped. They are retried
   * when it opens.
   */
  readonly retryPending: number;
  readonly firstAt: number;
  readonly lastAt: number;
  /** The error of the newest letter. */
  readonly example: string;
}

export interface LetterPlan {
  readonly letters: readonly LetterAddress[];
  /**
   * The letters, grouped by what their retry does (`summary`). `repeats` is true if the retry may
   * run finished steps again, and those groups come first.
   */
  readonly effects: readonly {
    readonly place: string;
    readonly agent: string;
    readonly summary: string;
    readonly repeats: boolean;
    readonly keys: readonly string[];
  }[];
}

/**
 * Calls `visit` for each letter that matches the filter, in no particular order. Only one page is
 * in memory at a time.
 */
export async function visitLetters(
  stores: readonly LetterStore[],
  filter: LetterFilter,
  visit: (letter: SelectedLetter) => void | Promise<void>,
): Promise<void> {
  const { matchLetters } = await import('../features/fleet/search/messages.ts');
  const inFleet = stores.filter(({ fleet }) => (filter.fleet ?? fleet) === fleet);
  const firsts = await Promise.all(
    inFleet.map((store) => store.read({ table: DEAD_TABLE, prefix: '', limit: 1 })),
  );
  const wanted = inFleet.filter((_, i) => firsts[i]!.length > 0);
  const visitPlace = async ([place, partitions]: readonly [
    string,
    LetterStore[],
  ]): Promise<void> => {
    const source = await partitions[0]!.source();
    async function* pages(): AsyncIterable<(FoundLetter & { readonly host: string })[]> {
      for (const partition of partitions) {
        const store: LetterStore = { ...partition, source: async () => source };
        for await (const page of letterPages(store)) {
          yield page.map((letter) => ({ host: store.host, store, letter }));
        }
      }
    }
    await matchLetters(source, pages(), filter, (one) => {
      const cause = findCause(place, one);
      return (filter.cause ?? cause.id) === cause.id ? visit({ ...one, cause }) : undefined;
    });
  };
  await Promise.all(
    Array.from(
      Map.groupBy(wanted, ({ fleet, host }) => fleet ?? host),
      visitPlace,
    ),
  );
}

/** Groups the letters that match the filter by cause, largest group first. */
export async function groupLetters(
  stores: readonly LetterStore[],
  filter: LetterFilter,
): Promise<LetterGroup[]> {
  type Counts = {
    -readonly [Name in Exclude<keyof LetterGroup, keyof Cause | 'users'>]: LetterGroup[Name];
  };
  const groups = new Map<
    string,
    { readonly cause: Cause; readonly users: Set<string>; readonly counts: Counts }
  >();
  await visitLetters(stores, filter, ({ cause, message, letter: { at, retry } }) => {
    if (!groups.has(cause.id)) {
      groups.set(cause.id, {
        cause,
        users: new Set(),
        counts: { count: 0, retryPending: 0, firstAt: at, lastAt: at, example: '' },
      });
    }
    const { users, counts } = groups.get(cause.id)!;
    if (message.user !== null) users.add(message.user);
    counts.count += 1;
    if (retry === true) counts.retryPending += 1;
    counts.firstAt = Math.min(counts.firstAt, at);
    if (at >= counts.lastAt) Object.assign(counts, { lastAt: at, example: message.error ?? '' });
  });
  const all = Array.from(groups.values(), ({ cause, users, counts }) => ({
    ...cause,
    ...counts,
    users: users.size,
  }));
  return all.toSorted((a, b) => b.count - a.count || a.firstAt - b.firstAt);
}

/**
 * Plans a bulk retry of the letters that match the filter, oldest first, and changes nothing. Pass
 * the plan's `letters` to `settleLetters` (in `dead-letters.ts`), so that only the letters that the
 * user has reviewed are retried, and none that arrived since.
 */
export async function planLetters(
  stores: readonly LetterStore[],
  filter: LetterFilter,
): Promise<LetterPlan> {
  type Effect = LetterPlan['effects'][number] & { readonly keys: string[] };
  const effects = new Map<string, Effect>();
  const planned: (LetterAddress & { readonly at: number; readonly effect: Effect })[] = [];
  await visitLetters(stores, filter, async (found) => {
    const plan = await planRetry(found);
    const { key, at, resume } = found.letter;
    const { step, from } = resume ?? {};
    // The plan's own refusal names the letter, so no two letters would share an effect.
    const refusal = `It is refused: the handler threw the failure of ${JSON.stringify(step)} after further steps. Retry each letter with --from.`;
    const { place, agent } = found.cause;
    const summary = from === undefined ? (plan?.summary ?? 'It is delivered again.') : refusal;
    const repeats = plan !== null && from === undefined && !resumes(found.letter);
    const name = JSON.stringify([place, agent, summary]);
    if (!effects.has(name)) effects.set(name, { place, agent, summary, repeats, keys: [] });
    planned.push({ host: found.store.host, key, at, effect: effects.get(name)! });
  });
  const oldestFirst = planned.toSorted((a, b) => a.at - b.at);
  for (const { key, effect } of oldestFirst) effect.keys.push(key);
  return {
    letters: oldestFirst.map(({ host, key }) => ({ host, key })),
    effects: [...new Set(oldestFirst.map(({ effect }) => effect))].toSorted(
      (a, b) => Number(b.repeats) - Number(a.repeats) || b.keys.length - a.keys.length,
    ),
  };
}

function findCause(
  place: string,
  { store, letter, message }: Omit<SelectedLetter, 'cause'>,
): Cause {
  const { agent, user, key, name, idempotencyKey } = message;
  // These values differ from message to message. `errorPattern` masks them, so that similar errors
  // fall into one group.
  const variableValues = [user, key, name, idempotencyKey];
  const parts = {
    place,
    agent,
    step: message.step && errorPattern(message.step, variableValues),
    errorClass: message.errorClass ?? letter.reason,
    pattern: errorPattern(message.error ?? '', variableValues),
  };
  return { id: sha256Hex(JSON.stringify(parts)).slice(0, 12), fleet: store.fleet, ...parts };
}
