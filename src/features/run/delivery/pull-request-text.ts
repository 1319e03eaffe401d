/**
 * Builds the title and Markdown body of a pull request from the records of a run. Text from users and agents is escaped, so that
 * it stays plain text.
 */
import { ruleName } from '../../../core/structures/plain-names.ts';
import type { work } from '../../../core/contracts/index.ts';
import { completionText, labelText } from '../../../core/protocol/completion.ts';
import type { RunView } from '../types.ts';
import { evidenceMarkdown, NOT_MEASURED } from '../verdict/core/evidence-text.ts';
import { escapeMarkdown, fenced, oneLine, shortened } from '../verdict/core/markdown-text.ts';
import { fileListText, taskContent } from '../verdict/core/task-content.ts';
import { defuseTrailers, IDENTITY_TRAILER } from './core/commit-message.ts';

const VIOLATIONS_SHOWN = 3; // per attempt
const FILES_SHOWN = 5;
const TITLE_CHARS_MAX = 100;
/** Limits per section. GitHub rejects a body of more than 65,536 characters, and people may add to it. */
const LIST_CHARS_MAX = 5000;
const QUOTED_CHARS_MAX = 12_000;
const IDENTITIES_MAX = 100;
const STATUSES: Readonly<Record<string, string>> = { green: 'passed', red: 'failed', 'timed-out': 'timed out' };

type Task = work.TaskRecord;

/**
 * Describes the landed work of a run: the request, the changes, the evidence and the cost. With `task`, describes only that task
 * and its follow-ups, whose `follows` names it. Pass `verdicts` if the proposed commit was checked separately from the run.
 */
export function pullRequestText(
  { run, tasks: all }: RunView,
  task?: string,
  verdicts?: readonly work.VerdictSummary[],
): { title: string; body: string } {
  const originalId = all.find(({ spec }) => spec.id === task)?.follows ?? task;
  const tasks = all.filter(({ spec, follows }) => task === undefined || (follows ?? spec.id) === originalId);
  const landed = tasks.filter(({ state }) => state === 'landed');
  const originals = landed.filter(({ follows }) => follows === undefined);
  const showCommand = `\`skein runs show ${run.spec.run}\``;
  // Formats a section with as many items as fit in `charsMax`. The lines in `lead`, such as a table header, come before the
  // items.
  const section = (heading: string, items: readonly string[], charsMax = LIST_CHARS_MAX, lead: string[] = []): string[] => {
    let chars = 0;
    const shown = items.filter((item) => (chars += item.length + 1) <= charsMax);
    const rest = shown.length === items.length ? [] : ['', `${items.length - shown.length} more: ${showCommand}`];
    return items.length === 0 ? [] : [`## ${heading}`, '', ...lead, ...shown, ...rest, ''];
  };
  const quotedSection = (heading: string, items: readonly Task[], getText: (one: Task) => string): string[] => {
    const blocks = items.flatMap((one) =>
      getText(one).trim() === '' ? [] : `${escapeMarkdown(one.spec.id)}:\n\n${fenced(getText(one), QUOTED_CHARS_MAX / 2)}\n`,
    );
    return section(heading, blocks, QUOTED_CHARS_MAX);
  };
  const listItems = (items: readonly Task[], getLines: (one: Task) => readonly string[]): string[] =>
    items.flatMap((one) => getLines(one).map((line) => `- ${escapeMarkdown(one.spec.id)}: ${escapeMarkdown(line)}`));
  const checked = landed.filter((one) => one.verdicts.length > 0);
  const checks = (verdicts ?? (checked.find(({ commit }) => commit === run.tip) ?? checked.at(-1))?.verdicts ?? []).map(
    checkLine,
  );
  const header = ['| task | agent | files | lines | commit | result |', '|---|---|---|---|---|---|'];
  const notLanded = tasks.filter(({ state }) => state !== 'landed').map(({ spec }) => `- ${escapeMarkdown(spec.id)}`);
  const carried = (run.spec.skipped ?? []).flatMap((one) =>
    one.carried === undefined ? [] : `- ${escapeMarkdown(`${one.id}: ${one.title}`)} (${one.commit.slice(0, 9)})`,
  );
  const body = [
    ...quotedSection('Description', originals, ({ spec }) =>
      spec.text.includes(spec.title) ? spec.text : `${spec.title}\n\n${spec.text}`,
    ),
    ...section('What changed', landed.map(formatTaskRow), LIST_CHARS_MAX, header),
    ...section('Files', listItems(landed, fileLines)),
    ...section('Also included, from earlier runs', task === undefined ? carried : []),
    ...section('Evidence', landed.flatMap(formatEvidence), QUOTED_CHARS_MAX),
    ...quotedSection('Last messages of the agents', landed, (one) => landedAttempt(one)?.said ?? ''),
    ...section('Checks', checks.length === 0 ? ['- none ran'] : checks),
    ...section(
      'Changes that needed review',
      listItems(landed, ({ accepted = [] }) => accepted.map(reasonText)),
    ),
    ...section('Flags and derived files', listItems(landed, taskNotes)),
    ...section(
      'Flaky tests (failed, then passed on a retry)',
      listItems(tasks, ({ flaky = [] }) => flaky),
    ),
    ...section('Rejected attempts', [...new Set(tasks.flatMap(formatRejections))]),
    ...section('Not included', notLanded),
    `Cost: ${costText(run, task === undefined ? null : tasks)}. Sandbox: ${run.spec.sandbox}. Only the checks listed above were run.`,
  ];
  const titles = originals.map(({ spec }) => oneLine(spec.title));
  const title = titles.length === 1 ? titles[0]! : `${titles.length} tasks: ${titles.join('; ')}`;
  return {
    title: defuseTrailers(shortened(title, TITLE_CHARS_MAX)).trim(),
    body: `${defuseTrailers(body.join('\n'))}\n${identityComment(originals)}`,
  };
}

/** Lists the tasks' identities in a hidden comment, because a squash merge may take its message from the description. */
function identityComment(tasks: readonly Task[]): string {
  const lines = tasks.flatMap(({ spec }) => (spec.identity === undefined ? [] : `${IDENTITY_TRAILER}: ${spec.identity}`));
  const rest = lines.length > IDENTITIES_MAX ? [`${lines.length - IDENTITIES_MAX} more are in the commit messages`] : [];
  return lines.length === 0 ? '' : ['', '<!--', ...lines.slice(0, IDENTITIES_MAX), ...rest, '-->', ''].join('\n');
}

function landedAttempt({ attempts }: Task): work.AttemptRecord | undefined {
  return attempts.findLast(({ outcome }) => outcome === 'landed');
}

function formatTaskRow(task: Task): string {
  const { spec, commit, verdicts, verifiedBy = [], newTests, evidence, accepted = [] } = task;
  const { agent = '', approval, automatic, editedBy } = landedAttempt(task) ?? {};
  const { filesTotal = 0, added = 0, removed = 0 } = taskContent(task) ?? {};
  const kinds = accepted.length === 0 ? '' : ` (${[...new Set(accepted.map(({ kind }) => kind))].join(', ')})`;
  const review = approval !== undefined ? `; approved by ${approval.by}${kinds}` : kinds && `; allowed in advance${kinds}`;
  const result = `${labelText(completionText(verdicts, verifiedBy, newTests, evidence), evidence)}${review}`;
  const name = spec.id === spec.title ? spec.id : `${spec.id}: ${spec.title}`;
  return `| ${escapeMarkdown(name)} | ${automatic === true ? 'none' : escapeMarkdown(editedBy ?? agent)} | ${filesTotal} | +${added} -${removed} | ${commit?.slice(0, 9)} | ${escapeMarkdown(result)} |`;
}

function fileLines(task: Task): string[] {
  const content = taskContent(task);
  return content === null || content.filesTotal === 0 ? [] : [fileListText(content)];
}

function formatEvidence({ spec, evidence, merge }: Task): string[] {
  if (merge !== undefined) return [];
  const text = evidence === undefined ? `- ${NOT_MEASURED}` : evidenceMarkdown(evidence);
  return text === '' ? [] : [`${escapeMarkdown(spec.id)}:\n\n${text}\n`];
}

function checkLine({ check, status, passed }: work.VerdictSummary): string {
  const tests = passed === 0 ? '' : ` (${passed} ${passed === 1 ? 'test' : 'tests'} passed)`;
  return `- ${escapeMarkdown(check)}: ${STATUSES[status] ?? status}${tests}`;
}

function reasonText({ kind, detail }: work.ReviewReason): string {
  return `${kind}: ${detail}`;
}

/** Lists the task's screening flags that were not already shown as review reasons, and its regenerated files. */
function taskNotes(task: Task): string[] {
  const accepted = new Set(task.accepted?.map(reasonText));
  const flags = (landedAttempt(task)?.flagged ?? []).map(reasonText).filter((flag) => !accepted.has(flag));
  const { files = [], filesTotal = 0 } = task.regenerated ?? {};
  const more = filesTotal > FILES_SHOWN ? ` and ${filesTotal - FILES_SHOWN} more` : '';
  return filesTotal === 0 ? flags : [...flags, `regenerated: ${files.slice(0, FILES_SHOWN).join(', ')}${more}`];
}

function formatRejections({ spec, attempts }: Task): string[] {
  const changes = attempts.filter(({ role, outcome }) => role === undefined && outcome !== 'sent-back');
  return changes.flatMap(({ agent, violations }) =>
    violations.slice(0, VIOLATIONS_SHOWN).map(({ rule, detail }, at) => {
      const more = at === VIOLATIONS_SHOWN - 1 ? violations.length - VIOLATIONS_SHOWN : 0;
      return `- ${escapeMarkdown(spec.id)} by ${escapeMarkdown(agent)}: ${ruleName(rule)}: ${escapeMarkdown(shortened(detail, 300))}${more > 0 ? ` (and ${more} more)` : ''}`;
    }),
  );
}

/** Formats the cost of these tasks, or of the whole run if `tasks` is null. */
function costText(run: work.RunRecord, tasks: readonly Task[] | null): string {
  const attempts = tasks?.flatMap((task) => task.attempts).filter(({ endedAt }) => endedAt !== null);
  const spent = attempts?.reduce((sum, { cost, reviewCost = 0 }) => sum + (cost ?? 0) + reviewCost, 0) ?? run.spent;
  const unknown = attempts?.filter(({ cost }) => cost === null).length ?? run.unknownCosts;
  const isEstimate = (attempts ?? Object.values(run.used ?? {})).some((part) => part.isEstimate === true);
  const costMax = run.spec.limits.shownCostMax ?? run.spec.limits.costMax;
  const known = `${dollars(spent)}${isEstimate ? ' (estimated)' : ''}`;
  const cap = costMax === null || tasks !== null ? '' : ` of ${dollars(costMax)}`;
  if (unknown === 0) return `${known}${cap}`;
  return `unknown${cap}: ${unknown} ${unknown === 1 ? 'attempt' : 'attempts'} reported no cost (known: ${known})`;
}

function dollars(micros: number): string {
  return `$${micros === 0 || micros >= 10_000 ? (micros / 1e6).toFixed(2) : (micros / 1e6).toPrecision(2)}`;
}
