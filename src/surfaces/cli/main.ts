/**
 * One invocation of `skein`: finds the command, validates its flags, and only then loads and runs
 * it. `Surface` provides the streams, environment and signals.
 *
 * A `Problem` is an error for the user: `what` failed, what to do `next`, and a `kind` that sets
 * the exit code. `fail` prints a problem. `conclude` prints a command's result, or the problem that
 * it threw.
 */
import { hint } from '../../core/kernel/edit-distance.ts';
import { checkSubcommandFlags, type Parsed, parseFlags } from '../shared/flags.ts';
import {
  conclude,
  type ExitCode,
  fail,
  streamStyle,
  type Surface,
  wantsJson,
} from '../shared/surface.ts';
import type { Problem } from '../../platform/index.ts';
import { COMMANDS, EVERYDAY, GROUPS, REMOVED, SUGGESTIONS } from './commands.ts';
import type { Command } from './help/command.ts';

export async function main(args: readonly string[], surface: Surface): Promise<ExitCode> {
  const [name = 'help', ...rest] = args;
  const json = wantsJson(surface, args.includes('--json'));
  if (['help', '--help', '-h'].includes(name)) {
    const topic = rest.find((each) => !each.startsWith('-')) ?? 'help';
    return help(topic, surface, rest.includes('--all'));
  }
  if (['version', '--version', '-V', '-v'].includes(name)) {
    const { skein, node, platform } = surface.versions;
    // Plain text even when piped, because scripts use `$(skein --version)`. `--json` prints the
    // document.
    surface.stdout.write(
      rest.includes('--json')
        ? `${JSON.stringify({ schema: 'skein.version.v1', skein, node, platform })}\n`
        : `${skein}\n`,
    );
    return 0;
  }
  if (!Object.hasOwn(COMMANDS, name)) return fail(surface, json, unknownCommand(name));
  const command = COMMANDS[name]!;
  const flags = parseFlags(name, rest, command.flags, command.argumentsMax);
  if (!flags.ok) {
    const givenFlags = rest
      .filter((word) => word.startsWith('--'))
      .map((word) => `${name} ${word}`);
    return fail(
      surface,
      json,
      removedProblem([`${name} ${rest[0]}`, ...givenFlags]) ?? flags.problem,
    );
  }
  if (flags.value.on('help')) return help(name, surface);
  const misuse = subcommandProblem(name, command, flags.value);
  if (misuse !== null) return fail(surface, json, misuse);
  try {
    const handler = await command.load();
    const commandResult = Promise.resolve().then(() =>
      handler(flags.value, withSandboxFlag(surface, flags.value), COMMANDS),
    );
    return await conclude(surface, wantsJson(surface, flags.value.on('json')), commandResult);
  } catch (error) {
    const problem =
      newerFormatProblem(error as Error) ??
      encodingProblem(error as Error) ??
      fileSystemProblem(error as NodeJS.ErrnoException);
    if (problem === null) throw error;
    return fail(surface, json, problem);
  }
}

/** With `--no-sandbox`, every repository that the command opens has the sandbox turned off. */
function withSandboxFlag(surface: Surface, flags: Parsed): Surface {
  if (!flags.on('no-sandbox')) return surface;
  return {
    ...surface,
    openRuns: (cwd, options) => surface.openRuns(cwd, { ...options, sandbox: false }),
  };
}

/** A subcommand that is unknown, and was not removed, is left to the command's handler. */
function subcommandProblem(
  name: string,
  { subcommands = [], flags }: Command,
  parsed: Parsed,
): Problem | null {
  const known = subcommands.map(([form]) => form.split(' ')[0]!);
  const [subcommand = known[0]] = parsed.words;
  if (subcommand === undefined) return null;
  if (!known.includes(subcommand)) return removedProblem([`${name} ${subcommand}`]);
  const checked = checkSubcommandFlags(name, subcommand, flags, parsed);
  return checked.ok ? null : checked.problem;
}

function removedProblem(forms: readonly string[]): Problem | null {
  const form = forms.find((each) => REMOVED.has(each));
  return form === undefined
    ? null
    : { kind: 'usage', what: `skein ${form} was removed`, details: [], next: REMOVED.get(form)! };
}

function unknownCommand(name: string): Problem {
  const known = [...Object.keys(COMMANDS), 'help', 'version'];
  const suggestion = SUGGESTIONS.has(name)
    ? `; did you mean ${SUGGESTIONS.get(name)}?`
    : hint(name, known);
  const what = `unknown command "${name}"${suggestion}`;
  return removedProblem([name]) ?? { kind: 'usage', what, details: [], next: 'skein help --all' };
}

/**
 * If the error says that data was written by a newer version of Skein, returns it as a problem.
 * Otherwise returns null.
 */
function newerFormatProblem(error: Error): Problem | null {
  const isNewer = [error, error.cause].some(
    (one) => (one as Error | undefined)?.name === 'NewerFormatError',
  );
  return isNewer
    ? { kind: 'missing', what: error.message, details: [], next: 'upgrade Skein' }
    : null;
}

/** Tests the error's name, because importing its class would slow every start. */
function encodingProblem({ name, message }: Error): Problem | null {
  return name === 'EncodingError' ? { kind: 'usage', what: message, details: [], next: '' } : null;
}

const NO_PERMISSION = 'give this user read and write permission for that path';
const NO_SPACE = 'free some space on that disk';
const OCCUPIED = 'move or remove the file that is in the way';
const REMEDIES: Readonly<Record<string, string>> = {
  EACCES: NO_PERMISSION,
  EPERM: NO_PERMISSION,
  EROFS: 'work in a copy on a writable disk',
  ENOSPC: NO_SPACE,
  EDQUOT: NO_SPACE,
  EEXIST: OCCUPIED,
  ENOTDIR: OCCUPIED,
};

/**
 * If the user can fix this file system error, returns it as a problem. Returns null for any other
 * error, which may be a bug in Skein.
 */
function fileSystemProblem({ code = '', path, message }: NodeJS.ErrnoException): Problem | null {
  const next = REMEDIES[code];
  if (next === undefined || path === undefined) return null;
  // Node's message has the form `CODE: reason, syscall 'path'`. Keep only the reason.
  const why = message.slice(`${code}: `.length, message.lastIndexOf(', '));
  return { kind: 'missing', what: `${path} cannot be used: ${why}`, details: [], next };
}

async function help(name: string, surface: Surface, isAll = false): Promise<ExitCode> {
  const isOverview = name === 'help' || name === 'version';
  if (!isOverview && !Object.hasOwn(COMMANDS, name)) {
    return fail(surface, wantsJson(surface, false), unknownCommand(name));
  }
  const { commandHelp, fullOverview, overview } = await import('./help/text.ts');
  const style = streamStyle(surface, surface.stdout);
  const lines = !isOverview
    ? commandHelp(name, COMMANDS[name]!, style)
    : isAll
      ? fullOverview(GROUPS, style)
      : overview(EVERYDAY, COMMANDS, style);
  surface.stdout.write(`${lines.join('\n')}\n`);
  return 0;
}
