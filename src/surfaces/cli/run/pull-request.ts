/** The text of a pull request, from the summary of a run. Pure. */
import { checkStatusText, costText, standingOf, tipVerdicts } from '../../shared/summary-text.ts';
import { changeNotes } from '../../shared/change-notes.ts';
import type { RunSummary } from '../../shared/schema.ts';
import { clean, plural } from '../../shared/terminal.ts';
import { titleBeside } from '../../shared/titles.ts';

const VIOLATIONS_SHOWN = 3; // per attempt
const LISTED_MAX = 50;
/** GitHub refuses a body of more than 65,536 characters. */
const MESSAGES_CHARS_MAX = 24_000;

/** Title and body of a pull request: what changed, what the checks said, what was refused, what it cost. */
export function pullRequestText(summary: RunSummary): { title: string; body: string } {
  const landed = summary.tasks.filter((task) => task.state === 'landed');
  const heading =
    landed.length === 1
      ? clean(landed[0]!.title)
      : `${landed.length} tasks: ${landed.map((task) => clean(task.title)).join('; ')}`;
  const body = ['## What changed', '', '| task | agent | files | lines | commit | result |', '|---|---|---|---|---|---|'];
  for (const task of landed) {
    const winner = task.attempts.findLast((attempt) => attempt.outcome === 'landed');
    const files = winner?.files ?? [];
    const added = files.reduce((sum, file) => sum + file.added, 0);
    const removed = files.reduce((sum, file) => sum + file.removed, 0);
    body.push(
      `| ${cell([task.id, titleBeside(task.id, task.title)].filter((text) => text !== '').join(': '))} | ${cell(winner?.agent ?? '')} | ${winner?.filesTotal ?? 0} | +${added} -${removed} | ${(task.commit ?? '').slice(0, 9)} | ${cell(standingOf(task))} |`,
    );
  }
  body.push(...lastMessages(landed, summary.run));
  const verdicts = tipVerdicts(summary) ?? [];
  body.push('', '## Checks', '');
  for (const verdict of verdicts)
    body.push(
      `- ${cell(verdict.check)}: ${checkStatusText(verdict.status)}${verdict.passed > 0 ? ` (${plural(verdict.passed, 'test')} passed)` : ''}`,
    );
  if (verdicts.length === 0) body.push('- none ran');
  const accepted = landed.flatMap(({ id, accepted: own = [] }) => own.map((reason) => ({ id, ...reason })));
  if (accepted.length > 0) body.push('', '## Changes that needed review', '');
  for (const { id, kind, detail } of accepted.slice(0, LISTED_MAX)) body.push(`- ${cell(id)}: ${kind}: ${cell(detail)}`);
  if (accepted.length > LISTED_MAX) body.push(`- and ${accepted.length - LISTED_MAX} more`);
  const notes = landed.flatMap((task) => changeNotes(task, task.accepted).map((note) => `- ${cell(task.id)}: ${cell(note)}`));
  if (notes.length > 0) body.push('', '## Flags and derived files', '', ...notes.slice(0, LISTED_MAX));
  if (notes.length > LISTED_MAX) body.push(`- and ${notes.length - LISTED_MAX} more`);
  const flaky = [...new Set(summary.tasks.flatMap((task) => task.flaky ?? []))];
  if (flaky.length > 0) body.push('', `Flaky (failed, then passed on a retry): ${flaky.map(cell).join(', ')}`);
  const refused = summary.tasks.flatMap((task) =>
    task.attempts.flatMap((attempt) =>
      attempt.violations.slice(0, VIOLATIONS_SHOWN).map((violation, i) => {
        const more = attempt.violations.length - VIOLATIONS_SHOWN;
        return { task, attempt, violation, more: i === VIOLATIONS_SHOWN - 1 && more > 0 ? ` (and ${more} more)` : '' };
      }),
    ),
  );
  if (refused.length > 0) body.push('', '## Rejected attempts', '');
  const distinct = new Set(
    refused.map(
      ({ task, attempt, violation, more }) =>
        `- ${cell(task.id)} by ${cell(attempt.agent)}: ${violation.rule}: ${cell(violation.detail.slice(0, 300))}${more}`,
    ),
  );
  body.push(...[...distinct].slice(0, LISTED_MAX));
  if (distinct.size > LISTED_MAX) body.push(`- and ${distinct.size - LISTED_MAX} more`);
  const open = summary.tasks.filter((task) => task.state !== 'landed');
  if (open.length > 0) body.push('', `Not included: ${open.map((task) => cell(task.id)).join(', ')}`);
  body.push('', `Cost: ${costText(summary.cost)}. Sandbox: ${summary.sandbox}. Only the checks listed above were run.`);
  return { title: heading.length > 100 ? `${heading.slice(0, 97)}...` : heading, body: `${body.join('\n')}\n` };
}

/** In code blocks, where an agent's words link to nothing, mention nobody and close no issue. */
function lastMessages(tasks: RunSummary['tasks'], run: string): string[] {
  const blocks: string[] = [];
  let chars = 0;
  let omitted = 0;
  for (const { id, lastMessage } of tasks) {
    if (lastMessage === undefined) continue;
    const text = lastMessage.split(/\r?\n/).map(clean).join('\n').trim();
    const fence = '`'.repeat(Math.max(2, ...(text.match(/`+/g) ?? []).map(({ length }) => length)) + 1);
    const block = `\n${cell(id)}:\n\n${fence}text\n${text}\n${fence}`;
    chars += block.length;
    if (chars <= MESSAGES_CHARS_MAX) blocks.push(block);
    else omitted += 1;
  }
  if (omitted > 0) blocks.push('', `${plural(omitted, 'more message')}: \`skein runs show ${run}\``);
  return blocks.length === 0 ? [] : ['', '## Last messages of the agents', ...blocks];
}

/** User text inside a Markdown table or list: it forms no markup, HTML or link, and mentions nobody. */
function cell(text: string): string {
  return clean(text)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll(/[\\|`*[\]~]/g, '\\$&')
    .replaceAll(/(?<![\w.+-])@(?=\w)/g, '@&#8203;');
}
