/**
 * `skein dlq list`. It reads the letters in pages, and keeps only the newest and the keys of the
 * others.
 */
import { plural } from '../../../core/kernel/plural.ts';
import {
  agentName,
  contractName,
  failureKind,
  failureName,
  operationName,
} from '../../../core/structures/plain-names.ts';
import type { host } from '../../../core/contracts/index.ts';
import {
  allStores,
  countDroppedInvalid,
  getLetters,
  letterPages,
  type LetterStore,
  type LetterStores,
} from '../../../operations/dead-letters.ts';
import { type LetterFilter, visitLetters } from '../../../operations/letter-groups.ts';
import { iso } from '../../shared/iso-time.ts';
import type { ExitCode, Reply, Terminal } from '../../shared/surface.ts';
import { type Cell, clean, type Style, table, wrap } from '../../shared/terminal.ts';
import { letterOwnerName } from './dlq-groups.ts';

const SHOWN_MAX = 200; // text output only; the JSON document lists all
/** A longer JSON list is read again and written in parts of this size. */
const PART = 500;

/** The matching letters of one owner. `run` is a run's number, or `host/...` for any other host. */
interface Listing {
  readonly run: string;
  readonly store: LetterStore;
  /** The newest ones. */
  letters: host.DeadLetter[];
  readonly keys: string[];
  /** The time of each of `keys`. */
  readonly times: number[];
  readonly droppedInvalid: number;
}

/**
 * `main` is the store that `--run` names, or else the newest run's, and may be null. `hosts` are
 * the other stores. The JSON lists the letters of `main` if there is one, and otherwise those of
 * all `hosts`. `json` is where a JSON document goes, or null for text.
 */
export async function listLetters(
  stores: LetterStores,
  filter: LetterFilter,
  json: Terminal | null,
): Promise<Reply | ExitCode> {
  const { unreadable } = stores;
  const isFiltered = Object.keys(filter).length > 0;
  const all = await readListings(
    stores,
    isFiltered ? filter : null,
    json === null ? SHOWN_MAX : PART,
  );
  const [main, hosts] = stores.main === null ? [null, all] : [all[0]!, all.slice(1)];
  const listed = main === null ? hosts : [main];
  const format = (run: string, letter: host.DeadLetter): object => ({
    ...(main === null && { run }),
    ...withTimes(letter),
  });
  const letters = listed.flatMap(({ run, letters: own }) => own.map((one) => format(run, one)));
  const counts = hosts.map(({ run, keys }) => ({ run, count: keys.length }));
  const more = hosts.length + unreadable.length === 0 ? {} : { hosts: counts, unreadable };
  const shown = all.filter((one) => one.keys.length > 0 || (one === main && !isFiltered));
  const dropped = all.flatMap(({ run, droppedInvalid: count }) =>
    count === 0 ? [] : [{ run, count }],
  );
  const reply: Reply = {
    document: {
      schema: 'skein.dead-letters.v1',
      run: main?.run ?? null,
      letters,
      ...more,
      ...(dropped.length > 0 && { dropped_invalid: dropped }),
    },
    text: (style) => [
      ...(shown.length === 0
        ? [isFiltered ? 'no dead letter matches' : 'there are no dead letters']
        : []),
      ...shown.flatMap((one) => listText(one, style)),
      ...dropped.map(
        ({ run, count }) =>
          `${letterOwnerName(run)} has dropped ${plural(count, 'invalid record')} to make space for newer ones`,
      ),
      ...unreadable.map((line) => style.paint('alarm', clean(line))),
    ],
  };
  if (json === null || listed.every(({ keys }) => keys.length <= PART)) return reply;
  await writeInParts(json, reply.document, listed, format);
  return 0;
}

/** Writes `document` with all letters of `listings`, which may be more than fit in one string. */
async function writeInParts(
  out: Terminal,
  document: object,
  listings: readonly Listing[],
  format: (run: string, letter: host.DeadLetter) => object,
): Promise<void> {
  const [head, tail] = JSON.stringify({ ...document, letters: [] }, null, 2).split(
    '\n  "letters": []',
  );
  out.write(`${head}\n  "letters": [`);
  let written = 0;
  for (const { run, store, keys, times } of listings) {
    const order = [...keys.keys()].toSorted((a, b) => times[a]! - times[b]!);
    for (let start = 0; start < order.length; start += PART) {
      const some = order.slice(start, start + PART).map((i) => keys[i]!);
      const letters = await getLetters(store, some);
      out.write(
        letters
          .map((one) => `${written++ === 0 ? '' : ','}\n    ${JSON.stringify(format(run, one))}`)
          .join(''),
      );
    }
  }
  out.write(`\n  ]${tail}\n`);
}

/**
 * A letter as JSON. `failure` tells a thrown error from an invalid result, which have the same
 * `reason`.
 */
export function withTimes(letter: host.DeadLetter): object {
  const history = letter.history.map((one) => ({ ...one, at: iso(one.at) }));
  return { ...letter, at: iso(letter.at), history, failure: failureKind(letter) };
}

/** The message's contract and the agent that it is for, or else the kind of letter. */
export function letterSubject({ type, kind, audience }: host.DeadLetter): string {
  const agent = /^host:flow\/[^/]+\/flow\/(.+)$/.exec(audience)?.[1];
  return type === ''
    ? kind
    : `${contractName(type)}${agent === undefined ? '' : ` for ${agentName(agent)}`}`;
}

/** One listing for each store, with its newest `keep` letters, oldest first. */
async function readListings(
  stores: LetterStores,
  filter: LetterFilter | null,
  keep: number,
): Promise<Listing[]> {
  const all = allStores(stores);
  const dropped = await Promise.all(all.map(countDroppedInvalid));
  const listings = all.map((store, i): Listing => ({
    run: store.host,
    store,
    letters: [],
    keys: [],
    times: [],
    droppedInvalid: dropped[i]!,
  }));
  const trim = (listing: Listing): void => {
    listing.letters = listing.letters.toSorted((a, b) => a.at - b.at).slice(-keep);
  };
  const add = (run: string, letter: host.DeadLetter): void => {
    const listing = listings.find((one) => one.run === run)!;
    listing.keys.push(letter.key);
    listing.times.push(letter.at);
    if (listing.letters.push(letter) > 2 * keep) trim(listing);
  };
  if (filter !== null) {
    await visitLetters(all, filter, ({ store, letter }) => add(store.host, letter));
  } else {
    for (const store of all) {
      for await (const page of letterPages(store)) {
        for (const letter of page) add(store.host, letter);
      }
    }
  }
  for (const listing of listings) trim(listing);
  return listings;
}

function listText({ run, letters, keys }: Listing, style: Style): string[] {
  if (keys.length === 0) return [`${letterOwnerName(run)} has no dead letters`];
  const rows = letters.map((letter): Cell[] => [
    { text: clean(shortKey(letter, keys)) },
    { text: clean(letterSubject(letter)) },
    { text: plural(letter.triesTotal, 'attempt'), tone: 'dim' },
    { text: iso(letter.at).slice(0, 16).replace('T', ' '), tone: 'dim' },
  ]);
  const more =
    keys.length > letters.length
      ? [`and ${keys.length - letters.length} older; --json lists all`]
      : [];
  // The error has lines of its own, because a column would cut it.
  const lines = table(style, rows, [1]).flatMap((line, i) => [
    line,
    ...wrap(style, clean(failureText(letters[i]!)), 4).map((part) => style.paint('alarm', part)),
  ]);
  return [`${letterOwnerName(run)}  ${plural(keys.length, 'dead letter')}`, ...lines, ...more];
}

function failureText(letter: host.DeadLetter): string {
  const step = letter.resume?.step;
  const isThrown = failureKind(letter) === 'thrown';
  // A long `detail` was shortened when it was stored.
  const message =
    isThrown && letter.error!.message.length > letter.detail.length
      ? letter.error!.message
      : letter.detail;
  return `${failureName(letter)}${step === undefined || !isThrown ? '' : ` in "${operationName(step)}"`}: ${message}`;
}

/**
 * Shortens a key to a unique suffix of at least 12 characters, which the other subcommands accept.
 * A fixed length would be ambiguous: ids end in a counter of their host and incarnation, so several
 * can have the same ending.
 */
function shortKey({ key, kind }: host.DeadLetter, all: readonly string[]): string {
  let suffix = key.slice(-12);
  for (const other of all) {
    if (other !== key) {
      while (other.endsWith(suffix) && suffix.length < key.length) {
        suffix = key.slice(-suffix.length - 1);
      }
    }
  }
  return kind === 'timer' || suffix.length > key.length - `${kind}/`.length
    ? key
    : `${kind}/...${suffix}`;
}
