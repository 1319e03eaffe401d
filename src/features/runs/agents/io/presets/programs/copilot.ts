/** The preset for the Copilot CLI: how to start it, what it needs, and how to read its output. */
import type { work } from '../../../../contracts/index.ts';
import { type Fields, object, parse, sum, text } from '../../json-fields.ts';
import { asObject, asText, type Sink, toolCall } from '../../transcript/formats.ts';
import {
  type JournalReader,
  type MutableUsage,
  recordError,
  recordMessage,
  recordModel,
} from '../../usage-state.ts';
import type { PresetTraits, ProgramSettings, SelectedModel } from '../traits.ts';
import type { CallTally } from '../../cost/call-tally.ts';

export const copilot: PresetTraits = {
  command: ['copilot'],
  options: [
    { args: ['--output-format', 'json'] },
    { args: ['--no-ask-user'] },
    { args: ['--no-auto-update'] },
    {
      args: ['--disable-builtin-mcps'],
      unless: [
        '--enable-all-github-mcp-tools',
        '--add-github-mcp-tool',
        '--add-github-mcp-toolset',
      ],
    },
    { when: '$SKEIN_ATTACHMENTS', args: ['--add-dir=$SKEIN_ATTACHMENTS'], only: [] },
    {
      when: 'sandboxed',
      args: ['--allow-all'],
      unless: ['--allow-tool', '--allow-all-tools', '--yolo'],
    },
    {
      when: 'unsandboxed',
      args: ['--allow-tool=write'],
      unless: ['--allow-all', '--allow-all-tools', '--yolo'],
    },
  ],
  interactive: [
    { args: ['--no-auto-update'] },
    { args: ['--session-id={session}'], unless: ['--continue', '--resume', '-r'] },
  ],
  localSettings: [
    'AGENTS.md',
    '.github/copilot-instructions.md',
    '.github/instructions',
    '.github/agents',
    '.github/skills',
  ],
  message: [],
  longMessage: undefined,
  resume: ['--session-id={session}'],
  newSession: ['--session-id={session}'],
  resumeLost: '',
  budgetFlag: undefined,
  fileFlag: undefined,
  readFlag: undefined,
  stopSignal: undefined,
  journal: 'session-state/{session}*/events.jsonl',
  selectedModel,
  keys: ['COPILOT_GITHUB_TOKEN', 'COPILOT_PROVIDER_API_KEY', 'COPILOT_PROVIDER_BEARER_TOKEN'],
  providerKeys: undefined,
  variables: [
    'COPILOT_HOME',
    'COPILOT_MODEL',
    'COPILOT_OFFLINE',
    'COPILOT_AUTO_TIER',
    'COPILOT_PROVIDER_*',
    'COPILOT_GH_HOST',
    'GH_HOST',
  ],
  clouds: undefined,
  state: [
    {
      paths: ['$COPILOT_HOME', '~/.copilot'],
      sessions: 'session-state',
      preserved: [
        'config.json',
        'settings.json',
        'mcp-config.json',
        'lsp-config.json',
        'permissions-config.json',
        'providers.json',
        'copilot-instructions.md',
        'instructions',
        'agents',
        'skills',
        'hooks',
        'extensions',
        'installed-plugins',
        'pkg',
        'ide',
      ],
    },
  ],
  directories: { COPILOT_PKG_CACHE_HOME: '{cache}/copilot' },
  commands: {
    allow: '--allow-all-tools',
    allowedBy: /--allow-all(?:-tools)?(?: |$)|--yolo|--allow-tool[ =]shell/,
  },
  uncountedCalls: undefined,
  usesKeychain: true,
  hiddenLoginRemedy:
    'the sandbox hides the credential store that `copilot login` uses: set COPILOT_GITHUB_TOKEN',
  subscription: undefined,
  readable: undefined,
  managedSettings: undefined,
  endpointFiles: ['settings.json', 'providers.json'],
  mcpExtension: undefined,
  litter: undefined,
  install: 'npm install -g @github/copilot',
  credentials:
    "set COPILOT_GITHUB_TOKEN; `copilot login` uses the system's credential store, which the sandbox hides on Linux",
  output: {
    usageParser,
    reportsCostAtEnd: false,
    journalReader,
    journalOmitsCalls: false,
    exitsZeroOnError: false,
    exitError: null,
    describeAction,
    eventTranscriber,
    transcribeLine: null,
  },
};

const REFUSALS: ReadonlyMap<unknown, work.ProviderRefusal['kind']> = new Map([
  ['authentication', 'login'],
  ['quota', 'quota'],
  ['rate_limit', 'rate-limit'],
]);

function usageParser(state: MutableUsage): (line: string) => void {
  let providerMessage = ''; // the provider's error message, which `session.error` omits
  return (line) => {
    const event = parse(line);
    const data = object(event?.data);
    if (event?.type === 'model.call_failure') providerMessage = text(data?.errorMessage) ?? '';
    if (event?.type === 'assistant.message') {
      recordMessage(state, data?.content);
      if (data?.parentToolCallId === undefined) recordModel(state, data?.model);
      state.error = null;
      providerMessage = '';
    }
    if (event?.type === 'session.error') {
      const kind = REFUSALS.get(data?.errorType) ?? null;
      recordError(state, `${text(data?.message) ?? ''} ${providerMessage}`, {
        status: sum(data?.statusCode),
        kind,
      });
    }
    if (event?.type !== 'result') return;
    state.session = text(event.sessionId) ?? state.session;
    state.saidDone = event.exitCode === 0;
  };
}

/**
 * Reads the usage of each response, and of the requests of each compaction. Their input tokens
 * include cached tokens.
 */
function journalReader(calls: CallTally, since: string): JournalReader {
  return (line) => {
    const event = /"session\.(?:usage_record|compaction_complete)"/.test(line) ? parse(line) : null;
    const data = object(event?.data);
    const usage = object(data?.usage ?? data?.compactionTokensUsed);
    if (usage === null || (text(event?.timestamp) ?? '') < since) return;
    const {
      model,
      inputTokens: input,
      outputTokens: output,
      cacheReadTokens: cacheRead,
      cacheWriteTokens: cacheWrite,
    } = usage;
    calls.add({
      model,
      input,
      output,
      cacheRead,
      cacheWrite,
      isTotal: (sum(usage.requestCount) ?? 1) > 1,
    });
  };
}

function selectedModel({ flag, env, read }: ProgramSettings): SelectedModel {
  const model = flag ?? text(env.COPILOT_MODEL) ?? text(parse(read('settings.json'))?.model);
  return { model: model === 'auto' ? null : model, baseUrl: env.COPILOT_PROVIDER_BASE_URL };
}

function describeAction(line: string): string | null {
  const event = parse(line);
  const data = object(event?.data);
  if (event?.type === 'tool.execution_start') {
    return `${text(data?.toolName)} ${JSON.stringify(data?.arguments ?? null)}`;
  }
  return null;
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  const toolNamesById = new Map<unknown, string>();
  return (event) => {
    const data = asObject(event.data);
    if (event.type === 'assistant.message' && asText(data.content) !== '') {
      sink.add({ type: 'message', text: asText(data.content) });
    }
    if (event.type === 'session.error') sink.add({ type: 'error', text: asText(data.message) });
    if (event.type === 'tool.execution_start') {
      toolNamesById.set(data.toolCallId, asText(data.toolName));
      sink.add(toolCall(asText(data.toolName), data.arguments));
    }
    if (event.type !== 'tool.execution_complete') return;
    const error = asObject(data.error);
    const result = {
      tool: toolNamesById.get(data.toolCallId) ?? '',
      text: asText(error.message) || asText(asObject(data.result).content),
    };
    sink.add(
      error.code === 'denied'
        ? { type: 'denial', ...result }
        : { type: 'tool-result', ok: data.success === true, ...result },
    );
  };
}
