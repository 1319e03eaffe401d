/** Selects dead letters by a filter, groups them by cause, and describes what retrying them would run. */
import { resumes } from '../core/contracts/host.ts';
import { sha256Hex } from '../core/kernel/index.ts';
import type { FoundMessage, MessageFilter } from '../features/fleet/index.ts';
import { type FoundLetter, type LetterAddress, type LetterStore, planRetry } from './dead-letters.ts';
import { errorPattern } from './error-pattern.ts';

export interface LetterFilter extends MessageFilter {
  readonly fleet?: string;
  /** Selects only the letters whose `Cause` has this id. */
  readonly cause?: string;
}

/** What a group of dead letters has in common. `id` is a hash of the place, agent, step, error class and pattern. */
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
  /** The number of letters whose retry was requested while their host was stopped. They are retried when it opens. */
  readonly retryPending: number;
  readonly firstAt: number;
  readonly lastAt: number;
  /** The error of the newest letter. */
  readonly example: string;
}

export interface LetterPlan {
  readonly letters: readonly LetterAddress[];
  /**
   * The letters, grouped by what their retry does (`summary`). `repeats` is true if the retry may run finished steps again, and
   * those groups come first.
   */
  readonly effects: readonly {
    readonly place: string;
    readonly agent: string;
    readonly summary: string;
    readonly repeats: boolean;
    readonly keys: readonly string[];
  }[];
}

/** Returns the letters that match the filter, oldest first. */
export async function selectLetters(stores: readonly LetterStore[], filter: LetterFilter): Promise<SelectedLetter[]> {
  const { matchLetters } = await import('../features/fleet/search/messages.ts');
  const wanted = stores.filter(({ fleet, letters }) => letters.length > 0 && (filter.fleet ?? fleet) === fleet);
  const select = async ([place, partitions]: readonly [string, LetterStore[]]): Promise<SelectedLetter[]> => {
    const source = await partitions[0]!.source();
    const letters = partitions.flatMap((one) => {
      const store: LetterStore = { ...one, source: async () => source };
      return store.letters.map((letter) => ({ host: store.host, store, letter }));
    });
    return (await matchLetters(source, letters, filter)).map((one) => Object.assign(one, { cause: findCause(place, one) }));
  };
  const all = await Promise.all(
    Array.from(
      Map.groupBy(wanted, ({ fleet, host }) => fleet ?? host),
      select,
    ),
  );
  return all
    .flat()
    .filter(({ cause }) => (filter.cause ?? cause.id) === cause.id)
    .toSorted((a, b) => a.letter.at - b.letter.at);
}

/** Groups letters by cause, largest group first. */
export function groupLetters(letters: readonly SelectedLetter[]): LetterGroup[] {
  const groups = Array.from(Map.groupBy(letters, ({ cause }) => cause.id).values(), (all) => ({
    ...all[0]!.cause,
    count: all.length,
    users: new Set(all.flatMap(({ message }) => message.user ?? [])).size,
    retryPending: all.filter(({ letter }) => letter.retry === true).length,
    firstAt: all[0]!.letter.at,
    lastAt: all.at(-1)!.letter.at,
    example: all.at(-1)!.message.error ?? '',
  }));
  return groups.toSorted((a, b) => b.count - a.count);
}

/**
 * Plans a bulk retry, and changes nothing. Pass the plan's `letters` to `settleLetters` (in `dead-letters.ts`), so that only the
 * letters that the user has reviewed are retried, and none that arrived since.
 */
export async function planLetters(letters: readonly SelectedLetter[]): Promise<LetterPlan> {
  const effects = new Map<string, LetterPlan['effects'][number] & { readonly keys: string[] }>();
  for (const found of letters) {
    const plan = await planRetry(found); // oxlint-disable-line no-await-in-loop -- one read at a time
    const { step, from } = found.letter.resume ?? {};
    // The plan's own refusal names the letter, so no two letters would share an effect.
    const refusal = `It is refused: the handler threw the failure of ${JSON.stringify(step)} after further steps. Retry each letter with --from.`;
    const [{ place, agent }, summary] = [found.cause, from === undefined ? (plan?.summary ?? 'It is delivered again.') : refusal];
    const repeats = plan !== null && from === undefined && !resumes(found.letter);
    const name = JSON.stringify([place, agent, summary]);
    if (!effects.has(name)) effects.set(name, { place, agent, summary, repeats, keys: [] });
    effects.get(name)!.keys.push(found.letter.key);
  }
  return {
    letters: letters.map(({ store, letter }) => ({ host: store.host, key: letter.key })),
    effects: [...effects.values()].toSorted((a, b) => Number(b.repeats) - Number(a.repeats) || b.keys.length - a.keys.length),
  };
}

function findCause(place: string, { store, letter, message }: Omit<SelectedLetter, 'cause'>): Cause {
  const { agent, user, key, name, idempotencyKey } = message;
  // These values differ from message to message. `errorPattern` masks them, so that similar errors fall into one group.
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
