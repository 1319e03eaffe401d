/**
 * The parts of `skein dlq` that cover many dead letters: filters, groups of letters with the same
 * cause, and `--all`. To *settle* a dead letter is to retry or drop it.
 *
 * A `LetterStore` has the dead letters of one owner: a run or another host. In `LetterStores`,
 * `main` is the store that the user named or else the newest run's, `hosts` are the others, and
 * `unreadable` describes those that could not be read.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { agentName, failureName, operationName } from '../../../core/structures/plain-names.ts';
import {
  allStores,
  type LetterStores,
  type SettledLetters,
  settleLetters,
} from '../../../operations/dead-letters.ts';
import {
  groupLetters,
  type LetterFilter,
  type LetterPlan,
  planLetters,
} from '../../../operations/letter-groups.ts';
import { displayName } from '../../../platform/host-address.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { loginName } from '../../../features/fleet/engine/approvals/approval-signature.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { confirmPlan } from '../confirmation.ts';

type Action = 'retry' | 'drop';

const PAST_TENSE = { retry: 'retried', drop: 'dropped' } as const;

export async function listGroups(stores: LetterStores, filter: LetterFilter): Promise<Reply> {
  const found = await groupLetters(allStores(stores), filter);
  const groups = Array.from(found, (one) => ({
    ...one,
    firstAt: iso(one.firstAt),
    lastAt: iso(one.lastAt),
  }));
  return {
    document: { schema: 'skein.dead-letter-groups.v1', groups, unreadable: stores.unreadable },
    text: (style) => [
      ...groups.flatMap(({ id, count, place, agent, step, errorClass, pattern }) => [
        `${id}  ${style.paint('strong', plural(count, 'dead letter'))}  ${clean(`${place}/${agentName(agent)}${step === null ? '' : `, step "${operationName(step)}"`}`)}`,
        `  ${style.paint('alarm', clean(failureName({ reason: errorClass, detail: '', type: '' })))}  ${clean(pattern)}`,
      ]),
      groups.length === 0
        ? 'no dead letter matches'
        : `skein dlq retry --all --cause ${groups[0]!.id}`,
      ...stores.unreadable.map((line) => style.paint('alarm', clean(line))),
    ],
  };
}

/** Retries or drops every dead letter that matches the filter. */
export async function settleAll(
  all: LetterStores,
  filter: LetterFilter,
  action: Action,
  flags: Parsed,
  surface: Surface,
): Promise<Reply> {
  const stores = allStores(all);
  const { unreadable } = all;
  const isFiltered = Object.keys(filter).length > 0;
  const plan = await planLetters(stores, filter);
  const lines = [...planLines(plan, action), ...unreadable];
  if (flags.on('dry-run')) {
    return {
      document: { schema: 'skein.dead-letter-plan.v1', ...plan, unreadable },
      text: () => lines.map((line) => clean(line)),
    };
  }
  if (plan.letters.length > 0) {
    const refusal = await confirmPlan(
      flags,
      surface,
      `${action === 'drop' ? 'drops' : 'retries'} dead letters`,
      lines,
    );
    if (refusal !== null) throw new ProblemError(refusal);
  }
  const result = await settleLetters({ stores, unreadable }, plan.letters, action, {
    person: loginName(),
  });
  const retried = new Set(action === 'retry' ? result.settled.map(({ key }) => key) : []);
  // The plan's `effects` group the letters by what a retry does, and `repeats` means that it may
  // run finished steps again. Each such letter that was retried gets a warning.
  const repeating = plan.effects.flatMap(({ repeats, keys, summary }) =>
    keys.filter((key) => repeats && retried.has(key)).map((key) => `${key}: ${summary}`),
  );
  const problems = [
    ...result.failed.map(({ key, error }) => `${key} was not ${PAST_TENSE[action]}: ${error}`),
    ...unreadable,
  ];
  return {
    document: {
      schema: `skein.dead-letters-${PAST_TENSE[action]}.v1`,
      [PAST_TENSE[action]]: result.settled.map(withRun),
      failed: result.failed.map(withRun),
      unreadable,
      ...(result.gone.length > 0 && { gone: result.gone.map(withRun) }),
      ...(repeating.length > 0 && { repeating }),
    },
    text: (style) => [
      ...(plan.letters.length + problems.length > 0
        ? []
        : [isFiltered ? 'no dead letter matches' : 'there are no dead letters']),
      ...[...countLines(result), ...repeating].map((line) => clean(line)),
      ...problems.map((line) => style.paint('alarm', clean(line))),
    ],
    exit: problems.length === 0 ? 0 : 1,
  };
}

/**
 * Completes the sentence "it will be retried when ..." for a letter whose owner is not running.
 * Here and below, `run` names the owner: a run's number, or `host/...` for any other host.
 */
export function describeNextStart(run: string): string {
  return run.startsWith('host/')
    ? `${displayName(run)} is opened again`
    : `the run resumes: skein resume ${run}`;
}

/**
 * The display name of a dead letter's owner: `run N`, or a host's name as `skein verify --all`
 * prints it.
 */
export function letterOwnerName(run: string): string {
  return run.startsWith('host/') ? displayName(run) : `run ${run}`;
}

function planLines({ letters, effects }: LetterPlan, action: Action): string[] {
  return [
    `${plural(letters.length, 'dead letter')} will be ${action === 'retry' ? 'retried' : 'deleted with their stored steps'}.`,
    ...effects.map(
      ({ keys, place, agent, summary }) =>
        `  ${keys.length} of ${place}/${agentName(agent)}${action === 'retry' ? `: ${summary}` : ''}`,
    ),
  ];
}

/**
 * Counts the settled letters by owner and outcome. `noted` means that the owner is stopped, so the
 * retry waits for its next start. `gone` lists the letters that no longer existed.
 */
function countLines({ settled, gone }: SettledLetters): string[] {
  const counts = Array.from(
    Map.groupBy(settled, ({ host, done }) => `${host} ${done}`).values(),
    (group) => {
      const { host, done } = group[0]!;
      const outcomeTexts = {
        noted: `will be retried when ${describeNextStart(host)}`,
        'handed-in': 'resubmitted',
        dropped: 'dropped',
      };
      return `${letterOwnerName(host)}: ${plural(group.length, 'dead letter')} ${outcomeTexts[done]}`;
    },
  );
  return gone.length === 0
    ? counts
    : [...counts, `${gone.length} had been resumed by a caller, retried or dropped meanwhile`];
}

/** Renames `host` to `run`, which is the field's name in the JSON output. */
function withRun({ host, ...rest }: { readonly host: string }): object {
  return { run: host, ...rest };
}
