/**
 * Builds the title and Markdown body of a pull request from the records of a run. Text from users
 * and agents is escaped, so that it stays plain text.
 */
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import { labelText } from '../contracts/completion.ts';
import type { RunView } from '../types.ts';
import { isPlainMerge } from '../verdict/core/earlier-work.ts';
import { defuseClosing, inlineProse } from '../verdict/core/markdown-prose.ts';
import { escapeMarkdown, oneLine } from '../verdict/core/markdown-text.ts';
import { defuseTrailers, IDENTITY_TRAILER } from './core/commit-message.ts';
import {
  describeRounds,
  readyRounds,
  type Round,
  taskNotes,
  type TaskText,
} from './pull-request-rounds.ts';
import { shownCostLimit } from '../budget/cost-limit.ts';

const TITLE_CHARS_MAX = 100;
/**
 * Limits per section. GitHub rejects a body of more than 65,536 characters, and people may add to
 * it.
 */
const LIST_CHARS_MAX = 4000;
const PART_CHARS_MAX = 12_000;
const TASKS_CHARS_MAX = 38_000;
const IDENTITIES_MAX = 100;
const STATUSES: Readonly<Record<string, string>> = {
  green: 'passed',
  red: 'failed',
  'timed-out': 'timed out',
};

type Task = work.TaskRecord;

/**
 * Describes the landed work of a run. With `task`, describes only that task and its follow-ups,
 * whose `follows` names it. Pass `verdicts` if the proposed commit was checked separately from the
 * run. `earlier` is what other runs did for the run's only task.
 */
export function pullRequestText(
  { run, tasks: all, earlier = [] }: RunView & { readonly earlier?: readonly Round[] },
  task?: string,
  verdicts?: readonly work.VerdictSummary[],
): { title: string; body: string } {
  const originalId = all.find(({ spec }) => spec.id === task)?.follows ?? task;
  const tasks = all.filter(
    ({ spec, follows }) => task === undefined || (follows ?? spec.id) === originalId,
  );
  const landed = tasks.filter(({ state }) => state === READY);
  const originals = landed.filter(({ follows }) => follows === undefined);

  const fitting = (items: readonly string[], charsMax: number): string[] => {
    let chars = 0;
    const shown = items.filter((item) => (chars += item.length + 1) <= charsMax);
    const rest = `\n${items.length - shown.length} more: \`skein runs show ${run.spec.run}\`\n`;
    return shown.length === items.length ? shown : [...shown, rest];
  };
  const section = (
    heading: string,
    items: readonly string[],
    charsMax = LIST_CHARS_MAX,
  ): string[] =>
    items.length === 0 ? [] : [`${heading}\n\n${fitting(items, charsMax).join('\n').trimEnd()}\n`];
  const taskSections = (
    { explanation, evidence, attention }: TaskText,
    level: string,
  ): string[] => [
    ...fitting(explanation, PART_CHARS_MAX),
    ...section(`${level} Evidence`, evidence, PART_CHARS_MAX),
    ...section(`${level} What to look at`, attention, PART_CHARS_MAX),
  ];

  const described = originals.map(({ spec: { id, title } }) => {
    const own = landed.filter(({ spec, follows }) => (follows ?? spec.id) === id);
    const rounds = [...earlier, ...readyRounds(own)];
    const { completion = '', evidence } = rounds.at(-1) ?? {};
    const row = `| ${escapeMarkdown(title)} | ${escapeMarkdown(labelText(completion, evidence))} |`;
    return {
      title,
      row,
      text: describeRounds(title, rounds, own.filter(isPlainMerge).flatMap(taskNotes)),
    };
  });
  const severalTasks = (): string[] => {
    const table = ['| Task | Evidence |', '|---|---|', ...described.map(({ row }) => row)];
    const parts = described.map(({ title, text }) =>
      [`## ${inlineProse(title)}\n`, ...taskSections(text, '###')].join('\n'),
    );
    return [...fitting(table, LIST_CHARS_MAX), '', ...fitting(parts, TASKS_CHARS_MAX)];
  };

  const checked = landed.filter((each) => each.verdicts.length > 0);
  const checks =
    verdicts ??
    (checked.find(({ commit }) => commit === run.tip) ?? checked.at(-1))?.verdicts ??
    [];
  const notLanded = tasks.flatMap(({ state, follows, spec }) =>
    state === READY || follows !== undefined ? [] : `- ${inlineProse(spec.title)}`,
  );
  const carried = (run.spec.skipped ?? []).flatMap((skipped) =>
    skipped.carried === undefined
      ? []
      : `- ${inlineProse(skipped.title)} (${skipped.commit.slice(0, 9)})`,
  );

  const body = [
    ...(described.length > 1
      ? severalTasks()
      : described.flatMap(({ text }) => taskSections(text, '##'))),
    ...section('## Also included, from earlier runs', task === undefined ? carried : []),
    ...section('## Not included', notLanded),
    ...section('## Checks', checks.length === 0 ? ['- none ran'] : checks.map(checkLine)),
    `Cost: ${costText(run, task === undefined ? null : tasks)}. Sandbox: ${run.spec.sandbox}. Only the checks listed above were run.`,
  ];

  const titles = originals.map(({ spec }) => oneLine(spec.title));
  const title = titles.length === 1 ? titles[0]! : `${titles.length} tasks: ${titles.join('; ')}`;
  return {
    title: defuseTrailers(truncate(title, TITLE_CHARS_MAX, '...')).trim(),
    body: `${defuseTrailers(defuseClosing(body.join('\n')))}\n${identityComment(originals)}`,
  };
}

/**
 * Lists the tasks' identities in a hidden comment, because a squash merge may take its message from
 * the description.
 */
function identityComment(tasks: readonly Task[]): string {
  const lines = tasks.flatMap(({ spec }) =>
    spec.identity === undefined ? [] : `${IDENTITY_TRAILER}: ${spec.identity}`,
  );
  const rest =
    lines.length > IDENTITIES_MAX
      ? [`${lines.length - IDENTITIES_MAX} more are in the commit messages`]
      : [];
  return lines.length === 0
    ? ''
    : ['', '<!--', ...lines.slice(0, IDENTITIES_MAX), ...rest, '-->', ''].join('\n');
}

function checkLine({ check, status, passed, skipped, notCompared }: work.VerdictSummary): string {
  const tests = passed === 0 ? '' : ` (${passed} ${passed === 1 ? 'test' : 'tests'} passed)`;
  const gaps = notCompared === undefined ? '' : `; not compared: ${escapeMarkdown(notCompared)}`;
  const skips = skipped === 0 ? '' : `; ${skipped} skipped`;
  return `- ${escapeMarkdown(check)}: ${STATUSES[status] ?? status}${tests}${skips}${gaps}`;
}

/** Formats the cost of these tasks, or of the whole run if `tasks` is null. */
function costText(run: work.RunRecord, tasks: readonly Task[] | null): string {
  const attempts = tasks
    ?.flatMap((task) => task.attempts)
    .filter(({ endedAt }) => endedAt !== null);
  const spent =
    attempts?.reduce((sum, { cost, reviewCost = 0 }) => sum + (cost ?? 0) + reviewCost, 0) ??
    run.spent;
  const unknown = attempts?.filter(({ cost }) => cost === null).length ?? run.unknownCosts;
  const isEstimate = (attempts ?? Object.values(run.used ?? {})).some(
    (part) => part.isEstimate === true,
  );
  const costMax = shownCostLimit(run.spec.limits);
  const known = `${dollars(spent)}${isEstimate ? ' (estimated)' : ''}`;
  const cap = costMax === null || tasks !== null ? '' : ` of ${dollars(costMax)}`;
  if (unknown === 0) return `${known}${cap}`;
  return `unknown${cap}: ${unknown} ${unknown === 1 ? 'attempt' : 'attempts'} reported no cost (known: ${known})`;
}

function dollars(micros: number): string {
  return `$${micros === 0 || micros >= 10_000 ? (micros / 1e6).toFixed(2) : (micros / 1e6).toPrecision(2)}`;
}
