/**
 * Builds an agent's prompt, and expands the placeholders such as `{task}` in its command template.
 * Values are passed as arguments or environment variables, never as shell text, so task text, check
 * output and file names cannot inject commands. Does no I/O.
 */
import type { work } from '../../contracts/index.ts';
import { HOW_TO_STATE_DECISIONS } from './decision-record.ts';
import { directoryText } from './task-directory.ts';
import { earlierDecisionsText, resultsText } from './results-text.ts';
import { PLACEHOLDER, shellLine } from './shell-line.ts';

/** The value of each placeholder. */
export interface CommandValues {
  /** The task's title and text. */
  readonly task: string;
  /** The task's claims (globs of the paths that it may change), one per line. */
  readonly files: string;
  /** What was wrong with the earlier attempts of this task. */
  readonly failure: string;
  readonly workspace: string;
  /** The id of the agent's own session to resume, or ''. */
  readonly session: string;
  /** The full prompt for a model: instructions, task, claims, checks and earlier failures. */
  readonly prompt: string;
  /** A directory for the attempt's files outside the workspace. */
  readonly scratch: string;
  /** The attempt's budget in dollars, or '' if it has none. */
  readonly usd: string;
}

// The limit for the failures of earlier attempts in a prompt. The JSON file that describes the task
// to the agent has them in full.
const FAILURE_BYTES_MAX = 48 * 1024;
/**
 * Linux limits one argument or variable to 128 KiB. This leaves space for the text around the
 * value.
 */
const ARGUMENT_BYTES_MAX = 120 * 1024;

export function fitsArgument(value: string): boolean {
  return Buffer.byteLength(value) <= ARGUMENT_BYTES_MAX;
}

export function taskText(task: work.TaskSpec): string {
  const text = task.text.trim();
  return text === '' || text === task.title ? task.title : `${task.title}\n\n${text}`;
}

/** Returns the paragraph with the plan that the task is part of, or ''. */
export function planText({ id, plan }: work.TaskSpec): string {
  if (plan === undefined) return '';
  return `Task ${id} is one part of the plan below. The plan's decisions and limits apply to it. Its other parts are not this task.\n\n<plan>\n${plan}\n</plan>`;
}

export function filesText(task: work.TaskSpec): string {
  return task.claims.join('\n');
}

/**
 * Formats the failures of earlier attempts, oldest first. Keeps the newest if they do not all fit.
 * They have no numbers, because a failure's position is not its attempt's number: reproductions and
 * interrupted attempts are numbered too.
 */
export function failureText(failures: readonly string[]): string {
  const kept: string[] = [];
  let left = FAILURE_BYTES_MAX;
  for (let i = failures.length - 1; i >= 0 && left > 0; i--) {
    const text = clip(failures[i]!.trim(), left);
    left -= Buffer.byteLength(text);
    kept.unshift(`An earlier attempt:\n${text}`);
  }
  return kept.join('\n\n');
}

/**
 * Instructions shared by all tasks. They come first so that the provider's prompt cache can reuse
 * them.
 */
const SHARED_INSTRUCTIONS =
  'Work in the current directory and leave the change in the files. Do not commit, push or change git settings: the change is ' +
  'taken from the files and judged by the checks of this repository. Do not skip tests or silence findings; such a change does not land without review. ' +
  'Deal with the cause, so that the sibling cases that the task implies work too. Keep all behaviour that the task does not ask to change. ' +
  'If the task changes behaviour, add a test that fails without your change and passes with it, within the files that you may change.';

/**
 * It has no question mark itself, because an agent that echoes its prompt would otherwise seem to
 * ask.
 */
const HOW_TO_ASK =
  'If you cannot do the task without an answer from a person, change no files, and make your last message the question, with a question mark. ' +
  'The task then waits for the reply.';

export const RESUME_NOTE =
  'An earlier attempt at this task was interrupted. Its edits are in the files (see `git status`): continue from there.';

/**
 * Builds the prompt, ordered from text shared by all tasks to text that changes with each attempt.
 * It never starts with a dash, because it may be passed as a positional argument. `continues` means
 * that the workspace has the edits of an interrupted attempt. `dependencies` has the results of the
 * tasks that this task depends on, and `earlier` the decisions of its earlier attempts.
 */
export function promptText(
  task: work.TaskSpec,
  failure: string,
  {
    continues = false,
    mayAsk,
    dependencies,
    earlier,
    ...checks
  }: Pick<
    work.AgentPayload,
    | 'continues'
    | 'mayAsk'
    | 'dependencies'
    | 'earlier'
    | 'checks'
    | 'checksOmitted'
    | 'servicesText'
  > = {},
): string {
  const parts = [
    [
      `${SHARED_INSTRUCTIONS} ${HOW_TO_STATE_DECISIONS}`,
      ...checksText(checks),
      ...(mayAsk === true ? [HOW_TO_ASK] : []),
    ].join('\n\n'),
    `Task ${task.id}: ${taskText(task)}`,
    ...directoryText(task),
  ];
  if (task.claims.length > 0) {
    parts.push(`Change only files that match one of these:\n${filesText(task)}`);
  }
  if (task.checks.length > 0) {
    parts.push(`These commands must pass afterwards:\n${task.checks.join('\n')}`);
  }
  if (failure !== '') {
    parts.push(`Earlier attempts at this task were rejected. What was wrong:\n\n${failure}`);
  }
  if (earlier !== undefined) parts.push(earlierDecisionsText(earlier));
  if (continues) parts.push(RESUME_NOTE);
  if (dependencies !== undefined) parts.splice(2, 0, resultsText(dependencies, Infinity));
  return parts.join('\n\n');
}

/**
 * Returns the paragraph that names the checks, as `withRunnableChecks` words them, or nothing if
 * there are none.
 */
export function checksText({
  checks = [],
  checksOmitted = 0,
  servicesText,
}: Pick<work.AgentPayload, 'checks' | 'checksOmitted' | 'servicesText'>): string[] {
  const lines = checks.map(({ command }) => command);
  if (checksOmitted > 0) lines.push(`and ${checksOmitted} more`);
  const named =
    lines.length === 0
      ? []
      : [`The checks of this repository, run from its top:\n${lines.join('\n')}`];
  return servicesText === undefined ? named : [...named, servicesText];
}

/**
 * Replaces placeholders in one pass, so a value that itself looks like a placeholder is not
 * expanded.
 */
export function fillPlaceholders(argument: string, values: CommandValues): string {
  return argument.replace(PLACEHOLDER, (_, name: keyof CommandValues) => withoutNul(values[name]));
}

/** Returns the values as environment variables, which is how a shell command line reads them. */
export function commandVariables(values: CommandValues): Record<string, string> {
  return {
    SKEIN_TASK: withoutNul(values.task),
    SKEIN_FILES: withoutNul(values.files),
    SKEIN_FAILURE: withoutNul(values.failure),
    SKEIN_WORKSPACE: values.workspace,
    SKEIN_SESSION: withoutNul(values.session),
    SKEIN_PROMPT: withoutNul(values.prompt),
    SKEIN_SCRATCH: values.scratch,
    SKEIN_USD: values.usd,
  };
}

/**
 * Expands the placeholders in `argv`. In an `sh -c` script they become references to environment
 * variables.
 */
export function expandCommand(argv: readonly string[], values: CommandValues): string[] {
  if (argv[0] !== 'sh' || argv[1] !== '-c' || argv[2] === undefined) {
    return argv.map((argument) => fillPlaceholders(argument, values));
  }
  // The placeholders whose value starts with a dash, so that a program could mistake it for an
  // option.
  const dashed = new Set(
    (['task', 'files', 'prompt'] as const).filter((name) => values[name].startsWith('-')),
  );
  return [
    'sh',
    '-c',
    shellLine(argv[2], dashed),
    ...argv.slice(3).map((argument) => fillPlaceholders(argument, values)),
  ];
}

function withoutNul(value: string): string {
  return value.replaceAll('\0', '');
}

function clip(text: string, bytes: number): string {
  if (Buffer.byteLength(text) <= bytes) return text;
  return `${Buffer.from(text).subarray(0, bytes).toString('utf8')}\n[cut]`;
}
