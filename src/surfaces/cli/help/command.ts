/**
 * The description of a command. Flag parsing, help, shell completion and `docs/reference/cli.md`
 * are all derived from it.
 */
import type { Flags, Parsed } from '../../shared/flags.ts';
import type { ExitCode, Surface, Reply } from '../../shared/surface.ts';

export interface Command {
  /** What follows the command's name in its usage line. */
  readonly usage: string;
  /** The maximum number of positional arguments, including the subcommand. */
  readonly argumentsMax: number;
  /** One line for `skein --help`. */
  readonly summary: string;
  /** Paragraphs. Backticks mark code. */
  readonly description: readonly string[];
  /** If the command has a default subcommand, that comes first. */
  readonly subcommands?: readonly (readonly [usage: string, summary: string])[];
  readonly flags: Flags;
  /**
   * The names of the commonest flags, with which its help begins: at most ten, on one screen.
   * Default: all of `flags`.
   */
  readonly commonFlags?: readonly string[];
  readonly examples: readonly (readonly [commandLine: string, explanation: string])[];
  /** A page of the manual, relative to `docs/`, with an optional `#anchor`. */
  readonly guide: string;
  load(): Promise<
    (flags: Parsed, surface: Surface, commands: Commands) => Promise<ExitCode | Reply>
  >;
}

export type Commands = Readonly<Record<string, Command>>;

export interface CommandGroup {
  readonly title: string;
  readonly commands: Commands;
  /** Flags and subcommands of other groups' commands that are listed here too. */
  readonly forms?: readonly (readonly [usage: string, summary: string])[];
}
