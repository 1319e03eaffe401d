/**
 * From a template to the command that runs. A value is one argument or one environment variable, never shell text, so that
 * nothing a task, a check or a file name says can be run. Pure.
 */
import type { work } from '../../../../core/contracts/index.ts';
import { directoryText } from '../task-directory.ts';
import { resultsText } from './results-text.ts';
import { PLACEHOLDER, shellLine } from './shell-line.ts';

export interface CommandValues {
  /** Title and text. */
  readonly task: string;
  /** The claims, one per line. */
  readonly files: string;
  /** What was wrong with the earlier attempts of this task. */
  readonly failure: string;
  readonly workspace: string;
  readonly session: string;
  /** The whole message for a model: task, claims, failures and what is expected. */
  readonly prompt: string;
  readonly scratch: string;
  readonly usd: string;
}

const FAILURE_BYTES_MAX = 48 * 1024; // the task file has the failures whole
/** One argument or variable may hold 128 KiB on Linux, with the words around the value. */
const ARGUMENT_BYTES_MAX = 120 * 1024;

export function fitsArgument(value: string): boolean {
  return Buffer.byteLength(value) <= ARGUMENT_BYTES_MAX;
}

export function taskText(task: work.TaskSpec): string {
  const text = task.text.trim();
  return text === '' || text === task.title ? task.title : `${task.title}\n\n${text}`;
}

export function filesText(task: work.TaskSpec): string {
  return task.claims.join('\n');
}

/** Keeps the newest failures when they do not all fit. */
export function failureText(failures: readonly string[]): string {
  const kept: string[] = [];
  let left = FAILURE_BYTES_MAX;
  for (let i = failures.length - 1; i >= 0 && left > 0; i--) {
    const text = clip(failures[i]!.trim(), left);
    left -= Buffer.byteLength(text);
    kept.unshift(`Attempt ${i + 1}:\n${text}`);
  }
  return kept.join('\n\n');
}

/** What is the same for every task: it comes first, so that servers have read it already. */
const RULE =
  'Work in the current directory and leave the change in the files. Do not commit, push or change git settings: the change is ' +
  'taken from the files and judged by the checks of this repository. Do not skip tests or silence findings; such a change does not land without review.';

const CONTINUES =
  'An earlier attempt at this task was interrupted. Its edits are in the files (see `git status`): continue from there.';

/** From what all tasks share to what changes with each attempt. Begins with a word, never with a dash: a message may be a positional argument. */
export function promptText(task: work.TaskSpec, failure: string, continues = false, dependencies?: work.Dependencies): string {
  const parts = [RULE, `Task ${task.id}: ${taskText(task)}`, ...directoryText(task)];
  if (task.claims.length > 0) parts.push(`Change only files that match one of these:\n${filesText(task)}`);
  if (task.checks.length > 0) parts.push(`These commands must pass afterwards:\n${task.checks.join('\n')}`);
  if (failure !== '') parts.push(`Earlier attempts at this task were rejected. What was wrong:\n\n${failure}`);
  if (continues) parts.push(CONTINUES);
  if (dependencies !== undefined) parts.splice(2, 0, resultsText(dependencies, Infinity));
  return parts.join('\n\n');
}

/** Replaces placeholders in one pass, so that a value that looks like a placeholder stays what it is. */
export function fill(argument: string, values: CommandValues): string {
  return argument.replace(PLACEHOLDER, (_, name: keyof CommandValues) => withoutNul(values[name]));
}

/** The same values for a shell line, which reads them as variables. */
export function variables(values: CommandValues): Record<string, string> {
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

export function commandOf(argv: readonly string[], values: CommandValues): string[] {
  if (argv[0] !== 'sh' || argv[1] !== '-c' || argv[2] === undefined) return argv.map((argument) => fill(argument, values));
  const dashed = new Set((['task', 'files', 'prompt'] as const).filter((name) => values[name].startsWith('-')));
  return ['sh', '-c', shellLine(argv[2], dashed), ...argv.slice(3).map((argument) => fill(argument, values))];
}

function withoutNul(value: string): string {
  return value.replaceAll('\0', '');
}

function clip(text: string, bytes: number): string {
  if (Buffer.byteLength(text) <= bytes) return text;
  return `${Buffer.from(text).subarray(0, bytes).toString('utf8')}\n[cut]`;
}
