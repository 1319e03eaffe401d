/**
 * Operations on dead letters (messages that could not be processed): finding one, planning its retry, and retrying or dropping
 * many.
 */
import type { DeadLetter } from '../core/contracts/host.ts';
import { type Json, errorMessage } from '../core/kernel/index.ts';
import type { FleetSource, RetryPlan } from '../features/fleet/index.ts';
import type { DeadLetterDone, Outcome } from '../platform/index.ts';
import { failure } from '../platform/problem.ts';

export interface LetterQuery {
  /** The host or run to read. Null means every host and the newest run. */
  readonly host: string | null;
  /**
   * True if `host` is a name that the user typed. It is then resolved, and must match something. If false, `host` is an exact
   * ledger name or run number.
   */
  readonly isWord: boolean;
}

export interface LetterStores {
  /** Names the deployment in errors. */
  readonly place: string;
  /** The store that a typed name selects, or the newest run's if no name was typed. Only a state directory has one. */
  readonly main: LetterStore | null;
  readonly hosts: readonly LetterStore[];
  readonly unreadable: readonly string[];
}

/** The dead letters of a run, a host or a partition. */
export interface LetterStore {
  /** A run number, or the name of a ledger. */
  readonly host: string;
  readonly fleet: string | null;
  /** Oldest first. */
  readonly letters: readonly DeadLetter[];
  /** Loads the full value of a payload, which may be stored as a blob. */
  load(stored: Json): Promise<Json>;
  /** Opens a reader for the stored state of the fleet or flow that the letters belong to, or returns null if there is none. */
  source(): Promise<FleetSource | null>;
  /** Retries or drops one letter. */
  settle(key: string, action: 'retry' | 'drop', how?: SettleOptions): Promise<Outcome<DeadLetterDone>>;
}

export interface SettleOptions {
  readonly person?: string;
  /**
   * For a retry, the name of the first handler step to repeat. The empty string repeats all steps. Default: continue at the
   * failed step.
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
   * Letters that no longer existed. Either another operator had already retried or dropped them, or they were calls made by
   * another message, and were removed when that message was retried.
   */
  readonly gone: readonly LetterAddress[];
  readonly failed: readonly (LetterAddress & { readonly error: string })[];
}

export function allStores({ main, hosts }: LetterStores): readonly LetterStore[] {
  return main === null ? hosts : [main, ...hosts];
}

/**
 * Finds the one letter whose key ends with `suffix`. The other stores are searched only if `main` has no match. Throws if none or
 * several match.
 */
export function findLetter({ place, main, hosts }: LetterStores, suffix: string): FoundLetter {
  const matching = (stores: readonly LetterStore[]): FoundLetter[] =>
    stores.flatMap((store) => store.letters.filter(({ key }) => key.endsWith(suffix)).map((letter) => ({ store, letter })));
  const inMain = matching(main === null ? [] : [main]);
  const found = inMain.length > 0 ? inMain : matching(hosts);
  if (found.length === 1) return found[0]!;
  const only = hosts.length === 0 ? main?.host : undefined;
  const what =
    found.length === 0
      ? `${only === undefined ? place : only.replace(/^(?=\d+$)/, 'run ')} has no dead letter "${suffix}"`
      : `"${suffix}" matches ${found.length} dead letters: use a longer suffix`;
  throw failure('usage', what, `skein dlq list${only === undefined ? '' : ` --run ${only}`}`);
}

/**
 * Returns which of the handler's steps a retry would keep, and which it would repeat. Returns null for a letter that never
 * reached a handler of a fleet or flow.
 */
export async function planRetry({ store, letter }: FoundLetter, from?: string): Promise<RetryPlan | null> {
  const { planRetry: retryPlanOf } = await import('../features/fleet/inspect/retry-plan.ts');
  const plan = await retryPlanOf(() => store.source(), store.host, letter, from);
  if (typeof plan === 'string') throw failure('usage', plan, `skein dlq show ${letter.key} --run ${store.host}`);
  return plan;
}

/** Retries or drops exactly these letters, in this order. One that fails does not stop the others. */
export async function settleLetters(
  { stores, unreadable }: { readonly stores: readonly LetterStore[]; readonly unreadable: readonly string[] },
  letters: readonly LetterAddress[],
  action: 'retry' | 'drop',
  how: Pick<SettleOptions, 'person'> = {},
): Promise<SettledLetters> {
  const result: { [List in keyof SettledLetters]: SettledLetters[List][number][] } = { settled: [], gone: [], failed: [] };
  const byHost = new Map(stores.map((store) => [store.host, { store, keys: new Set(store.letters.map(({ key }) => key)) }]));
  for (const { host, key } of letters)
    try {
      const { store, keys } = byHost.get(host) ?? {};
      if (store === undefined) throw new Error([`${host} was not found`, ...unreadable].join('; '));
      const outcome = keys!.delete(key) ? await store.settle(key, action, how) : null; // oxlint-disable-line no-await-in-loop -- in order
      if (outcome?.ok === true) result.settled.push({ host, key, done: outcome.value });
      else if (outcome === null || outcome.problem.what.includes(`${key} does not exist`)) result.gone.push({ host, key });
      else result.failed.push({ host, key, error: outcome.problem.what });
    } catch (error) {
      result.failed.push({ host, key, error: errorMessage(error) });
    }
  return result;
}
