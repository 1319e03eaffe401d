/**
 * Types and lookups for presets, the agent programs that Skein knows by name. The data is in presets.json, which contains the
 * names of environment variables but never a credential.
 *
 * A "session" here is the program's own conversation, which a later attempt can resume. A "spec" is the description of an agent,
 * with its command line, that a run stores.
 */
import { basename } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { acpPresetName } from '../acp/agent.ts';
import rows from './presets.json' with { type: 'json' };

export interface Preset {
  readonly name: string;
  /** The program and its subcommand. */
  readonly command: readonly string[];
  readonly options: readonly PresetOption[];
  /** The final arguments, where `{prompt}` is the full prompt. If empty, the prompt goes to stdin. */
  readonly message: readonly string[];
  /** Replaces `message` if the prompt is too long for an argument. The prompt is then on stdin and in `{scratch}/prompt.md`. */
  readonly longMessage?: readonly string[];
  /**
   * Recognises a command line that Skein 0.1.0 stored for this preset: it starts with this `command`, and does not contain the
   * argument in `lacks`. That prefix is then replaced by the current command and options.
   */
  readonly released?: { readonly command: readonly string[]; readonly lacks: string };
  /** Arguments inserted before `message` when resuming a session. */
  readonly resume: readonly string[];
  /** Arguments inserted before `message` when not resuming, for a program that accepts an id for its new session. */
  readonly newSession?: readonly string[];
  /**
   * Text that the program prints if the session to resume no longer exists. Nothing was spent then, so the program is restarted
   * with a new session.
   */
  readonly resumeLost: string;
  /** The flag that caps the program's spending, in USD. */
  readonly budgetFlag?: string;
  /** The flag that names a file to edit, for a program that cannot open files itself. */
  readonly fileFlag?: string;
  /** The stop signal after which the program still reports its cost. */
  readonly stopSignal?: 'SIGINT';
  /** The format of the program's output, from which its usage is parsed. */
  readonly usage: work.AgentSpec['usage'];
  /** Glob of the file where the program logs its token usage while it runs, relative to the first folder in `state`. */
  readonly journal?: string;
  /** Environment variables that contain credentials. */
  readonly keys: readonly string[];
  /** The `keys` that are used only if the program's own settings select that provider. Their presence does not imply a login. */
  readonly providerKeys?: readonly string[];
  /** Other environment variables to pass on. A name may end in `*`. */
  readonly variables: readonly string[];
  /** Maps an environment variable to the cloud provider that it selects. The program then needs that cloud's credentials. */
  readonly clouds?: Readonly<Record<string, 'aws' | 'google' | 'azure'>>;
  readonly state: readonly StateFolder[];
  /** Whether the program stores its login in the macOS keychain. */
  readonly usesKeychain?: boolean;
  /** Settings files that must be exposed because the sandbox would hide them. */
  readonly readable?: readonly string[];
  /**
   * Administrator-managed settings files. If such a file exists, the program cannot be given the MCP configuration for Skein's
   * memory tools (`SKEIN_MCP_CONFIG`).
   */
  readonly managedSettings?: readonly string[];
  /**
   * For a program that reads MCP servers only from its settings: where to put the manifest of an extension that adds Skein's
   * memory server. The path is relative to the first folder in `state`, and lies within one of its `preserved` entries.
   */
  readonly mcpExtension?: string;
  /** Name prefixes of files that the program creates for itself at the workspace root. They are not part of the change. */
  readonly litter?: readonly string[];
  /** Instructions for the user: how to install the program, and in `credentials` how to log in. */
  readonly install: string;
  readonly credentials: string;
}

/** A default option. It is omitted if the command line already has the same flag or one listed in `unless`. */
export interface PresetOption {
  /** `{scratch}` expands to a directory outside the workspace that exists for the duration of the attempt. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /**
   * A condition evaluated at each launch. `starting` always holds, and `$NAME` means that the variable is set. An option without
   * a condition becomes part of the stored spec instead.
   */
  readonly when?: 'starting' | 'sandboxed' | 'unsandboxed' | 'resuming' | 'no-repository' | `$${string}`;
  readonly unless?: readonly string[];
  /**
   * For a flag that may be repeated: the option is omitted only if the command line has one of these arguments. This replaces the
   * test for the same flag and for `unless`.
   */
  readonly only?: readonly string[];
}

/** Where the program keeps its login, sessions and settings. It stays writable in the full sandbox. */
export interface StateFolder {
  /** Candidate locations. The first that starts with `~`, or with a `$NAME` that is set, is used. */
  readonly paths: readonly string[];
  readonly isFile?: boolean;
  /** A subfolder that is created in advance, so that concurrently running programs share it. */
  readonly sessions?: string;
  /** File that exists after a login. */
  readonly login?: string;
  /**
   * Files and subfolders that the program would execute or obey the next time that the user starts it, such as hooks. An agent's
   * changes to them are discarded. `.` is the whole folder.
   */
  readonly preserved: readonly string[];
}

export const PRESETS: readonly Preset[] = rows as readonly unknown[] as readonly Preset[];

export function findPreset(name: string): Preset | undefined {
  return PRESETS.find((row) => row.name === name);
}

/** Returns the preset whose variables and state folders an agent uses: its own, or that of the program in an `acp:` command. */
export function presetForAgent({ kind, argv }: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  return kind === 'preset' ? findPreset(basename(argv[0]!)) : kind === 'acp' ? findPreset(acpPresetName(argv) ?? '') : undefined;
}

/**
 * Returns the preset that a user's shell command starts, as in `claude -p {prompt}`. The program needs its login in that case
 * too.
 */
export function presetInShellCommand({ kind, argv }: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  if (kind !== 'shell') return undefined;
  const commands = (argv[2] ?? '').matchAll(/(?:^|[;&|(\n])\s*(?:(?:exec|env|timeout \S+|\w+=\S*)\s+)*([^\s;&|()]+)/g);
  return [...commands].map(([, program]) => findPreset(basename(program!))).find((preset) => preset !== undefined);
}
