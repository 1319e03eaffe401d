/** Builds the prompt of the reviewer agent. */
import type { work } from '../../contracts/index.ts';
import { describeAccounted } from '../../contracts/accounted-hunks.ts';
import { checksText } from '../../agents/io/command.ts';
import { REPRODUCTION_MANIFEST } from '../../agents/io/reproduction-prompt.ts';

const DIFF_BYTES_MAX = 48 * 1024; // the diff and the task must fit in one command line argument

const INSTRUCTIONS = `Read the code around the change, and run it. Look for two kinds of defect:

- A regression: behaviour that worked before the change and no longer does, although the task does not ask for that. Follow the other callers and inputs of the changed code.
- A missed case: something that the task states or clearly implies, such as the same fault with another ordinary input.

Object only to what a user would meet with realistic input, and for which a maintainer would send the change back. Do not object to style, to faults that have nothing to do with the task, or to a choice that the task leaves open. Most changes have no such defect.

Prove each objection with a test that fails now, and that every correct solution would pass:

- Put it in a new, short test file, beside the repository's tests and in their style. Use one file for each objection, and only interfaces that existed before or that the task names. Edits to other files are discarded. Do not repair the change, and do not commit.
- Write ${REPRODUCTION_MANIFEST} at the top of the repository, as {"command": "... {files}"}: one shell line that runs the test files that replace {files}, and prints the name and result of each test. Without it, the repository's checks must run your tests.
- Run your tests, and delete your experiments. The tests are run again with and without the change. One that fails goes to the change's author, and one that passes is committed.

If no test can show an objection, as for missing documentation, state it on a line that starts with "OPINION:". A person then decides.

End your answer with one line: "VERDICT: PASS" if you have no objection, or else "VERDICT: HOLD" followed by the reason.`;

type PromptInput = Pick<
  work.ReviewerPayload,
  'checks' | 'checksOmitted' | 'requirements' | 'draft' | 'accounted'
> & {
  readonly task: Pick<work.TaskSpec, 'title' | 'text'>;
};

export function reviewPrompt(
  { task, requirements = [], draft, accounted = [], ...checks }: PromptInput,
  patch: Buffer,
): string {
  const parts = [
    'Review a change that someone else made. It is applied, uncommitted, in the current directory, and HEAD is the code before it.',
    ...describeChange(task, patch),
    ...checksText(checks),
  ];
  if (requirements.length > 0) {
    const list = requirements.map((requirement) => `- ${requirement.text} (${requirement.why})`);
    parts.push(
      `No test shows these requirements of the task, so check each of them yourself:\n${list.join('\n')}`,
    );
  }
  if (accounted.length > 0) {
    const list = accounted.map(
      (hunk) =>
        `- ${describeAccounted(hunk)}\n${hunk.lines.map((line) => `    ${line}`).join('\n')}`,
    );
    parts.push(
      `The change resolves a conflict, and lacks these edits. Check that each replacement does the work of its edit, and that the task needs none that is dropped:\n${list.join('\n')}`,
    );
  }
  if (draft !== undefined) {
    parts.push(
      `The review of an earlier version left these tests. Delete those that no longer apply: ${draft.paths.join(', ')}`,
    );
  }
  return [...parts, INSTRUCTIONS].join('\n\n');
}

export function describeChange({ title, text }: PromptInput['task'], patch: Buffer): string[] {
  const task = text.includes(title) ? text : `${title}\n${text}`.trim();
  return [
    task === ''
      ? 'No task was given, so take the purpose of the change from its diff.'
      : `The task:\n\n${task}`,
    patch.length <= DIFF_BYTES_MAX
      ? `The change:\n\n${patch.toString('utf8').replaceAll('\0', '')}`
      : 'The change is too long to include here. Read it with `git status` and `git diff`.',
  ];
}
