/** The command line of a preset: its defaults, the user's flags, which override them, and what depends on the attempt. Pure. */
import type { work } from '../../../../../core/contracts/index.ts';
import type { Preset, PresetOption } from './preset-table.ts';

/** The `argv` of a spec. */
export function presetArgv(preset: Preset, flags: readonly string[]): string[] {
  const defaults = preset.options.filter((option) => option.when === undefined && !isOverridden(option, flags));
  return [...preset.command, ...defaults.flatMap(({ args }) => args), ...flags, ...preset.message];
}

export interface Start {
  /** The last arguments: the preset's `message` or its `longMessage`. */
  readonly message: readonly string[];
  readonly sandbox: work.RunSpec['sandbox'];
  readonly isResuming: boolean;
  readonly isRepository: boolean;
  /** What is left to spend; '' = no cap. */
  readonly usd: string;
  /** Existing files that the task claims by name. */
  readonly files: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** The arguments of one start, with placeholders still in them, and the variables to add. */
export function presetCommand(
  preset: Preset,
  agent: Pick<work.AgentSpec, 'argv' | 'resume'>,
  start: Start,
): { readonly argv: string[]; readonly env: Record<string, string> } {
  const flags = storedFlags(preset, agent.argv);
  const env: Record<string, string> = {};
  const { budgetFlag, fileFlag } = preset;
  // The last one counts, so a lower cap of the user's stays in force.
  if (budgetFlag !== undefined && start.usd !== '' && Number(start.usd) > 0 && !(valueOf(budgetFlag, flags) <= Number(start.usd)))
    flags.push(budgetFlag, start.usd);
  if (fileFlag !== undefined) flags.push(...start.files.map((file) => `${fileFlag}=${file}`));
  for (const option of preset.options) {
    if (!applies(option, start) || isOverridden(option, flags)) continue;
    const args = option.args.map((argument) => argument.replace(/\$(\w+)/, (_, name: string) => start.env[name]!));
    if (option.when === undefined) flags.unshift(...args);
    else flags.push(...args);
    Object.assign(env, option.env);
  }
  const program = [agent.argv[0]!, ...preset.command.slice(1)];
  return {
    argv: [...program, ...flags, ...(start.isResuming ? agent.resume : (preset.newSession ?? [])), ...start.message],
    env,
  };
}

/** Everything between the subcommand and the message. */
function storedFlags({ command, message, released }: Preset, argv: readonly string[]): string[] {
  const isReleased =
    released !== undefined && !argv.includes(released.lacks) && released.command.every((word, i) => argv[i] === word);
  const flags = argv.slice(isReleased ? released.command.length : command.length);
  for (const word of message.toReversed()) if (flags.at(-1) === word) flags.pop();
  return flags;
}

function applies({ when = 'starting' }: PresetOption, start: Start): boolean {
  if (when === 'sandboxed' || when === 'unsandboxed') return (start.sandbox === 'full') === (when === 'sandboxed');
  if (when === 'resuming') return start.isResuming;
  if (when === 'no-repository') return !start.isRepository;
  return when === 'starting' || (start.env[when.slice(1)] ?? '') !== '';
}

function isOverridden({ args, unless = [], only }: PresetOption, flags: readonly string[]): boolean {
  const names = only ?? [...args.slice(0, 1).map((flag) => flag.split('=')[0]!), ...unless];
  return names.some((name) =>
    flags.some(
      (flag) =>
        flag === name ||
        flag.startsWith(`${name}=`) ||
        (name.length === 2 && flag.startsWith(name)) || // -sread-only
        (!name.startsWith('-') && /^--[\w-]+=([^=]*)/.exec(flag)?.[1] === name), // --config=sandbox_mode=read-only
    ),
  );
}

/** NaN when the flag is not given. */
function valueOf(name: string, flags: readonly string[]): number {
  const at = flags.findLastIndex((flag) => flag === name || flag.startsWith(`${name}=`));
  return at < 0 ? Number.NaN : Number(flags[at] === name ? flags[at + 1] : flags[at]!.slice(name.length + 1));
}
