/**
 * Builds the command line of a preset (a known agent program) from its defaults, the user's flags
 * and the options that depend on the attempt. The user's flags override the defaults. Does no I/O.
 */
import type { work } from '../../../contracts/index.ts';
import type { Preset } from './preset-table.ts';
import type { PresetOption } from './traits.ts';
import { hasOwnTokenPrice } from '../cost/call-tally.ts';
import { replacedCommand } from '../../../../../migrations/features/runs/agents/io/presets/preset-commands.ts';

/**
 * Returns the `argv` to store in the agent's spec. Options that depend on the attempt are added by
 * `presetCommand`.
 */
export function presetArgv(preset: Preset, flags: readonly string[]): string[] {
  const defaults = preset.options.filter(
    (option) => option.when === undefined && !isOverridden(option, flags),
  );
  return [...preset.command, ...defaults.flatMap(({ args }) => args), ...flags, ...preset.message];
}

/** Stands for the budget in a plan, which is made before any attempt has one. */
export const UNKNOWN_BUDGET = '{usd}';

export interface PresetLaunchContext {
  /**
   * The last arguments, which pass the prompt: the preset's `message`, or its `longMessage` for a
   * prompt that is too long for an argument.
   */
  readonly message: readonly string[];
  readonly sandbox: work.RunSpec['sandbox'];
  readonly isResuming: boolean;
  readonly isRepository: boolean;
  /** The remaining budget in USD, or '' for no cap. */
  readonly usd: string;
  /** The existing files that the task's claims name exactly, without a glob. */
  readonly files: readonly string[];
  /** The paths of the attempt's attachments. */
  readonly attachments?: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/**
 * Returns the arguments for one launch, with placeholders unexpanded, and the environment variables
 * to add.
 */
export function presetCommand(
  preset: Preset,
  agent: Pick<work.AgentSpec, 'argv' | 'resume' | 'prices'>,
  launch: PresetLaunchContext,
): { readonly argv: string[]; readonly env: Record<string, string> } {
  const flags = storedFlags(preset, agent.argv);
  const { budgetFlag, fileFlag, readFlag } = preset;
  // If the user declared a token price, the program would still count at its own prices.
  if (
    budgetFlag !== undefined &&
    !hasOwnTokenPrice(agent) &&
    passesBudget(budgetFlag, flags, launch.usd)
  ) {
    flags.push(budgetFlag, launch.usd);
  }
  if (fileFlag !== undefined) flags.push(...launch.files.map((file) => `${fileFlag}=${file}`));
  if (readFlag !== undefined) {
    flags.push(...(launch.attachments ?? []).map((file) => `${readFlag}=${file}`));
  }

  const env: Record<string, string> = {};
  for (const option of preset.options) {
    if (!applies(option, launch) || isOverridden(option, flags)) continue;
    const args = option.args.map((argument) =>
      argument.replace(/\$(\w+)/, (_, name: string) => launch.env[name]!),
    );
    // Unconditional defaults go before the user's flags, as in `presetArgv`.
    if (option.when === undefined) flags.unshift(...args);
    else flags.push(...args);

    Object.assign(env, option.env);
    const directory = launch.env['SKEIN_ATTACHMENTS'];
    if (directory === undefined) continue;
    for (const [name, value] of Object.entries(option.attachmentsEnv ?? {})) {
      env[name] = value.replace('{attachments}', () => JSON.stringify(directory).slice(1, -1));
    }
  }

  const program = [agent.argv[0]!, ...preset.command.slice(1)];
  const session = launch.isResuming ? agent.resume : (preset.newSession ?? []);
  return { argv: [...program, ...flags, ...session, ...launch.message], env };
}

/**
 * Whether to pass the remaining budget. It is not passed if the user's flags already set a lower
 * cap: the last occurrence of the flag wins, so adding it would raise that cap.
 */
function passesBudget(budgetFlag: string, flags: readonly string[], usd: string): boolean {
  const hasBudget = usd === UNKNOWN_BUDGET || Number(usd) > 0;
  // An absent flag gives NaN, so the comparison is false.
  const hasLowerCap = numericFlagValue(budgetFlag, flags) <= Number(usd);
  return hasBudget && !hasLowerCap;
}

/**
 * Returns the arguments of the program's interactive mode: its own options for that, and the user's
 * flags.
 */
export function interactiveCommand(
  preset: Preset,
  { argv }: work.AgentSpec,
  sandbox: work.RunSpec['sandbox'],
): string[] {
  const flags = storedFlags(preset, argv);
  for (const { when, args } of preset.options) {
    if (when === undefined && args.every((word, i) => flags[i] === word)) {
      flags.splice(0, args.length);
    }
  }

  const launch = {
    message: [],
    sandbox,
    isResuming: false,
    isRepository: true,
    usd: '',
    files: [],
    env: {},
  };
  const options = preset.interactive.filter(
    (option) => applies(option, launch) && !isOverridden(option, flags),
  );
  return [argv[0]!, ...options.flatMap(({ args }) => args), ...flags];
}

/**
 * Extracts the flags from a stored `argv`: everything between the subcommand and the prompt
 * arguments.
 */
function storedFlags({ name, command, message }: Preset, argv: readonly string[]): string[] {
  const flags = argv.slice((replacedCommand(name, argv) ?? command).length);
  for (const word of message.toReversed()) if (flags.at(-1) === word) flags.pop();
  return flags;
}

/**
 * Whether an option's `when` condition holds for this launch. `starting` always holds, and `$NAME`
 * holds if that variable is set.
 */
function applies({ when = 'starting' }: PresetOption, launch: PresetLaunchContext): boolean {
  if (when === 'sandboxed' || when === 'unsandboxed') {
    return (launch.sandbox === 'full') === (when === 'sandboxed');
  }
  if (when === 'resuming') return launch.isResuming;
  if (when === 'no-repository') return !launch.isRepository;
  return when === 'starting' || (launch.env[when.slice(1)] ?? '') !== '';
}

/**
 * Whether the user's `flags` override a default option. Normally they do if they contain the
 * option's own flag or a name in its `unless` list. If the option has an `only` list, just the
 * names in that list override it.
 */
function isOverridden(
  { args, unless = [], only }: PresetOption,
  flags: readonly string[],
): boolean {
  const names = only ?? [...args.slice(0, 1).map((flag) => flag.split('=')[0]!), ...unless];
  return names.some((name) => flags.some((flag) => flagSets(flag, name)));
}

function flagSets(flag: string, name: string): boolean {
  if (flag === name || flag.startsWith(`${name}=`)) return true;
  // A short flag joined to its value, such as -sread-only.
  if (name.length === 2 && flag.startsWith(name)) return true;
  // A setting inside a flag's value, such as sandbox_mode in --config=sandbox_mode=read-only.
  return !name.startsWith('-') && /^--[\w-]+=([^=]*)/.exec(flag)?.[1] === name;
}

/** Returns the numeric value of the flag's last occurrence, or NaN if it is absent. */
function numericFlagValue(name: string, flags: readonly string[]): number {
  const at = flags.findLastIndex((flag) => flag === name || flag.startsWith(`${name}=`));
  const flag = flags[at];
  if (flag === undefined) return Number.NaN;
  return Number(flag === name ? flags[at + 1] : flag.slice(name.length + 1));
}
