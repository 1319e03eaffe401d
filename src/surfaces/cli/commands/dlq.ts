/**
 * `skein dlq`: lists, shows, retries and drops dead letters, the messages that a run or another host could not process. A retry
 * passes the same policy checks as the first delivery.
 *
 * A `LetterStore` has the dead letters of one owner, and its `settle` retries or drops one. In this file, `run` names the owner:
 * a run's number, or `host/...` for any other host.
 */
import { findLetter, type LetterStores, planRetry } from '../../../operations/dead-letters.ts';
import type { host } from '../../../core/contracts/index.ts';
import { hostTarget } from '../../../operations/targets.ts';
import type { RetryPlan } from '../../../features/fleet/index.ts';
import { displayName } from '../../../platform/host-address.ts';
import { failure, unwrap } from '../../../platform/problem.ts';
import { errorLines } from '../../shared/error-text.ts';
import { operate } from '../deployment.ts';
import { readMessageFilter } from '../fleet/filter-flags.ts';
import { listGroups, letterOwnerName, filterLetterStores, describeNextStart, settleAll } from './dlq-groups.ts';
import type { Parsed } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/summary.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { type Cell, clean, plural, type Style, table } from '../../shared/terminal.ts';

const ACTIONS = ['list', 'groups', 'show', 'retry', 'drop'];
const SHOWN_MAX = 200; // text output only; the JSON document lists all
const BYTES_SHOWN_MAX = 4000;

export async function dlqCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [action = 'list', keySuffix] = flags.words;
  const [isAll, isDryRun] = [flags.on('all'), flags.on('dry-run')];
  // Where a retry starts in the handler. `--from` names a step, and `--restart` gives an empty string, which repeats all steps.
  // Undefined continues at the step that failed.
  const from = flags.on('restart') ? '' : (flags.text('from') ?? undefined);
  if (!ACTIONS.includes(action))
    throw failure('usage', `unknown dlq action "${action}"${hint(action, ACTIONS)}`, `skein dlq [${ACTIONS.join('|')}] [letter]`);
  const isListing = action === 'list' || action === 'groups';
  const filter = readMessageFilter(flags);
  const isFiltered = Object.keys(filter).length > 0;
  if (isAll && (!['retry', 'drop'].includes(action) || keySuffix !== undefined))
    throw failure('usage', '--all is for retry and drop, in place of a key', 'skein dlq retry --all');
  if (isFiltered && !isListing && !isAll) throw failure('usage', 'filters are for list, groups and --all', 'skein help dlq');
  if (!isListing && keySuffix === undefined && !isAll)
    throw failure('usage', `skein dlq ${action} requires the key of a dead letter, or a unique suffix of it`, 'skein dlq list');
  if (from !== undefined && (action !== 'retry' || isAll))
    throw failure('usage', '--restart and --from are for the retry of one dead letter', 'skein help dlq');
  if (isDryRun && action !== 'retry' && !isAll) throw failure('usage', '--dry-run is for retry and --all', 'skein help dlq');
  return operate(flags, surface, hostTarget(flags.text('run')), async (deployment) => {
    // `isWord` marks `host` as a name that the user typed, which has to be resolved, instead of an exact name.
    const stores = await deployment.deadLetters({ host: flags.text('run'), isWord: true });
    if (isAll) return settleAll(stores, filter, action === 'retry' ? 'retry' : 'drop', flags, surface);
    if (action === 'groups') return listGroups(stores, filter);
    if (action === 'list') return list(isFiltered ? await filterLetterStores(stores, filter) : stores, isFiltered);
    const found = findLetter(stores, keySuffix!);
    const plan = action === 'drop' ? null : await planRetry(found, from);
    const [{ store, letter }, run, retry] = [found, found.store.host, plan && { retry: plan }];
    if (action === 'show' || isDryRun)
      return {
        document: { schema: 'skein.dead-letter.v1', run, letter: withTimes(letter), ...retry },
        text: (style) => (isDryRun ? [clean(plan?.summary ?? 'It is delivered again.')] : letterText(run, letter, plan, style)),
      };
    const { key } = letter;
    const done = unwrap(await store.settle(key, action === 'retry' ? 'retry' : 'drop', { from }));
    const outcomeTexts = {
      dropped: `${key} dropped and recorded in the ledger`,
      'handed-in': `${key} resubmitted; skein dlq list --run ${displayName(run)} shows it if it fails again`,
      noted: `${key} will be retried when ${describeNextStart(run)}`,
    } as const;
    return {
      document: { schema: 'skein.dead-letter-done.v1', run, key, done, ...retry },
      text: () => [clean(outcomeTexts[done]), ...(plan === null ? [] : [clean(plan.summary)])],
    };
  });
}

/**
 * `main` is the store that `--run` names, or else the newest run's, and may be null. `hosts` are the other stores. The JSON lists
 * the letters of `main` if there is one, and otherwise those of all `hosts`.
 */
function list({ main, hosts, unreadable }: LetterStores, isFiltered: boolean): Reply {
  const letters =
    main === null
      ? hosts.flatMap(({ host: run, letters: own }) => own.map((one) => ({ run, ...withTimes(one) })))
      : main.letters.map(withTimes);
  const counts = hosts.map(({ host: run, letters: own }) => ({ run, count: own.length }));
  const more = hosts.length + unreadable.length === 0 ? {} : { hosts: counts, unreadable };
  const shown = [
    ...(main === null || (isFiltered && main.letters.length === 0) ? [] : [main]),
    ...hosts.filter((one) => one.letters.length > 0),
  ];
  return {
    document: { schema: 'skein.dead-letters.v1', run: main?.host ?? null, letters, ...more },
    text: (style) => [
      ...(shown.length === 0 ? [isFiltered ? 'no dead letter matches' : 'there are no dead letters'] : []),
      ...shown.flatMap((one) => listText(one.host, one.letters, style)),
      ...unreadable.map((line) => style.paint('alarm', clean(line))),
    ],
  };
}

function withTimes(letter: host.DeadLetter): object {
  const history = letter.history.map((one) => ({ ...one, at: iso(one.at) }));
  return { ...letter, at: iso(letter.at), history };
}

function listText(run: string, letters: readonly host.DeadLetter[], style: Style): string[] {
  if (letters.length === 0) return [`${letterOwnerName(run)} has no dead letters`];
  const rows = letters
    .slice(-SHOWN_MAX)
    .map((letter): Cell[] => [
      { text: clean(shortKey(letter, letters)) },
      { text: letter.type === '' ? letter.kind : clean(letter.type), tone: 'dim' },
      { text: letter.reason, tone: 'alarm' },
      { text: plural(letter.triesTotal, 'attempt'), tone: 'dim' },
      { text: iso(letter.at).slice(0, 16).replace('T', ' '), tone: 'dim' },
      { text: clean(letter.detail), tone: 'dim' },
    ]);
  const more = letters.length > SHOWN_MAX ? [`and ${letters.length - SHOWN_MAX} older; --json lists all`] : [];
  // `[5, 1]` are the columns to narrow, in that order, if the table is too wide.
  return [`${letterOwnerName(run)}  ${plural(letters.length, 'dead letter')}`, ...table(style, rows, [5, 1]), ...more];
}

/**
 * Shortens a key to a unique suffix of at least 12 characters, which the other subcommands accept. A fixed length would be
 * ambiguous: ids end in a counter that starts at 1 in every incarnation of every host, so many have the same ending.
 */
function shortKey({ key, kind }: host.DeadLetter, all: readonly host.DeadLetter[]): string {
  let length = 12;
  for (const other of all) while (other.key !== key && length < key.length && other.key.endsWith(key.slice(-length))) length += 1;
  return kind === 'timer' || length > key.length - `${kind}/`.length ? key : `${kind}/...${key.slice(-length)}`;
}

function letterText(run: string, letter: host.DeadLetter, plan: RetryPlan | null, style: Style): string[] {
  const { key, type, room, source, audience, history, triesTotal, bytes } = letter;
  const routeLines = type === '' ? [] : [`${type} from ${source} to ${audience}`];
  const shown =
    bytes === null
      ? []
      : [
          '',
          bytes.length > BYTES_SHOWN_MAX
            ? `${bytes.slice(0, BYTES_SHOWN_MAX)} ... (truncated; --json has the full message)`
            : bytes,
        ];
  return [
    `${style.paint('strong', clean(key))}  ${run.startsWith('host/flow/') ? '' : `actor ${clean(room)}, `}${plural(triesTotal, 'attempt')}`,
    ...routeLines.map((line) => clean(line)),
    ...history.map(({ at, reason, detail }) => `  ${iso(at)}  ${style.paint('alarm', reason)}  ${clean(detail)}`),
    ...(letter.error === undefined ? [] : ['', ...errorLines(letter.error).map(clean)]),
    ...shown.map((line) => clean(line)),
    '',
    ...(plan === null ? [] : [`On a retry: ${clean(plan.summary)}`]),
    `skein dlq retry ${clean(key)} --run ${displayName(run)}`,
  ];
}
