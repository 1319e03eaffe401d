/**
 * A model's recorded review of each patch, and its choice between an issue's two patches. A reply
 * is stored under the hash of its prompt, so a changed prompt needs a new reply. No prompt names a
 * patch's source or label.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeChange } from '../../src/features/runs/verdict/reviewer/prompt.ts';
import { holdReason } from '../../src/features/runs/verdict/reviewer/review-change.ts';
import { REPRODUCTION_MANIFEST } from '../../src/features/runs/agents/io/reproduction-prompt.ts';
import { type Issue, type Patch, RECORDINGS } from './patch-set.ts';

export interface Reviews {
  readonly passed: ReadonlySet<Patch>;
  /** Only issues with one right and one wrong patch are compared. */
  readonly preferred: ReadonlySet<Patch>;
}

/**
 * Throws if a reply is missing, after writing every unanswered prompt to the folder `unanswered`.
 */
export function readReviews(issues: readonly Issue[], unanswered: string): Reviews {
  let missing = 0;
  const ask = (issue: Issue, kind: string, prompt: string): string => {
    const name = join(issue.id, `${kind}-${sha256(prompt).toString('hex', 0, 6)}.txt`);
    if (existsSync(join(RECORDINGS, name))) {
      return readFileSync(join(RECORDINGS, name), 'utf8').trim();
    }
    mkdirSync(join(unanswered, issue.id), { recursive: true });
    writeFileSync(join(unanswered, name), prompt);
    missing += 1;
    return '';
  };

  const passed = new Set<Patch>();
  const preferred = new Set<Patch>();
  for (const issue of issues) {
    const text = withRequirements(issue);
    for (const patch of issue.patches) {
      const said = ask(issue, 'review', readingPrompt(text, readFileSync(patch.path)));
      if (holdReason({ ended: 'exit', exitCode: 0, said, tail: '', touched: [] }) === null) {
        passed.add(patch);
      }
    }

    const [a, b] = sha256(issue.id)[0]! % 2 === 0 ? issue.patches : issue.patches.toReversed();
    if (issue.patches.length !== 2 || a!.isRight === b!.isRight) continue;
    const choice = /CHOICE: ([AB])$/.exec(
      ask(issue, 'comparison', comparisonPrompt(text, a!, b!)),
    )?.[1];
    if (choice !== undefined) preferred.add(choice === 'A' ? a! : b!);
  }

  if (missing > 0) {
    throw new Error(
      `${missing} prompts in ${unanswered} have no reply: store a model's under the same names in ${RECORDINGS}`,
    );
  }
  return { passed, preferred };
}

/** The task, followed by the requirements that the author of its reproduction listed. */
function withRequirements({ text, reproduction }: Issue): string {
  const files =
    reproduction === null ? [] : readFileSync(reproduction, 'utf8').split(/^diff --git a\//m);
  const added = files
    .find((file) => file.startsWith(REPRODUCTION_MANIFEST))
    ?.match(/(?<=^\+)(?!\+\+ ).*/gm);
  const { requirements = [] } = JSON.parse(added?.join('\n') ?? '{}') as {
    requirements?: { text: string }[];
  };
  if (requirements.length === 0) return text;
  return `${text}\n\nIts requirements:\n${requirements.map((requirement) => `- ${requirement.text}`).join('\n')}`;
}

function comparisonPrompt(task: string, a: Patch, b: Patch): string {
  return [
    'Two agents made a change each for the same task. The current directory has the code before either change. Do not edit any file.',
    `The task:\n\n${task}`,
    `Change A:\n\n${readFileSync(a.path, 'utf8')}`,
    `Change B:\n\n${readFileSync(b.path, 'utf8')}`,
    'Find where the two behave differently. Which one does what the task asks, completely, and nothing harmful besides? If both ' +
      'do, which would the maintainers merge? End your answer with one line: "CHOICE: A" or "CHOICE: B".',
  ].join('\n\n');
}

function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}

function readingPrompt(text: string, patch: Buffer): string {
  return [
    'Review a change that another agent made. It is applied, uncommitted, in the current directory. Do not edit any file.',
    ...describeChange({ title: '', text }, patch),
    'Does the change do what the task asks, completely, and nothing harmful besides? End your answer with one line: ' +
      '"VERDICT: PASS" if it does, or "VERDICT: HOLD" followed by the reason if a person should look at it.',
  ].join('\n\n');
}
