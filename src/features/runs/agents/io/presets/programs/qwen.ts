/** The preset for Qwen Code: how to start it, what it needs, and how to read its output. */
import { object, parse, sum, text } from '../../json-fields.ts';
import {
  leadingStatus,
  type JournalReader,
  type MutableUsage,
  recordError,
  recordMessageParts,
  recordModel,
} from '../../usage-state.ts';
import type { PresetTraits, ProgramSettings, SelectedModel } from '../traits.ts';
import { claude } from './claude.ts';
import type { CallTally } from '../../cost/call-tally.ts';

export const qwen: PresetTraits = {
  command: ['qwen'],
  options: [
    { args: ['--output-format', 'stream-json'], unless: ['-o'] },
    {
      when: 'sandboxed',
      args: ['--approval-mode', 'yolo'],
      env: { QWEN_CODE_SUPPRESS_YOLO_WARNING: '1' },
      unless: ['-y', '--yolo', '--allowed-tools'],
    },
    { when: '$SKEIN_ATTACHMENTS', args: ['--include-directories=$SKEIN_ATTACHMENTS'], only: [] },
    { when: 'starting', args: ['--approval-mode', 'auto-edit'], unless: ['-y', '--yolo'] },
  ],
  interactive: [],
  localSettings: ['QWEN.md', '.qwen/settings.json', '.qwen/commands', '.qwen/skills'],
  message: [],
  longMessage: undefined,
  resume: ['--resume', '{session}'],
  newSession: undefined,
  resumeLost: 'No saved session found',
  budgetFlag: undefined,
  fileFlag: undefined,
  readFlag: undefined,
  stopSignal: undefined,
  journal: 'projects/*/chats/{session}*.jsonl',
  selectedModel,
  keys: [
    'DASHSCOPE_API_KEY',
    'BAILIAN_CODING_PLAN_API_KEY',
    'ANTHROPIC_API_KEY',
    'OPENAI_API_KEY',
    'GEMINI_API_KEY',
  ],
  providerKeys: undefined,
  variables: [
    'QWEN_HOME',
    'QWEN_MODEL',
    'QWEN_CODE_SYSTEM_*',
    'OPENAI_BASE_URL',
    'OPENAI_MODEL',
    'ANTHROPIC_BASE_URL',
    'ANTHROPIC_MODEL',
    'GEMINI_MODEL',
  ],
  clouds: undefined,
  state: [
    {
      paths: ['$QWEN_HOME', '~/.qwen'],
      sessions: 'projects',
      login: 'oauth_creds.json',
      preserved: [
        'settings.json',
        '.env',
        'QWEN.md',
        'AGENTS.md',
        'system.md',
        'output-language.md',
        'trustedFolders.json',
        'trusted_hooks.json',
        'rules',
        'hooks',
        'extensions',
        'extension-store',
        'commands',
        'skills',
        'agents',
        'workflows',
        'output-styles',
        'bin',
        'ide',
      ],
    },
  ],
  directories: undefined,
  commands: {
    allow: '--approval-mode yolo',
    allowedBy: / (?:-y|--yolo|--approval-mode[ =]yolo|--allowed-tools)\b/,
  },
  uncountedCalls: 'some side requests',
  usesKeychain: false,
  hiddenLoginRemedy: undefined,
  subscription: undefined,
  readable: undefined,
  managedSettings: undefined,
  endpointFiles: ['settings.json', '.env', './.qwen/settings.json', './.qwen/.env'],
  mcpExtension: undefined,
  litter: undefined,
  install: 'npm install -g @qwen-code/qwen-code',
  credentials:
    'run `qwen` once and choose a provider, or set OPENAI_API_KEY, OPENAI_BASE_URL and OPENAI_MODEL',
  output: {
    usageParser,
    reportsCostAtEnd: false,
    journalReader,
    journalOmitsCalls: true, // it may lag behind the output
    exitsZeroOnError: false,
    exitError: null,
    describeAction: claude.output.describeAction,
    eventTranscriber: claude.output.eventTranscriber,
    transcribeLine: null,
  },
};

/**
 * Qwen Code prints events in Claude Code's format, but without costs. Its input tokens include
 * cached tokens. Its final total includes earlier attempts of a resumed session, so tokens are
 * summed per message instead.
 */
function usageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    state.session = text(event.session_id) ?? state.session;
    const message = event.type === 'assistant' ? object(event.message) : null;
    const usage = object(message?.usage);
    if (usage !== null) state.tokens = sum(state.tokens, usage.input_tokens, usage.output_tokens);
    state.calls.add({
      model: message?.model,
      input: usage?.input_tokens,
      output: usage?.output_tokens,
      cacheRead: usage?.cache_read_input_tokens,
    });
    // Qwen also prints provider errors as assistant messages. Skip those, and messages of
    // sub-agents.
    if (
      message !== null &&
      text(event.parent_tool_use_id) === null &&
      !JSON.stringify(message.content ?? '').includes('"[API Error: ')
    ) {
      recordMessageParts(state, message.content);
      recordModel(state, message.model);
    }
    if (event.type !== 'result') return;
    state.saidDone = event.is_error !== true;
    const error = text(object(event.error)?.message) ?? text(event.subtype) ?? '';
    if (error.startsWith('No auth type is selected')) {
      recordError(state, error, { kind: 'login' });
    } else if (!state.saidDone) {
      recordError(
        state,
        error,
        error.includes('API Error') ? { status: leadingStatus(error) } : { isOwn: true },
      );
    }
  };
}

/**
 * Reads the session log, which unlike the output also has compaction and the calls of background
 * agents.
 */
function journalReader(calls: CallTally, since: string): JournalReader {
  return (line) => {
    const event = line.includes('api_response"') ? parse(line) : null;
    const call = object(object(event?.systemPayload)?.uiEvent);
    if (call === null || (text(event?.timestamp) ?? '') < since) return;
    const input = sum(call.input_token_count) ?? 0;
    // Some providers count thoughts only in the total.
    const output = Math.max(
      sum(call.output_token_count) ?? 0,
      (sum(call.total_token_count) ?? 0) - input,
    );
    calls.add({ model: call.model, input, output, cacheRead: call.cached_content_token_count });
  };
}

function selectedModel({ flag, env, read }: ProgramSettings): SelectedModel {
  const model =
    flag ??
    text(object(parse(read('settings.json'))?.model)?.name) ??
    text(env.OPENAI_MODEL) ??
    env.QWEN_MODEL;
  return { model, baseUrl: env.OPENAI_BASE_URL };
}
