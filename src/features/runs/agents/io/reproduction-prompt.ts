/**
 * Builds the prompt of an attempt that writes a reproduction. It contains the task and the checks,
 * and nothing about any fix.
 */
import type { work } from '../../contracts/index.ts';
import { checksText, taskText } from './command.ts';
import { directoryText } from './task-directory.ts';

/**
 * The file in which the author describes the tests. It is read from the top of the workspace, and
 * never lands.
 */
export const REPRODUCTION_MANIFEST = 'skein-reproduction.json';

const INSTRUCTIONS = `Write a reproduction of the task below: tests that fail now, and that will pass once all of the task has been done correctly. Do not fix the bug or implement the task: only write tests. Another agent does the task without seeing them.

If the task changes no behaviour that a test can observe, as a refactoring or a change of text does not, write only ${REPRODUCTION_MANIFEST} at the top of the repository, as {"nothing": "the reason"}, and stop at once.

- First list the requirements: each thing that the task asks to change or add, also in passing. Give each its own tests, or say why no test is possible, as for documentation. A change that leaves out any one of them should fail your tests.
- For a bug, cover the task's own example, and the sibling cases that it implies: the same fault reached with other ordinary inputs. Read the code to find the root cause. A fix that handles only the example, or only hides the symptom, should fail your tests.
- Add a case or two of ordinary, closely related behaviour that works now, and that a careless change would break. These are not requirements.
- Stay within the task. Leave out other faults that you notice, and corner cases that a maintainer would treat as a separate issue or could decide either way. The smallest sound solution must pass: a test that demands more blocks a correct change.
- Use only interfaces that exist, or that the task names. Assert only what the task states or clearly implies. Every correct solution must pass, so do not depend on names, wording or a design that the task does not specify. If a requirement can only be reached through such a name, no test is possible.
- Put the tests in new test files, beside the repository's tests and in their style. They will stay as regression tests. Changes to other files are discarded. Do not commit.
- Run the tests, and make sure that they fail for the reason that the task describes, not because of a mistake in them. Each should fail on its own, so reach what does not exist yet from inside the test where the language allows it. The other agent sees only the failures, so a test's name or message must show its input.
- Write ${REPRODUCTION_MANIFEST} at the top of the repository:
  {"command": "...", "expect": "...", "requirements": [{"text": "...", "tests": ["name of a test"]}, {"text": "...", "untestable": "the reason"}]}
  "command" is one shell line, run from there, that runs only your tests and prints the name and result of each. "expect" is a short text that its output contains now, and that shows the task's symptom. Each "text" is a few words, and "tests" has the names as the command prints them. Without this file, the repository's checks must run your tests.`;

const CORRECTION = `The files have a reproduction of the task below, which ${REPRODUCTION_MANIFEST} describes if it exists. Another agent has attempted the task without seeing those tests. Its change passes the repository's checks, but fails them as shown below. You cannot see that change, and must not look for it.

Either the change is wrong, or a test has a mistake, such as a misspelt name, a wrong import, a missing helper or faulty set-up.

- If the tests demand what the task asks for, change nothing, and say so. That is the usual case.
- Otherwise correct the mistake, and nothing else. The tests must still fail now, without any change to the code. Do not commit.
- If you drop a test or change an expected value, a person has to decide, so say why.`;

const REVISION = `The files have a reproduction of the task below, which ${REPRODUCTION_MANIFEST} describes if it exists. A person has replied since it was written. Revise the tests so that they demand what the task and the conversation now ask for. Another agent does the task. Your files have none of its work, committed or not, and you must not look for it.

- Change or remove what a reply contradicts, and add tests for what a reply adds. Keep every other test.
- If the replies change nothing that the tests demand, change nothing, and say so.
- Assert only what the task or a person states or clearly implies. Every correct solution must pass.
- Edit only tests, and run them: they must still fail now, because the task is not done. Do not commit.
- Keep "command", "expect" and "requirements" in ${REPRODUCTION_MANIFEST} true of the revised tests.`;

const ANSWERED = `A person has replied since you asked the question below. Write the tests for what the task and the conversation now ask for. Your files have none of the other agent's work, committed or not, and you must not look for it.`;

/**
 * `failure` says why the agent's earlier reproduction was not usable, or is ''. For a correction,
 * it is how the reproduction fails with a change. `continues` means that the agent was interrupted.
 */
export function reproductionPrompt(
  payload: Pick<
    work.AgentPayload,
    'task' | 'checks' | 'checksOmitted' | 'continues' | 'isCorrection' | 'isRevision' | 'question'
  >,
  failure: string,
): string {
  const { task, continues, isCorrection, isRevision, question, ...checks } = payload;
  const instructions =
    isRevision && question === undefined ? REVISION : isCorrection ? CORRECTION : INSTRUCTIONS;
  const parts = [instructions, ...checksText(checks), `Task ${task.id}: ${taskText(task)}`];
  parts.push(...directoryText(task));
  if (question !== undefined) parts.push(`${ANSWERED}\n\n${question}`);
  if (failure !== '') {
    parts.push(
      isCorrection
        ? failure
        : `Your earlier tests are in the files, but were not usable:\n\n${failure}`,
    );
  }
  if (continues === true) {
    parts.push(
      'An earlier attempt was interrupted. Its tests are in the files: continue from there.',
    );
  }
  return parts.join('\n\n');
}
