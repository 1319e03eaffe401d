/** Dead letters: finding one, planning its retry, and retrying all. */
import type { DeadLetter } from '../core/contracts/host.ts';
import type { Json } from '../core/kernel/index.ts';
import type { FleetSource, RetryPlan } from '../features/fleet/index.ts';
import type { DeadLetterDone, Outcome } from '../platform/index.ts';
import { failure } from '../platform/problem.ts';

export interface LetterQuery {
  /** Null: every host, and the newest run. */
  readonly host: string | null;
  /** `host` is a word of the user, which must name something. Otherwise it is the exact name of a ledger, or a run number. */
  readonly isWord: boolean;
}

export interface LetterStores {
  /** Names the deployment in errors. */
  readonly place: string;
  /** In a state directory, what the query names, or else the newest run. */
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
  /** The whole value of a stored payload. */
  load(stored: Json): Promise<Json>;
  source(): Promise<FleetSource | null>;
  settle(key: string, action: 'retry' | 'drop', how?: SettleOptions): Promise<Outcome<DeadLetterDone>>;
}

export interface SettleOptions {
  readonly person?: string;
  /** The first step to repeat; empty for all. Default: continue at the failed step. */
  readonly from?: string | undefined;
}

export interface FoundLetter {
  readonly store: LetterStore;
  readonly letter: DeadLetter;
}

export interface RetriedLetters {
  readonly retried: readonly { readonly run: string; readonly key: string; readonly done: DeadLetterDone }[];
  readonly failed: readonly { readonly run: string; readonly key: string; readonly error: string }[];
  /** One sentence for each letter that repeats finished steps. */
  readonly repeating: readonly string[];
}

export function allStores({ main, hosts }: LetterStores): readonly LetterStore[] {
  return main === null ? hosts : [main, ...hosts];
}

/** The one letter whose key ends with `suffix`. Those of `main` come first. */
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

/** What a retry would keep and repeat. Null for a letter that no handler of a fleet or flow has had. */
export async function planRetry({ store, letter }: FoundLetter, from?: string): Promise<RetryPlan | null> {
  const { retryPlanOf } = await import('../features/fleet/inspect/retry-plan.ts');
  const plan = await retryPlanOf(() => store.source(), store.host, letter, from);
  if (typeof plan === 'string') throw failure('usage', plan, `skein dlq show ${letter.key} --run ${store.host}`);
  return plan;
}

/** Oldest first in each host. A letter that cannot be retried does not stop the others. */
export async function retryLetters(stores: LetterStores): Promise<RetriedLetters> {
  const retried: RetriedLetters['retried'][number][] = [];
  const failed: RetriedLetters['failed'][number][] = [];
  const repeating: string[] = [];
  for (const store of allStores(stores))
    for (const letter of store.letters) {
      const [{ key, resume }, run] = [letter, store.host];
      // oxlint-disable-next-line no-await-in-loop -- in order
      const plan = resume === undefined || resume.isMismatch === true ? await planRetry({ store, letter }) : null;
      // oxlint-disable-next-line no-await-in-loop -- in order
      const settled = await store.settle(key, 'retry');
      if (settled.ok && plan !== null) repeating.push(`${key}: ${plan.summary}`);
      if (settled.ok) retried.push({ run, key, done: settled.value });
      // A caller that was retried before it has taken it up.
      else if (resume !== undefined && settled.problem.what.includes('does not exist'))
        retried.push({ run, key, done: 'handed-in' });
      else failed.push({ run, key, error: settled.problem.what });
    }
  return { retried, failed, repeating };
}
