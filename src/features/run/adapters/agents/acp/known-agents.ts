/** What Skein knows about particular ACP agents beyond the protocol. Any other program works with the protocol alone. */
import { basename } from 'node:path';

export interface KnownAgent {
  /** The preset whose environment variables and state folders it shares. */
  readonly preset: string;
  readonly install: string;
  /** Variables that it gets unless the user passes them. */
  readonly env?: (isSandboxed: boolean) => Readonly<Record<string, string>>;
  /** The session mode that switches off its own sandbox, which cannot start inside Skein's. */
  readonly sandboxedMode?: string;
  /** It reads its key without `authenticate`, and that request would replace the user's stored login. */
  readonly skipsAuthenticate?: true;
  /** It reports the tokens of its last answer only, so the total is unknown. */
  readonly hasPartialTokens?: true;
  /** Its cost starts at zero in each process, where the protocol counts the whole session. */
  readonly hasCostPerProcess?: true;
}

const GEMINI: KnownAgent = {
  preset: 'gemini',
  install: 'npm install -g @google/gemini-cli',
  env: () => ({ GEMINI_CLI_TRUST_WORKSPACE: 'true' }), // every clone is a folder that it has not seen
  skipsAuthenticate: true,
};
const OPENCODE: KnownAgent = {
  preset: 'opencode',
  install: 'npm install -g opencode-ai',
  // By default it runs commands and web requests without asking.
  env: (isSandboxed) => (isSandboxed ? {} : { OPENCODE_PERMISSION: '{"bash":"ask","webfetch":"ask"}' }),
  hasPartialTokens: true,
};
const CLAUDE: KnownAgent = {
  preset: 'claude',
  install: 'npm install -g @zed-industries/claude-agent-acp',
  hasCostPerProcess: true,
};
const CODEX: KnownAgent = { preset: 'codex', install: 'npm install -g @zed-industries/codex-acp', sandboxedMode: 'full-access' };

/** By the name of the program, and of its package. */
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

/** Also finds the program behind a launcher, as in `npx -y @google/gemini-cli@latest --acp`. */
export function knownAgent(argv: readonly string[]): KnownAgent | undefined {
  const program = argv.find((word) => !LAUNCHER.test(word) && !LAUNCHER.test(basename(word))) ?? '';
  return KNOWN.get(basename(program).replace(/@.*/, ''));
}
