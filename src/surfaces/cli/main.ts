/** One call of `skein`: the verb is found, its flags are checked, its code is loaded, and only then anything happens. */
import { parseFlags } from '../shared/flags.ts';
import { hint } from '../shared/nearest.ts';
import { type ExitCode, fail, styleOf, type Surface, wantsJson } from '../shared/surface.ts';
import type { Problem } from '../../platform/index.ts';
import { VERBS } from './commands.ts';

export async function main(args: readonly string[], surface: Surface): Promise<ExitCode> {
  const [first, ...rest] = args;
  const json = wantsJson(surface, args.includes('--json'));
  if (first === undefined || ['help', '--help', '-h'].includes(first))
    return help(rest.find((word) => !word.startsWith('-')) ?? null, surface);
  if (['version', '--version', '-V', '-v'].includes(first)) {
    const { skein, node, platform } = surface.versions;
    // Plain text even when piped: `$(skein --version)` is what people write; --json gives the document.
    surface.stdout.write(
      rest.includes('--json') ? `${JSON.stringify({ schema: 'skein.version.v1', skein, node, platform })}\n` : `${skein}\n`,
    );
    return 0;
  }
  const verb = Object.hasOwn(VERBS, first) ? VERBS[first] : undefined;
  if (verb === undefined) {
    const what = `skein has no verb "${first}"${hint(first, [...Object.keys(VERBS), 'help', 'version'])}`;
    return fail(surface, json, { kind: 'usage', what, details: [], next: 'skein help' });
  }
  const flags = parseFlags(first, rest, verb.flags, verb.wordsMax);
  if (!flags.ok) return fail(surface, json, flags.problem);
  if (flags.value.on('help')) return help(first, surface);
  const loaded = await verb.load();
  try {
    return await loaded.verb(flags.value, surface);
  } catch (error) {
    const problem = refusalOf(error as NodeJS.ErrnoException);
    if (problem === null) throw error;
    return fail(surface, json, problem);
  }
}

const [MAY_NOT, NO_ROOM, IN_THE_WAY] = ['let this user write there', 'free some room there', 'move away what lies there'];
const NEXT: Readonly<Record<string, string>> = {
  EACCES: MAY_NOT,
  EPERM: MAY_NOT,
  EROFS: 'work in a copy on a disk that can be written',
  ENOSPC: NO_ROOM,
  EDQUOT: NO_ROOM,
  EEXIST: IN_THE_WAY,
  ENOTDIR: IN_THE_WAY,
};

/** What the machine refuses is no defect of Skein. null: it may be one. */
function refusalOf({ code = '', path, message }: NodeJS.ErrnoException): Problem | null {
  const next = NEXT[code];
  if (next === undefined || path === undefined) return null;
  const why = message.slice(`${code}: `.length, message.lastIndexOf(', '));
  return { kind: 'missing', what: `${path} cannot be used: ${why}`, details: [], next };
}

async function help(verb: string | null, surface: Surface): Promise<ExitCode> {
  if (verb !== null && !Object.hasOwn(VERBS, verb)) {
    const what = `skein has no verb "${verb}"${hint(verb, Object.keys(VERBS))}`;
    return fail(surface, wantsJson(surface, false), { kind: 'usage', what, details: [], next: 'skein help' });
  }
  const { helpText } = await import('./help.ts');
  surface.stdout.write(`${helpText(verb, styleOf(surface, surface.stdout)).join('\n')}\n`);
  return 0;
}
