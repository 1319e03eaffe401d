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
   * Describes the older command line that Skein 0.1.0 stored for this preset. A stored command line has that format if it starts
   * with this `command` and does not contain the argument `lacks`. Its prefix is then replaced by the current command and
   * options.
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
  /** The flag that names a file to read, for such a program. */
  readonly readFlag?: string;
  /** The stop signal after which the program still reports its cost. */
  readonly stopSignal?: 'SIGINT';
  /** The format of the program's output, from which its usage is parsed. */
  readonly usage: work.AgentSpec['usage'];
  /** Glob of the file where the program logs its token usage while it runs, relative to the first folder in `state`. */
  readonly journal?: string;
  /** Environment variables that contain credentials. */
  readonly keys: readonly string[];
  /**
   * Those of `keys` that the program uses only if its own settings select their provider. Their presence does not imply a login.
   */
  readonly providerKeys?: readonly string[];
  /** Other environment variables to pass on. A name may end in `*`. */
  readonly variables: readonly string[];
  /** Maps an environment variable to the cloud provider that it selects. The program then needs that cloud's credentials. */
  readonly clouds?: Readonly<Record<string, 'aws' | 'google' | 'azure'>>;
  readonly state: readonly StateFolder[];
  /** Whether the program stores its login in the macOS keychain. */
  readonly usesKeychain?: boolean;
  /**
   * For a program that reports list prices under a subscription too: the one of `keys` that holds a subscription's token, and a
   * regular expression that finds such a login in its login or state file.
   */
  readonly subscription?: { readonly variable: string; readonly marker: string };
  /** Settings files that must be exposed because the sandbox would hide them. */
  readonly readable?: readonly string[];
  /**
   * Administrator-managed settings files. If such a file exists, the program cannot be given the MCP configuration for Skein's
   * memory tools (`SKEIN_MCP_CONFIG`).
   */
  readonly managedSettings?: readonly string[];
  /**
   * For a program that reads MCP servers only from its settings. Skein adds its memory server as an extension, and writes the
   * extension's manifest to this path. The path is relative to the first folder in `state`, and lies within one of that folder's
   * `preserved` entries.
   */
  readonly mcpExtension?: string;
  /** Name prefixes of files that the program creates for itself at the workspace root. They are not part of the change. */
  readonly litter?: readonly string[];
  /** Instructions for the user: how to install the program, and in `credentials` how to log in. */
  readonly install: string;
  readonly credentials: string;
}

/** A default option. It is omitted if the user's command line already has the same flag or one listed in `unless`. */
export interface PresetOption {
  /** `{scratch}` expands to a directory outside the workspace that exists for the duration of the attempt. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Overrides `env` if the attempt has attachments. `{attachments}` is their directory, escaped for a JSON string. */
  readonly attachmentsEnv?: Readonly<Record<string, string>>;
  /**
   * A condition evaluated at each launch. `starting` always holds, and `$NAME` holds if that variable is set. An option without a
   * condition is written into the stored spec once, when the agent is resolved.
   */
  readonly when?: 'starting' | 'sandboxed' | 'unsandboxed' | 'resuming' | 'no-repository' | `$${string}`;
  readonly unless?: readonly string[];
  /**
   * If present, the option is omitted only if the command line has one of these arguments. Its own flag and `unless` are then
   * ignored. This is for flags that may be repeated.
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
   * Entries that are preserved as the user left them: an agent's changes to them are discarded. They are the files and
   * subfolders, such as hooks, that the program would execute or obey the next time that the user starts it. `.` is the whole
   * folder.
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
 * Returns the preset whose program a user's shell command starts, as in `claude -p {prompt}`. The program still needs its login
 * when it is started that way.
 */
export function presetInShellCommand({ kind, argv }: Pick<work.AgentSpec, 'kind' | 'argv'>): Preset | undefined {
  if (kind !== 'shell') return undefined;
  const commands = (argv[2] ?? '').matchAll(/(?:^|[;&|(\n])\s*(?:(?:exec|env|timeout \S+|\w+=\S*)\s+)*([^\s;&|()]+)/g);
  return [...commands].map(([, program]) => findPreset(basename(program!))).find((preset) => preset !== undefined);
}
