/**
 * Setup details and quirks of specific Agent Client Protocol (ACP) agents. An agent that is not
 * listed here needs only the protocol.
 */
import { basename } from 'node:path';
import { withoutSubAgents } from '../presets/programs/opencode.ts';

export interface KnownAgent {
  /**
   * The name of the preset (Skein's built-in configuration for an agent CLI) whose environment
   * variables and state folders this agent uses too.
   */
  readonly preset: string;
  readonly install: string;
  /** Default environment variables. Values that the user passes take precedence. */
  readonly env?: (isSandboxed: boolean) => Readonly<Record<string, string>>;
  /** As in a preset. */
  readonly countableEnvironment?: (env: NodeJS.ProcessEnv) => NodeJS.ProcessEnv;
  /** The session mode that disables the agent's own sandbox, which cannot start inside Skein's. */
  readonly sandboxedMode?: string;
  /**
   * The agent reads its API key without an `authenticate` request, and that request would overwrite
   * the user's stored login.
   */
  readonly skipsAuthenticate?: true;
  /** The agent reports tokens for its last response only, so the total is unknown. */
  readonly hasPartialTokens?: true;
  /**
   * The agent's reported cost restarts at zero in each process, although the protocol defines it as
   * the session total.
   */
  readonly hasCostPerProcess?: true;
}

const GEMINI: KnownAgent = {
  preset: 'gemini',
  install: 'npm install -g @google/gemini-cli',
  // Gemini would distrust every clone as a new folder.
  env: () => ({ GEMINI_CLI_TRUST_WORKSPACE: 'true' }),
  skipsAuthenticate: true,
};
const OPENCODE: KnownAgent = {
  preset: 'opencode',
  install: 'npm install -g opencode-ai',
  // By default OpenCode runs commands and web requests without asking for permission.
  env: (isSandboxed): Record<string, string> =>
    isSandboxed ? {} : { OPENCODE_PERMISSION: '{"bash":"ask","webfetch":"ask"}' },
  countableEnvironment: withoutSubAgents,
  hasPartialTokens: true,
};
const CLAUDE: KnownAgent = {
  preset: 'claude',
  install: 'npm install -g @zed-industries/claude-agent-acp',
  hasCostPerProcess: true,
};
const CODEX: KnownAgent = {
  preset: 'codex',
  install: 'npm install -g @zed-industries/codex-acp',
  sandboxedMode: 'full-access',
};

/** Keyed by both program name and package name. */
const KNOWN = new Map([
  ['gemini', GEMINI],
  ['gemini-cli', GEMINI],
  ['opencode', OPENCODE],
  ['opencode-ai', OPENCODE],
  ['claude-agent-acp', CLAUDE],
  ['claude-code-acp', CLAUDE],
  ['codex-acp', CODEX],
]);
const LAUNCHER = /^(?:env|npx|bunx|pnpm|yarn|dlx|-.*|\w+=.*)$/s;

/**
 * Looks up the agent that `argv` starts, also behind a launcher, as in
 * `npx -y @google/gemini-cli@latest --acp`.
 */
export function findKnownAgent(argv: readonly string[]): KnownAgent | undefined {
  const program = argv.find((word) => !LAUNCHER.test(word) && !LAUNCHER.test(basename(word))) ?? '';
  return KNOWN.get(basename(program).replace(/@.*/, ''));
}

/**
 * Returns the name of the preset that matches this command, or null if the program is unknown. A
 * preset is Skein's built-in configuration for an agent CLI, and tells which environment variables
 * and state folders it needs.
 */
export function acpPresetName(argv: readonly string[]): string | null {
  return findKnownAgent(argv)?.preset ?? null;
}
