/**
 * Operations on dead letters (messages that could not be processed): finding one, planning its
 * retry, and retrying or dropping many.
 */
import {
  DEAD_INDEX_STATE,
  DEAD_INDEX_TABLE,
  DEAD_TABLE,
  type DeadLetter,
} from '../core/contracts/host.ts';
import { type Json, errorMessage } from '../core/kernel/index.ts';
import type { LetterPosition, LetterTally, RecordQuery } from '../core/ports/index.ts';
import { recordValue } from '../core/ports/tables.ts';
import type { FleetSource, RetryPlan } from '../features/fleet/index.ts';
import type { DeadLetterDone, DeadLetterOutcome } from '../platform/index.ts';
import { ProblemError } from '../platform/problem.ts';
import { recordPages } from '../runtime/embedded/pages.ts';

const PAGE = 500;

export interface LetterQuery {
  /** The host or run to read. Null means every host and the newest run. */
  readonly host: string | null;
  /**
   * True if `host` is a name that the user typed. It is then resolved, and must match something. If
   * false, `host` is an exact ledger name or run number.
   */
  readonly isWord: boolean;
}

export interface LetterStores {
  /** Names the deployment in errors. */
  readonly place: string;
  /**
   * The store that a typed name selects, or the newest run's if no name was typed. Only a state
   * directory has one.
   */
  readonly main: LetterStore | null;
  readonly hosts: readonly LetterStore[];
  readonly unreadable: readonly string[];
}

/** The dead letters of a run, a host or a partition. */
export interface LetterStore {
  /** A run number, or the name of a ledger. */
  readonly host: string;
  readonly fleet: string | null;
  /**
   * Reads the values of some of the host's own records. A store can have more letters than fit in
   * memory.
   */
  read(query: RecordQuery): Promise<readonly Json[]>;
  /** The oldest letters after this position, from an index. */
  oldest(after: LetterPosition, limit: number): Promise<readonly LetterPosition[]>;
  tally(): Promise<LetterTally>;
  /** Loads the full value of a payload, which may be stored as a blob. */
  load(stored: Json): Promise<Json>;
  /**
   * Opens a reader for the stored state of the fleet or flow that the letters belong to, or returns
   * null if there is none.
   */
  source(): Promise<FleetSource | null>;
  /** Retries or drops up to 1,000 different letters in order, and returns an outcome for each. */
  settle(
    keys: readonly string[],
    action: 'retry' | 'drop',
    how?: SettleOptions,
  ): Promise<readonly DeadLetterOutcome[]>;
}

export interface SettleOptions {
  readonly person?: string;
  /**
   * For a retry, the name of the first handler step to repeat. The empty string repeats all steps.
   * Default: continue at the failed step.
   */
  readonly from?: string | undefined;
}

export interface FoundLetter {
  readonly store: LetterStore;
  readonly letter: DeadLetter;
}

export interface LetterAddress {
  readonly host: string;
  readonly key: string;
}

export interface SettledLetters {
  readonly settled: readonly (LetterAddress & { readonly done: DeadLetterDone })[];
  /**
   * Letters that no longer existed. Either another operator had already retried or dropped them, or
   * they were calls made by another message, and were removed when that message was retried.
   */
  readonly gone: readonly LetterAddress[];
  readonly failed: readonly (LetterAddress & { readonly error: string })[];
}

export function allStores({ main, hosts }: LetterStores): readonly LetterStore[] {
  return main === null ? hosts : [main, ...hosts];
}

/** Yields all letters of a store in pages, in the order of their keys. */
export function letterPages(store: LetterStore): AsyncIterable<readonly DeadLetter[]> {
  return recordPages(
    PAGE,
    async (range) =>
      (await store.read({ table: DEAD_TABLE, prefix: '', ...range })) as unknown as DeadLetter[],
  );
}

/** Returns the letters that exist among up to 1,000 keys. */
export async function getLetters(
  store: LetterStore,
  keys: readonly string[],
): Promise<readonly DeadLetter[]> {
  return (await store.read({ table: DEAD_TABLE, keys })).map((value) =>
    recordValue(DEAD_TABLE, value),
  );
}

/** How many invalid records the store has lost to make space for newer ones. */
export async function countDroppedInvalid(store: LetterStore): Promise<number> {
  const values = await store.read({ table: DEAD_INDEX_TABLE, keys: [DEAD_INDEX_STATE] });
  return (
    values
      .map((value) => recordValue(DEAD_INDEX_TABLE, value))
      .find((one) => 'invalidDropped' in one)?.invalidDropped ?? 0
  );
}

/**
 * Finds the one letter whose key ends with `suffix`. The other stores are searched only if `main`
 * has no match. Throws if none or several match.
 */
export async function findLetter(
  { place, main, hosts }: LetterStores,
  suffix: string,
): Promise<FoundLetter> {
  const matchingIn = async (
    store: LetterStore,
  ): Promise<{ readonly store: LetterStore; readonly key: string }[]> => {
    // A whole key needs no search.
    if (/^(?:own|in|out)\/[0-9a-f]{32}$/.test(suffix)) {
      return (await getLetters(store, [suffix])).map(({ key }) => ({ store, key }));
    }
    const keys: string[] = [];
    for await (const page of letterPages(store)) {
      for (const { key } of page) if (key.endsWith(suffix)) keys.push(key);
    }
    return keys.map((key) => ({ store, key }));
  };
  const inMain = main === null ? [] : await matchingIn(main);
  const found = inMain.length > 0 ? inMain : (await Promise.all(hosts.map(matchingIn))).flat();
  const [letter] = found.length === 1 ? await getLetters(found[0]!.store, [found[0]!.key]) : [];
  if (letter !== undefined) return { store: found[0]!.store, letter };
  const only = hosts.length === 0 ? main?.host : undefined;
  const what =
    found.length <= 1
      ? `${only === undefined ? place : only.replace(/^(?=\d+$)/, 'run ')} has no dead letter "${suffix}"`
      : `"${suffix}" matches ${found.length} dead letters: use a longer suffix`;
  throw new ProblemError({
    kind: 'usage',
    what,
    next: `skein dlq list${only === undefined ? '' : ` --run ${only}`}`,
  });
}

/**
 * Returns which of the handler's steps a retry would keep, and which it would repeat. Returns null
 * for a letter that never reached a handler of a fleet or flow.
 */
export async function planRetry(
  { store, letter }: FoundLetter,
  from?: string,
): Promise<RetryPlan | null> {
  const { planRetry: retryPlanOf } = await import('../features/fleet/inspect/retry-plan.ts');
  const plan = await retryPlanOf(() => store.source(), store.host, letter, from);
  if (typeof plan === 'string') {
    throw new ProblemError({
      kind: 'usage',
      what: plan,
      next: `skein dlq show ${letter.key} --run ${store.host}`,
    });
  }
  return plan;
}

/**
 * Retries or drops exactly these letters, in this order. One that fails does not stop the others.
 */
export async function settleLetters(
  {
    stores,
    unreadable,
  }: { readonly stores: readonly LetterStore[]; readonly unreadable: readonly string[] },
  letters: readonly LetterAddress[],
  action: 'retry' | 'drop',
  how: Pick<SettleOptions, 'person'> = {},
): Promise<SettledLetters> {
  const result: { [List in keyof SettledLetters]: SettledLetters[List][number][] } = {
    settled: [],
    gone: [],
    failed: [],
  };
  // Only neighbours of one host go together, because a caller must be retried before the calls that
  // it has made elsewhere.
  let run = 0;
  for (const own of Map.groupBy(
    letters,
    ({ host }, i) => (run += Number(host !== letters[i - 1]?.host)),
  ).values()) {
    const { host } = own[0]!;
    const store = stores.find((one) => one.host === host);
    const unique = new Set<string>();
    for (const { key } of own) {
      if (unique.has(key)) result.gone.push({ host, key });
      else unique.add(key);
    }
    for (const keys = [...unique]; keys.length > 0;) {
      const some = keys.splice(0, 2 * PAGE);
      try {
        if (store === undefined) {
          throw new Error([`${host} was not found`, ...unreadable].join('; '));
        }
        const outcomes = await store.settle(some, action, how);
        for (const [i, outcome] of outcomes.entries()) {
          const key = some[i]!;
          if (outcome.ok) {
            result.settled.push({ host, key, done: outcome.value });
          } else if (outcome.isGone === true) {
            result.gone.push({ host, key });
          } else {
            result.failed.push({ host, key, error: outcome.problem.what });
          }
        }
      } catch (error) {
        for (const key of some) result.failed.push({ host, key, error: errorMessage(error) });
      }
    }
  }
  return result;
}
