/** The preset for aider: how to start it, what it needs, and how to read its output. */
import { micros, sum } from '../../json-fields.ts';
import type { TranscriptEntry } from '../../transcript/events.ts';
import {
  MESSAGE_CHARS_MAX,
  type MutableUsage,
  recordError,
  recordMessage,
  recordModel,
} from '../../usage-state.ts';
import type { PresetTraits } from '../traits.ts';

export const aider: PresetTraits = {
  command: ['aider'],
  options: [
    { args: ['--yes-always'] },
    { args: ['--no-auto-commits'] },
    { args: ['--no-dirty-commits'] },
    { args: ['--no-gitignore'] },
    { args: ['--no-detect-urls'] },
    { args: ['--no-analytics'] },
    { args: ['--no-pretty'] },
    { args: ['--no-stream'] },
    { args: ['--no-check-update'] },
    { args: ['--no-show-release-notes'] },
    { args: ['--no-suggest-shell-commands'] },
    { args: ['--chat-history-file={scratch}/aider.chat.md'] },
    { args: ['--input-history-file={scratch}/aider.input'] },
    { when: 'no-repository', args: ['--no-git'], unless: ['--git'] },
    { when: 'starting', args: [], env: { BROWSER: 'true' } },
  ],
  interactive: [{ args: ['--no-gitignore'] }, { args: ['--no-check-update'] }],
  localSettings: ['.aider.conf.yml', '.aider.model.settings.yml', '.aiderignore'],
  message: ['--message={prompt}'],
  longMessage: ['--message-file={scratch}/prompt.md'],
  resume: [],
  newSession: undefined,
  resumeLost: '',
  budgetFlag: undefined,
  fileFlag: '--file',
  readFlag: '--read',
  stopSignal: undefined,
  journal: undefined,
  selectedModel: undefined,
  keys: [
    'ANTHROPIC_API_KEY',
    'OPENAI_API_KEY',
    'GEMINI_API_KEY',
    'DEEPSEEK_API_KEY',
    'OPENROUTER_API_KEY',
    'GROQ_API_KEY',
    'MISTRAL_API_KEY',
    'XAI_API_KEY',
    'COHERE_API_KEY',
    'AZURE_API_KEY',
  ],
  providerKeys: undefined,
  variables: [
    'AIDER_*',
    'OPENAI_*',
    'ANTHROPIC_API_BASE',
    'ANTHROPIC_BASE_URL',
    'GEMINI_API_BASE',
    'DEEPSEEK_API_BASE',
    'OPENROUTER_API_BASE',
    'AZURE_API_*',
    'OLLAMA_API_*',
    'LM_STUDIO_API_*',
    'VERTEXAI_*',
    'AWS_REGION',
    'AWS_REGION_NAME',
    'AWS_PROFILE',
  ],
  clouds: { VERTEXAI_PROJECT: 'google' },
  state: [
    {
      paths: ['~/.aider'],
      sessions: 'caches',
      login: 'oauth-keys.env',
      preserved: ['oauth-keys.env'],
    },
  ],
  directories: undefined,
  commands: undefined,
  uncountedCalls: undefined,
  usesKeychain: false,
  hiddenLoginRemedy: undefined,
  subscription: undefined,
  readable: ['~/.aider.conf.yml'],
  managedSettings: undefined,
  endpointFiles: [
    '~/.aider.conf.yml',
    '~/.aider.model.settings.yml',
    './.aider.conf.yml',
    './.aider.model.settings.yml',
  ],
  mcpExtension: undefined,
  litter: ['.aider'],
  install: 'python3 -m pip install aider-install && aider-install',
  credentials: "set the API key of the model's provider, such as ANTHROPIC_API_KEY",
  output: {
    usageParser,
    reportsCostAtEnd: false,
    journalReader: null,
    journalOmitsCalls: false,
    exitsZeroOnError: true,
    exitError: null,
    describeAction: (line) => line,
    eventTranscriber: null,
    transcribeLine,
  },
};

const AIDER_STATUS: ReadonlyMap<string, number> = new Map([
  ['AuthenticationError', 401],
  ['PermissionDeniedError', 403],
  ['BadRequestError', 400],
  ['RateLimitError', 429],
  ['InternalServerError', 500],
  ['BadGatewayError', 502],
  ['ServiceUnavailableError', 503],
]);

/**
 * aider prints plain text and exits with 0 after a provider error. A model's response could contain
 * text that looks like an error line, but every response is followed by a "Tokens:" line, which
 * clears the error.
 */
function usageParser(state: MutableUsage): (line: string) => void {
  let answer = state.said;
  return (line) => {
    if (state.model === undefined) {
      recordModel(state, /^(?:Main model|Model): (\S+) with /.exec(line)?.[1]);
    }
    const tokens = /^Tokens: (.*?) received/.exec(line);
    if (tokens !== null) {
      // "Tokens: 12k sent, 3.1k cache write, 2k cache hit, 850 received." Cache counts are part of
      // what was sent.
      const count = (kind: string): number | null =>
        parseAbbreviatedCount(new RegExp(`([\\d.,]+[kM]?) ${kind}`).exec(line)?.[1]);
      const call = {
        input: count('sent'),
        output: count('received'),
        cacheRead: count('cache hit'),
        cacheWrite: count('cache write'),
      };
      state.calls.add({ model: state.model, ...call });
      const used = sum(call.input, call.output);
      if (used !== null) state.tokens = (state.tokens ?? 0) + used;
      state.saidDone = true;
      state.error = null;
    }
    const errorClass = /^litellm\.(\w+Error): /.exec(line)?.[1];
    if (errorClass !== undefined) {
      return recordError(state, line, { status: AIDER_STATUS.get(errorClass) ?? null });
    }
    if (line.startsWith('No LLM model was specified and no API keys')) {
      return recordError(state, line, { kind: 'login' });
    }
    if (state.error !== null && !line.startsWith('Retrying in'))
    // aider wraps an error at 80 columns, so append the continuation line
    {
      state.error = {
        ...state.error,
        message: `${state.error.message} ${line}`.slice(0, MESSAGE_CHARS_MAX),
      };
    }
    const cost = /Cost: \$[\d.]+ message, \$([\d.]+) session/.exec(line);
    if (cost !== null) state.cost = micros(Number(cost[1])) ?? state.cost;
    else if (tokens === null && state.error === null) recordMessage(state, line);
    // What aider prints while it applies edits is not the model's last message.
    if (tokens !== null) answer = state.said;
    else if (line.startsWith('Applied edit to ')) state.said = answer;
  };
}

/** Parses an abbreviated count such as "3.1k" or "1,200". */
function parseAbbreviatedCount(count: string | undefined): number | null {
  if (count === undefined) return null;
  const scale = count.endsWith('k') ? 1000 : count.endsWith('M') ? 1_000_000 : 1;
  const number = Number(count.replaceAll(',', '').replace(/[kM]$/, ''));
  return Number.isFinite(number) ? number * scale : null;
}

function transcribeLine(line: string): TranscriptEntry | null {
  if (line.startsWith('Applied edit to ')) {
    return { type: 'tool-result', tool: 'edit', ok: true, text: line };
  }
  if (/^Retrying in [\d.]+ seconds/.test(line)) return { type: 'retry', text: line };
  return /^litellm\.\w+Error\b/.test(line) ? { type: 'error', text: line } : null;
}
