/** One invocation of `skein`: finds the command, validates its flags, and only then loads and runs it. */
import { parseFlags } from '../shared/flags.ts';
import { hint } from '../shared/nearest.ts';
import { type ExitCode, fail, styleOf, type Surface, wantsJson } from '../shared/surface.ts';
import type { Problem } from '../../platform/index.ts';
import { COMMANDS, GROUPS } from './commands.ts';
import { ON_CLUSTER } from './help/cluster-flags.ts';

export async function main(args: readonly string[], surface: Surface): Promise<ExitCode> {
  const [name, ...rest] = args;
  const json = wantsJson(surface, args.includes('--json'));
  if (name === undefined || ['help', '--help', '-h'].includes(name))
    return help(rest.find((word) => !word.startsWith('-')) ?? 'help', surface);
  if (['version', '--version', '-V', '-v'].includes(name)) {
    const { skein, node, platform } = surface.versions;
    // Plain text even when piped: `$(skein --version)` is what people write; --json gives the document.
    surface.stdout.write(
      rest.includes('--json') ? `${JSON.stringify({ schema: 'skein.version.v1', skein, node, platform })}\n` : `${skein}\n`,
    );
    return 0;
  }
  if (!Object.hasOwn(COMMANDS, name)) return fail(surface, json, unknownCommand(name));
  const command = COMMANDS[name]!;
  const flags = parseFlags(name, rest, command.flags, command.argumentsMax);
  if (!flags.ok) return fail(surface, json, flags.problem);
  if (flags.value.on('help')) return help(name, surface);
  try {
    const cluster = command.flags['local'] === ON_CLUSTER['local'] ? await import('./home/cluster-commands.ts') : null;
    const done = await cluster?.runInCluster(name, flags.value, surface);
    return done ?? (await (await command.load()).verb(flags.value, surface, COMMANDS));
  } catch (error) {
    const problem = newerFormatProblem(error as Error) ?? fileSystemProblem(error as NodeJS.ErrnoException);
    if (problem === null) throw error;
    return fail(surface, json, problem);
  }
}

function unknownCommand(name: string): Problem {
  const what = `unknown command "${name}"${hint(name, [...Object.keys(COMMANDS), 'help', 'version'])}`;
  return { kind: 'usage', what, details: [], next: 'skein help' };
}

function newerFormatProblem(error: Error): Problem | null {
  const isNewer = [error, error.cause].some((one) => (one as Error | undefined)?.name === 'NewerFormatError');
  return isNewer ? { kind: 'missing', what: error.message, details: [], next: 'upgrade Skein' } : null;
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

/** A file system error that the user can fix. Null for any other error, which may be a bug in Skein. */
function fileSystemProblem({ code = '', path, message }: NodeJS.ErrnoException): Problem | null {
  const next = REMEDIES[code];
  if (next === undefined || path === undefined) return null;
  const why = message.slice(`${code}: `.length, message.lastIndexOf(', '));
  return { kind: 'missing', what: `${path} cannot be used: ${why}`, details: [], next };
}

async function help(name: string, surface: Surface): Promise<ExitCode> {
  const isOverview = name === 'help' || name === 'version';
  if (!isOverview && !Object.hasOwn(COMMANDS, name)) return fail(surface, wantsJson(surface, false), unknownCommand(name));
  const { commandHelp, overview } = await import('./help/text.ts');
  const style = styleOf(surface, surface.stdout);
  const lines = isOverview ? overview(GROUPS, style) : commandHelp(name, COMMANDS[name]!, style);
  surface.stdout.write(`${lines.join('\n')}\n`);
  return 0;
}
