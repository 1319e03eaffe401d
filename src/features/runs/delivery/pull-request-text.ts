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

interface DescribedTask {
  readonly title: string;
  /** Its row in the table of several tasks. */
  readonly row: string;
  readonly text: TaskText;
}

/**
 * Describes the ready work of a run. With `task`, describes only that task and its follow-ups,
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
  const ready = tasks.filter(({ state }) => state === READY);
  const originals = ready.filter(({ follows }) => follows === undefined);

  const described = originals.map(({ spec: { id, title } }): DescribedTask => {
    const own = ready.filter(({ spec, follows }) => (follows ?? spec.id) === id);
    const rounds = [...earlier, ...readyRounds(own)];
    const { completion = '', evidence } = rounds.at(-1) ?? {};
    const row = `| ${escapeMarkdown(title)} | ${escapeMarkdown(labelText(completion, evidence))} |`;
    return {
      title,
      row,
      text: describeRounds(title, rounds, own.filter(isPlainMerge).flatMap(taskNotes)),
    };
  });

  const checked = ready.filter((record) => record.verdicts.length > 0);
  const lastChecked = checked.find(({ commit }) => commit === run.tip) ?? checked.at(-1);
  const checks = verdicts ?? lastChecked?.verdicts ?? [];
  const notReady = tasks
    .filter(({ state, follows }) => state !== READY && follows === undefined)
    .map(({ spec }) => `- ${inlineProse(spec.title)}`);
  const carried = (run.spec.skipped ?? [])
    .filter((skipped) => skipped.carried !== undefined)
    .map((skipped) => `- ${inlineProse(skipped.title)} (${skipped.commit.slice(0, 9)})`);

  const isWholeRun = task === undefined;
  const cost = costText(run, isWholeRun ? null : tasks);
  const layout = new Layout(run.spec.run);
  const body = [
    ...layout.tasks(described),
    ...layout.section('## Also included, from earlier runs', isWholeRun ? carried : []),
    ...layout.section('## Not included', notReady),
    ...layout.section('## Checks', checks.length === 0 ? ['- none ran'] : checks.map(checkLine)),
    `Cost: ${cost}. Sandbox: ${run.spec.sandbox}. Only the checks listed above were run.`,
  ];

  const titles = originals.map(({ spec }) => oneLine(spec.title));
  const title = titles.length === 1 ? titles[0]! : `${titles.length} tasks: ${titles.join('; ')}`;
  return {
    title: defuseTrailers(truncate(title, TITLE_CHARS_MAX, '...')).trim(),
    body: `${defuseTrailers(defuseClosing(body.join('\n')))}\n${identityComment(originals)}`,
  };
}

/** Arranges Markdown blocks within their limits, and points to the run for what does not fit. */
class Layout {
  readonly #run: string;

  constructor(run: string) {
    this.#run = run;
  }

  /** Several tasks get a table, and a heading each. */
  tasks(described: readonly DescribedTask[]): string[] {
    if (described.length <= 1) return described.flatMap(({ text }) => this.#task(text, '##'));

    const table = ['| Task | Evidence |', '|---|---|', ...described.map(({ row }) => row)];
    const parts = described.map(({ title, text }) =>
      [`## ${inlineProse(title)}\n`, ...this.#task(text, '###')].join('\n'),
    );
    return [...this.#fit(table, LIST_CHARS_MAX), '', ...this.#fit(parts, TASKS_CHARS_MAX)];
  }

  section(heading: string, items: readonly string[], charsMax = LIST_CHARS_MAX): string[] {
    if (items.length === 0) return [];
    return [`${heading}\n\n${this.#fit(items, charsMax).join('\n').trimEnd()}\n`];
  }

  #task({ explanation, evidence, attention }: TaskText, level: string): string[] {
    return [
      ...this.#fit(explanation, PART_CHARS_MAX),
      ...this.section(`${level} Evidence`, evidence, PART_CHARS_MAX),
      ...this.section(`${level} What to look at`, attention, PART_CHARS_MAX),
    ];
  }

  #fit(items: readonly string[], charsMax: number): string[] {
    const shown: string[] = [];
    let chars = 0;
    for (const item of items) {
      chars += item.length + 1;
      if (chars > charsMax) break;
      shown.push(item);
    }

    const more = items.length - shown.length;
    if (more > 0) shown.push(`\n${more} more: \`skein runs show ${this.#run}\`\n`);
    return shown;
  }
}

/**
 * Lists the tasks' identities in a hidden comment, because a squash merge may take its message from
 * the description.
 */
function identityComment(tasks: readonly Task[]): string {
  const lines = tasks.flatMap(({ spec }) =>
    spec.identity === undefined ? [] : `${IDENTITY_TRAILER}: ${spec.identity}`,
  );
  if (lines.length === 0) return '';

  const shown = lines.slice(0, IDENTITIES_MAX);
  const more = lines.length - shown.length;
  if (more > 0) shown.push(`${more} more are in the commit messages`);
  return ['', '<!--', ...shown, '-->', ''].join('\n');
}

function checkLine({ check, status, passed, skipped, notCompared }: work.VerdictSummary): string {
  const noun = passed === 1 ? 'test' : 'tests';
  const tests = passed === 0 ? '' : ` (${passed} ${noun} passed)`;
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
  const known = isEstimate ? `${dollars(spent)} (estimated)` : dollars(spent);
  const cap = costMax === null || tasks !== null ? '' : ` of ${dollars(costMax)}`;
  if (unknown === 0) return `${known}${cap}`;
  const noun = unknown === 1 ? 'attempt' : 'attempts';
  return `unknown${cap}: ${unknown} ${noun} reported no cost (known: ${known})`;
}

function dollars(micros: number): string {
  const amount = micros / 1e6;
  const fitsCents = micros === 0 || micros >= 10_000;
  return fitsCents ? `$${amount.toFixed(2)}` : `$${amount.toPrecision(2)}`;
}
