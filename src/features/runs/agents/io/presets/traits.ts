/**
 * What each file in programs/ declares about its agent program. No trait is optional, so that an
 * omission fails to compile. A preset contains the names of environment variables, but never a
 * credential.
 *
 * A "session" here is the program's own conversation, which a later attempt can resume. A "spec" is
 * the description of an agent, with its command line, that a run stores.
 */
import type { CallTally } from '../cost/call-tally.ts';
import type { Fields } from '../json-fields.ts';
import type { AgentError } from '../provider-errors.ts';
import type { TranscriptEntry } from '../transcript/events.ts';
import type { Sink } from '../transcript/formats.ts';
import type { JournalReader, MutableUsage } from '../usage-state.ts';

export interface PresetTraits {
  /** The program and its subcommand. */
  readonly command: readonly string[];
  readonly options: readonly PresetOption[];
  /**
   * The options of its interactive mode, which has no subcommand and no prompt. With a `{session}`,
   * its `journal` is read.
   */
  readonly interactive: readonly PresetOption[];
  /**
   * The files and directories at the top of a repository that it reads, and that users often keep
   * out of git.
   */
  readonly localSettings: readonly string[];
  /**
   * The final arguments, where `{prompt}` is the full prompt. If empty, the prompt goes to stdin.
   */
  readonly message: readonly string[];
  /**
   * Replaces `message` if the prompt is too long for an argument. The prompt is then on stdin and
   * in `{scratch}/prompt.md`.
   */
  readonly longMessage: readonly string[] | undefined;
  /** Arguments inserted before `message` when resuming a session. */
  readonly resume: readonly string[];
  /**
   * Arguments inserted before `message` when not resuming, for a program that accepts an id for its
   * new session.
   */
  readonly newSession: readonly string[] | undefined;
  /**
   * Text that the program prints if the session to resume no longer exists. Nothing was spent then,
   * so the program is restarted with a new session.
   */
  readonly resumeLost: string;
  /** The flag that caps the program's spending, in USD. */
  readonly budgetFlag: string | undefined;
  /** The flag that names a file to edit, for a program that cannot open files itself. */
  readonly fileFlag: string | undefined;
  /** The flag that names a file to read, for such a program. */
  readonly readFlag: string | undefined;
  /** The stop signal after which the program still reports its cost. */
  readonly stopSignal: 'SIGINT' | undefined;
  /**
   * Glob of the file where the program logs its token usage while it runs, relative to the first
   * folder in `state`.
   */
  readonly journal: string | undefined;
  /**
   * Finds the model that the user selected, for a program that reports no cost. By default, only
   * its flag is read.
   */
  readonly selectedModel: ((settings: ProgramSettings) => SelectedModel) | undefined;
  /** Environment variables that contain credentials. */
  readonly keys: readonly string[];
  /**
   * Those of `keys` that the program uses only if its own settings select their provider. Their
   * presence does not imply a login.
   */
  readonly providerKeys: readonly string[] | undefined;
  /** Other environment variables to pass on. A name may end in `*`. */
  readonly variables: readonly string[];
  /**
   * Maps an environment variable to the cloud provider that it selects. The program then needs that
   * cloud's credentials.
   */
  readonly clouds: Readonly<Record<string, 'aws' | 'google' | 'azure'>> | undefined;
  readonly state: readonly StateFolder[];
  /**
   * Variables that move directories which the program otherwise keeps where the macOS sandbox
   * forbids writing. `{temp}` and `{cache}` are the attempt's own directories.
   */
  readonly directories: Readonly<Record<string, string>> | undefined;
  /**
   * For a program that runs commands only in the full sandbox: the flags to suggest elsewhere, and
   * all flags with that effect.
   */
  readonly commands: { readonly allow: string; readonly allowedBy: RegExp } | undefined;
  /** The paid calls that appear neither in the program's output nor in its `journal`. */
  readonly uncountedCalls: string | undefined;
  /**
   * Changes the program's final environment so that it makes no paid call that it would not report.
   */
  readonly countableEnvironment?: (
    env: Readonly<Record<string, string>>,
  ) => Readonly<Record<string, string>>;
  /**
   * Whether the program may store its login in the macOS keychain, which the sandbox hides from all
   * others.
   */
  readonly usesKeychain: boolean;
  /**
   * What to do after a login error, for a program whose login is in the Linux credential store,
   * which the sandbox hides.
   */
  readonly hiddenLoginRemedy: string | undefined;
  /**
   * For a program that reports list prices under a subscription too: the one of `keys` that holds a
   * subscription's token, and a regular expression that finds such a login in its login or state
   * file.
   */
  readonly subscription: { readonly variable: string; readonly marker: string } | undefined;
  /** Settings files that must be exposed because the sandbox would hide them. */
  readonly readable: readonly string[] | undefined;
  /**
   * Administrator-managed settings files. If such a file exists, the program cannot be given the
   * MCP configuration for Skein's memory tools (`SKEIN_MCP_CONFIG`).
   */
  readonly managedSettings: readonly string[] | undefined;
  /**
   * The files that may name its model server or proxy. A bare name is a `preserved` file of a state
   * folder, `./` is the user's checkout, and `$NAME` is a variable with a path.
   */
  readonly endpointFiles: readonly string[];
  /**
   * For a program that reads MCP servers only from its settings. Skein adds its memory server as an
   * extension, and writes the extension's manifest to this path. The path is relative to the first
   * folder in `state`, and lies within one of that folder's `preserved` entries.
   */
  readonly mcpExtension: string | undefined;
  /**
   * Name prefixes of files that the program creates for itself at the workspace root. They are not
   * part of the change.
   */
  readonly litter: readonly string[] | undefined;
  /** Instructions for the user: how to install the program, and in `credentials` how to log in. */
  readonly install: string;
  readonly credentials: string;
  readonly output: OutputTraits;
}

export interface ProgramSettings {
  /** The value of `--model`. */
  readonly flag: string | null;
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Returns a file of the first folder in `state`, or '' if it is missing. */
  readonly read: (file: string) => string;
}

export type SelectedModel = Readonly<
  Partial<Record<'model' | 'provider' | 'baseUrl', string | null | undefined>>
>;

/**
 * How to read what a program prints. These functions ignore unknown events, and never throw on
 * malformed input.
 */
export interface OutputTraits {
  /**
   * Collects cost, tokens, session id and errors in `state`. A value that was not reported stays
   * null, never 0.
   */
  readonly usageParser: (state: MutableUsage) => (line: string) => void;
  /** Whether the program always reports a cost, but only when it ends. */
  readonly reportsCostAtEnd: boolean;
  /**
   * Adds the calls in one file of the preset's `journal` to `calls`, from the time `since` in
   * ISO 8601.
   */
  readonly journalReader: ((calls: CallTally, since: string) => JournalReader) | null;
  /** If true, the printed token count replaces the journal's when it is larger. */
  readonly journalOmitsCalls: boolean;
  readonly exitsZeroOnError: boolean;
  /**
   * Interprets an exit code other than 0, given the error that was parsed. Returns null if the code
   * adds nothing.
   */
  readonly exitError:
    | ((
        exitCode: number | null,
        error: AgentError | null,
        stderr: readonly string[],
      ) => AgentError | null)
    | null;
  /**
   * Describes the tool call in a line, if any, for loop detection. Repeats must compare equal, so
   * it omits ids and times.
   */
  readonly describeAction: (line: string) => string | null;
  /** Translates JSON events into transcript entries. Null if the program prints plain text. */
  readonly eventTranscriber: ((sink: Sink) => (event: Fields) => void) | null;
  /** Translates a plain-text status line from either stream. */
  readonly transcribeLine: ((line: string) => TranscriptEntry | null) | null;
}

/**
 * A default option. It is omitted if the user's command line already has the same flag or one
 * listed in `unless`.
 */
export interface PresetOption {
  /**
   * `{scratch}` expands to a directory outside the workspace that exists for the duration of the
   * attempt.
   */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Overrides `env` if the attempt has attachments. `{attachments}` is their directory, escaped for
   * a JSON string.
   */
  readonly attachmentsEnv?: Readonly<Record<string, string>>;
  /**
   * A condition evaluated at each launch. `starting` always holds, and `$NAME` holds if that
   * variable is set. An option without a condition is written into the stored spec once, when the
   * agent is resolved.
   */
  readonly when?:
    | 'starting'
    | 'sandboxed'
    | 'unsandboxed'
    | 'resuming'
    | 'no-repository'
    | `$${string}`;
  readonly unless?: readonly string[];
  /**
   * If present, the option is omitted only if the command line has one of these arguments. Its own
   * flag and `unless` are then ignored. This is for flags that may be repeated.
   */
  readonly only?: readonly string[];
}

/**
 * Where the program keeps its login, sessions and settings. It stays writable in the full sandbox.
 */
export interface StateFolder {
  /**
   * Candidate locations. The first that starts with `~`, or with a `$NAME` that is set, is used.
   */
  readonly paths: readonly string[];
  readonly isFile?: boolean;
  /** A subfolder that is created in advance, so that concurrently running programs share it. */
  readonly sessions?: string;
  /** File that exists after a login. */
  readonly login?: string;
  /**
   * The lock directory that the program creates in order to refresh its login, and for nothing
   * else.
   */
  readonly refreshLock?: string;
  /**
   * Entries that are preserved as the user left them: an agent's changes to them are discarded.
   * They are the files and subfolders, such as hooks, that the program would execute or obey the
   * next time that the user starts it. `.` is the whole folder.
   */
  readonly preserved: readonly string[];
}
