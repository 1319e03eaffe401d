/** The agent programs that Skein knows by name. The rows are data (presets.json) and hold names of variables, never a credential. */
import { basename } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { acpPresetName } from '../acp/agent.ts';
import rows from './presets.json' with { type: 'json' };

export interface Preset {
  readonly name: string;
  /** The program and its subcommand. */
  readonly command: readonly string[];
  readonly options: readonly PresetOption[];
  /** The last arguments; `{prompt}` is the whole message. Empty: the message goes to stdin. */
  readonly message: readonly string[];
  /** In place of `message` for a prompt that is too long for an argument. It is on stdin, and in `{scratch}/prompt.md`. */
  readonly longMessage?: readonly string[];
  /** How specs stored by version 0.1.0 begin, and an argument that they never have. That beginning is replaced by today's options. */
  readonly released?: { readonly command: readonly string[]; readonly lacks: string };
  /** Put before the message when a session is resumed. */
  readonly resume: readonly string[];
  /** Put before the message otherwise, for a program that is told the id of its new session. */
  readonly newSession?: readonly string[];
  /** What it prints when the session is gone; it then starts afresh, because nothing was spent. */
  readonly resumeLost: string;
  /** Caps its own spending, in USD. */
  readonly budgetFlag?: string;
  /** Names a file to edit, for a program that cannot open files itself. */
  readonly fileFlag?: string;
  /** The signal on which it still reports its cost. */
  readonly stopSignal?: 'SIGINT';
  readonly usage: work.AgentSpec['usage'];
  /** Glob, relative to its first state folder, of the file where it records tokens while it runs. */
  readonly journal?: string;
  /** Variables that hold its login. */
  readonly keys: readonly string[];
  /** Those of `keys` that it uses only for a provider in its own settings, so that they do not show a login. */
  readonly providerKeys?: readonly string[];
  /** Its other variables; a name may end in `*`. */
  readonly variables: readonly string[];
  /** By the variable that selects it: a cloud provider whose credentials the program then needs. */
  readonly clouds?: Readonly<Record<string, 'aws' | 'google' | 'azure'>>;
  readonly state: readonly StateFolder[];
  /** On macOS it keeps its login in the keychain. */
  readonly usesKeychain?: boolean;
  /** Its settings files that the sandbox would hide. */
  readonly readable?: readonly string[];
  /** An administrator's files that rule out `SKEIN_MCP_CONFIG`. */
  readonly managedSettings?: readonly string[];
  /** For a program that takes MCP servers only from its settings: a manifest's path in a preserved part of its first state folder. */
  readonly mcpExtension?: string;
  /** Prefixes of names that it leaves at the top of the tree and that are no part of the work. */
  readonly litter?: readonly string[];
  readonly install: string;
  readonly credentials: string;
}

/** A default. It is left out when the command line already has its own flag or one of `unless`. */
export interface PresetOption {
  /** `{scratch}` is a directory outside the tree that lives as long as the attempt. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Without it, the option is part of the stored spec. With it, each start decides; `$NAME` means that the variable is set. */
  readonly when?: 'starting' | 'sandboxed' | 'unsandboxed' | 'resuming' | 'no-repository' | `$${string}`;
  readonly unless?: readonly string[];
  /** In place of `unless`, for a flag that may be repeated: only these override it. */
  readonly only?: readonly string[];
}

/** Where the program keeps its login, sessions and settings. It stays writable in the full sandbox. */
export interface StateFolder {
  /** The first one that starts with `~`, or with a `$NAME` that is set, applies. */
  readonly paths: readonly string[];
  readonly isFile?: boolean;
  /** Subfolder that is created in advance, so that it is shared while programs run. */
  readonly sessions?: string;
  /** File that exists after a login. */
  readonly login?: string;
  /** Entries that the program runs or obeys in the user's next session. Changes to them are discarded; `.` is the whole folder. */
  readonly preserved: readonly string[];
}

export const PRESETS: readonly Preset[] = rows as readonly unknown[] as readonly Preset[];

export function presetOf(name: string): Preset | undefined {
  return PRESETS.find((row) => row.name === name);
}

/** The preset whose variables and state folders an agent uses: its own, or that of the program behind an ACP command. */
export function presetBehind({ kind, argv }: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  return kind === 'preset' ? presetOf(basename(argv[0]!)) : kind === 'acp' ? presetOf(acpPresetName(argv) ?? '') : undefined;
}

/** The preset whose program a user's shell line starts, as in `claude -p {prompt}`. It needs its login there too. */
export function presetStartedBy({ kind, argv }: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  if (kind !== 'shell') return undefined;
  const commands = (argv[2] ?? '').matchAll(/(?:^|[;&|(\n])\s*(?:(?:exec|env|timeout \S+|\w+=\S*)\s+)*([^\s;&|()]+)/g);
  return [...commands].map(([, program]) => presetOf(basename(program!))).find((preset) => preset !== undefined);
}
