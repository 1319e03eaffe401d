/**
 * `skein dlq`: lists, shows, retries and drops dead letters, the messages that a run or another
 * host could not process. A retry passes the same policy checks as the first delivery.
 *
 * A `LetterStore` has the dead letters of one owner, and its `settle` retries or drops them. In
 * this file, `run` names the owner: a run's number, or `host/...` for any other host.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { parseJsonObject } from '../../../core/kernel/parse-json.ts';
import { failureName } from '../../../core/structures/plain-names.ts';
import { findLetter, planRetry } from '../../../operations/dead-letters.ts';
import type { host } from '../../../core/contracts/index.ts';
import { hostTarget } from '../../../operations/targets.ts';
import type { RetryPlan } from '../../../features/fleet/index.ts';
import { displayName } from '../../../platform/host-address.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { errorLines } from '../../shared/error-text.ts';
import { operate } from '../deployment.ts';
import { readMessageFilter } from '../fleet/filter-flags.ts';
import { listGroups, describeNextStart, settleAll } from './dlq-groups.ts';
import { letterSubject, listLetters, withTimes } from './dlq-list.ts';
import { loginName } from '../../../features/fleet/engine/approvals/approval-signature.ts';
import type { Parsed } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/iso-time.ts';
import { type ExitCode, type Reply, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';

const ACTIONS = ['list', 'groups', 'show', 'retry', 'drop'];
const BYTES_SHOWN_MAX = 4000;

export async function dlqCommand(flags: Parsed, surface: Surface): Promise<Reply | ExitCode> {
  const [action = 'list', keySuffix] = flags.words;
  const isAll = flags.on('all');
  const isDryRun = flags.on('dry-run');
  // Where a retry starts in the handler. `--from` names a step, and `--restart` gives an empty
  // string, which repeats all steps. Undefined continues at the step that failed.
  const from = flags.on('restart') ? '' : (flags.text('from') ?? undefined);
  if (!ACTIONS.includes(action)) {
    throw new ProblemError({
      kind: 'usage',
      what: `unknown dlq action "${action}"${hint(action, ACTIONS)}`,
      next: `skein dlq [${ACTIONS.join('|')}] [letter]`,
    });
  }
  const isListing = action === 'list' || action === 'groups';
  const filter = readMessageFilter(flags);
  const isFiltered = Object.keys(filter).length > 0;
  if (isAll && (!['retry', 'drop'].includes(action) || keySuffix !== undefined)) {
    throw new ProblemError({
      kind: 'usage',
      what: '--all is for retry and drop, in place of a key',
      next: 'skein dlq retry --all',
    });
  }
  if (isFiltered && !isListing && !isAll) {
    throw new ProblemError({
      kind: 'usage',
      what: 'filters are for list, groups and --all',
      next: 'skein help dlq',
    });
  }
  if (!isListing && keySuffix === undefined && !isAll) {
    throw new ProblemError({
      kind: 'usage',
      what: `skein dlq ${action} requires the key of a dead letter, or a unique suffix of it`,
      next: 'skein dlq list',
    });
  }
  if (from !== undefined && (action !== 'retry' || isAll)) {
    throw new ProblemError({
      kind: 'usage',
      what: '--restart and --from are for the retry of one dead letter',
      next: 'skein help dlq',
    });
  }
  if (isDryRun && action !== 'retry' && !isAll) {
    throw new ProblemError({
      kind: 'usage',
      what: '--dry-run is for retry and --all',
      next: 'skein help dlq',
    });
  }
  return operate(
    flags,
    surface,
    hostTarget(flags.text('run')),
    async (deployment): Promise<Reply | ExitCode> => {
      // `isWord` marks `host` as a name that the user typed, which has to be resolved, instead of
      // an exact name.
      const stores = await deployment.deadLetters({ host: flags.text('run'), isWord: true });
      if (isAll) {
        return settleAll(stores, filter, action === 'retry' ? 'retry' : 'drop', flags, surface);
      }
      if (action === 'groups') return listGroups(stores, filter);
      if (action === 'list') {
        return listLetters(
          stores,
          filter,
          wantsJson(surface, flags.on('json')) ? surface.stdout : null,
        );
      }
      const found = await findLetter(stores, keySuffix!);
      const plan = action === 'drop' ? null : await planRetry(found, from);
      const { store, letter } = found;
      const run = found.store.host;
      const retry = plan && { retry: plan };
      if (action === 'show' || isDryRun) {
        return {
          document: { schema: 'skein.dead-letter.v1', run, letter: withTimes(letter), ...retry },
          text: (style) =>
            isDryRun
              ? [clean(plan?.summary ?? 'It is delivered again.')]
              : letterText(run, letter, plan, style),
        };
      }
      const { key } = letter;
      const done = unwrap(
        (
          await store.settle([key], action === 'retry' ? 'retry' : 'drop', {
            from,
            person: loginName(),
          })
        )[0]!,
      );
      const outcomeTexts = {
        dropped: `${key} dropped and recorded in the ledger`,
        'handed-in': `${key} resubmitted; skein dlq list --run ${displayName(run)} shows it if it fails again`,
        noted: `${key} will be retried when ${describeNextStart(run)}`,
      } as const;
      return {
        document: { schema: 'skein.dead-letter-done.v1', run, key, done, ...retry },
        text: () => [clean(outcomeTexts[done]), ...(plan === null ? [] : [clean(plan.summary)])],
      };
    },
  );
}

function letterText(
  run: string,
  letter: host.DeadLetter,
  plan: RetryPlan | null,
  style: Style,
): string[] {
  const { key, type, room: actor, source, audience, history, triesTotal, bytes } = letter;
  const isOfFleet = run.startsWith('host/flow/') && letter.kind === 'own';
  const route = isOfFleet
    ? `${letterSubject(letter)} in ${displayName(run)}`
    : `${type} from ${source} to ${audience}`;
  const routeLines = type === '' ? [] : [route];
  const data = bytes === null ? null : messageData(bytes);
  const shown =
    data === null
      ? []
      : [
          '',
          data.length > BYTES_SHOWN_MAX
            ? `${data.slice(0, BYTES_SHOWN_MAX)} ... (truncated; --json has the full message)`
            : data,
        ];
  return [
    `${style.paint('strong', clean(key))}  ${run.startsWith('host/flow/') ? '' : `actor ${clean(actor)}, `}${plural(triesTotal, 'attempt')}`,
    ...routeLines.map((line) => clean(line)),
    ...history.map(
      ({ at, reason, detail }) =>
        `  ${iso(at)}  ${style.paint('alarm', clean(failureName({ reason, detail, type, error: letter.error })))}  ${clean(detail)}`,
    ),
    ...(letter.error === undefined ? [] : ['', ...errorLines(letter.error).map(clean)]),
    ...shown.map((line) => clean(line)),
    '',
    ...(letter.resume === undefined
      ? []
      : [`Its history: skein explain ${clean(letter.resume.message)}`]),
    ...(plan === null ? [] : [`On a retry: ${clean(plan.summary)}`]),
    `skein dlq retry ${clean(key)} --run ${displayName(run)}`,
  ];
}

/**
 * The data of a stored envelope, without its routing fields and signature. An unreadable envelope
 * is returned whole.
 */
function messageData(envelope: string): string {
  const data = parseJsonObject(envelope)?.data;
  return data === undefined ? envelope : `data: ${JSON.stringify(data)}`;
}
