/**
 * Describes one task for its reviewer: the explanation, the requirements with their evidence, and
 * what to look at.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { describeLeftOut } from '../contracts/left-out.ts';
import { completionText, labelText } from '../contracts/completion.ts';
import { isPlainMerge } from '../verdict/core/earlier-work.ts';
import { listedRequirements, reviewerLines } from '../verdict/core/evidence-text.ts';
import { inlineProse, proseMarkdown } from '../verdict/core/markdown-prose.ts';
import { fenced } from '../verdict/core/markdown-text.ts';
import { fileListText, taskContent, taskLeftOut } from '../verdict/core/task-content.ts';

const FILES_SHOWN = 5;
const OUTPUT_CHARS_MAX = 2000;
/** A run keeps the last 2,000 characters of a message. */
const CUT_MESSAGE_CHARS = 1999;

/**
 * One ready change of a task: the first, or a follow-up. It is plain text, and outlasts its run.
 */
export interface Round {
  readonly explanation: string;
  readonly completion: string;
  readonly evidence?: work.Evidence;
  /** Empty for a follow-up. */
  readonly files: string;
  /** What screening and the checks noticed. */
  readonly notes: readonly string[];
}

/** Lists of Markdown blocks. */
export interface TaskText {
  readonly explanation: readonly string[];
  readonly evidence: readonly string[];
  readonly attention: readonly string[];
}

export function readyRounds(tasks: readonly work.TaskRecord[]): Round[] {
  return tasks.filter((task) => task.state === READY && !isPlainMerge(task)).map(toRound);
}

/** The last round has the evidence for all of them. `notes` are further things to look at. */
export function describeRounds(
  title: string,
  rounds: readonly Round[],
  notes: readonly string[],
): TaskText {
  const [first, ...later] = rounds;
  const last = rounds.at(-1);
  const updates = later
    .map(({ explanation }) => proseMarkdown(explanation))
    .filter((text) => text !== '')
    .map((text) => {
      const separator = /^\p{L}/u.test(text) ? ' ' : '\n\n';
      return `**Update:**${separator}${text}\n`;
    });

  const measuredSince = rounds.findLastIndex(({ evidence }) => evidence?.isCumulative === true);
  const attention = [
    ...rounds.flatMap((round) => round.notes),
    ...notes,
    ...rounds.slice(Math.max(0, measuredSince)).flatMap(({ evidence }) => reviewerLines(evidence)),
  ];
  if (later.length > 0 && last?.evidence?.label === 'confirmed') {
    attention.push(
      'The independent tests cover the original request, and may not cover what was asked for later',
    );
  }
  if (later.length === 0 && first?.files) attention.push(first.files);

  const opening = proseMarkdown(first?.explanation ?? '') || inlineProse(title);
  return {
    explanation: [`${opening}\n`, ...updates],
    evidence: last === undefined ? [] : evidenceBlocks(last),
    attention: [...new Set(attention)].map((line) => `- ${inlineProse(capitalized(line))}`),
  };
}

/**
 * Lists why the task's change needed review, its other screening flags, its regenerated files and
 * its flaky tests.
 */
export function taskNotes(task: work.TaskRecord): string[] {
  const { accepted = [], flaky = [] } = task;
  const { approval, flagged = [] } = readyAttempt(task) ?? {};
  const decision = approval === undefined ? 'allowed in advance' : `approved by ${approval.by}`;
  const flags = flagged.filter(
    (flag) => !accepted.some(({ kind, detail }) => kind === flag.kind && detail === flag.detail),
  );
  const notes = [
    ...accepted.map((reason) => `${reasonText(reason)} (${decision})`),
    ...flags.map(reasonText),
  ];

  const { files = [], filesTotal = 0 } = task.regenerated ?? {};
  if (filesTotal !== 0) {
    const regenerated = { files: files.map((path) => ({ path })), filesTotal };
    notes.push(`regenerated: ${fileListText(regenerated, FILES_SHOWN)}`);
  }
  return [
    ...notes,
    ...describeLeftOut(taskLeftOut(task)),
    ...flaky.map((test) => `failed, then passed on a retry: ${test}`),
  ];
}

function toRound(task: work.TaskRecord): Round {
  const { spec, verdicts, verifiedBy = [], newTests, evidence } = task;
  const said = readyAttempt(task)?.said ?? '';
  const content = spec.continues === undefined ? taskContent(task) : null;
  let files = '';
  if (content !== null && content.filesTotal !== 0) {
    const size = `${plural(content.filesTotal, 'file')}, +${content.added} -${content.removed}`;
    files = `${size}: ${fileListText(content, FILES_SHOWN)}`;
  }

  const differences = evidence?.candidates?.differences ?? [];
  return {
    explanation: said.length < CUT_MESSAGE_CHARS ? said : `… ${said.replace(/^.{0,300}\n/, '')}`,
    completion: completionText(verdicts, verifiedBy, newTests, evidence),
    ...(evidence && { evidence }),
    files,
    notes: [
      ...taskNotes(task),
      ...differences.map(
        ({ test }) => `the solutions that were tried disagree on the test "${test}"`,
      ),
    ],
  };
}

function evidenceBlocks({ completion, evidence }: Round): string[] {
  const { reproduction, ...rest } = evidence ?? {};
  const label = `${inlineProse(capitalized(labelText(completion, rest))).replace(/^\w+/, '**$&**')}.`;
  if (reproduction === undefined) return [`${label}\n`];

  const blocks = [`${label} ${inlineProse(reproductionSentence(reproduction))}\n`];
  const requirements = listedRequirements(reproduction.requirements ?? []).map(requirementItem);
  if (requirements.length > 0) blocks.push(...requirements, '');
  if (reproduction.status === 'fails') {
    blocks.push(`${fenced(reproduction.detail, OUTPUT_CHARS_MAX)}\n`);
  }
  return blocks;
}

function reproductionSentence({
  status,
  total,
  failed,
  failing,
  paths,
  detail,
}: work.ReproductionResult): string {
  if (status === 'missing') {
    const cause = detail === '' ? '' : `: ${detail}`;
    return `No independent test confirms the change${cause}.`;
  }
  if (status === 'fails') {
    return `The change fails ${plural(failed, 'independently written test')}: ${failing.join(', ')}.`;
  }
  const result =
    total === 1 ? 'fails without the change and passes' : 'fail without the change and pass';
  return `${plural(total, 'independently written test')} in ${paths.join(', ')} ${result} with it.`;
}

function requirementItem({ text, status, tests, why = '' }: work.RequirementResult): string {
  if (status === 'left') return `- ? ${inlineProse(text)} (**please check:** ${inlineProse(why)})`;
  if (status === 'shown') return `- ✓ ${inlineProse(text)} (${plural(tests, 'test')})`;
  return `- ✗ ${inlineProse(text)} (${plural(tests, 'failing test')})`;
}

function readyAttempt({ attempts }: work.TaskRecord): work.AttemptRecord | undefined {
  return attempts.findLast(({ outcome }) => outcome === READY);
}

function reasonText({ kind, detail }: work.ReviewReason): string {
  const name = kind === 'ci' ? 'CI' : kind.replaceAll('-', ' ');
  return `${name}: ${detail}`;
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
