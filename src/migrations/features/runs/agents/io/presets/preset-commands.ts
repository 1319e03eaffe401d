/**
 * Recognizes the command lines that 0.1.0 stored for presets in a run's plan. Today's command and
 * options replace their start.
 */

/**
 * A command line has the old form if it starts with `command`, and does not contain the argument
 * `lacks`.
 */
const COMMANDS: Readonly<
  Record<string, { readonly command: readonly string[]; readonly lacks: string }>
> = {
  aider: { command: ['aider', '--yes-always', '--no-git'], lacks: '--no-detect-urls' },
  codex: {
    command: ['codex', 'exec', '--json', '--sandbox', 'workspace-write', '--skip-git-repo-check'],
    lacks: '--',
  },
  gemini: {
    command: ['gemini', '--output-format', 'stream-json', '--approval-mode', 'auto_edit'],
    lacks: '--skip-trust',
  },
};

/** Returns the start of `argv` that is replaced, or null if `argv` has today's form. */
export function replacedCommand(preset: string, argv: readonly string[]): readonly string[] | null {
  const old = COMMANDS[preset];
  const isOld =
    old !== undefined &&
    !argv.includes(old.lacks) &&
    old.command.every((word, i) => argv[i] === word);
  return isOld ? old.command : null;
}
