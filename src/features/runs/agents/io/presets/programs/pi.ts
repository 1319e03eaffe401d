/**
 * The preset for the pi coding agent: how to start it, what it needs, and how to read its output.
 */
import { type Fields, micros, object, parse, sum, text } from '../../json-fields.ts';
import {
  asList,
  asObject,
  asText,
  contentText,
  retryEntry,
  type Sink,
  toolCall,
} from '../../transcript/formats.ts';
import {
  leadingStatus,
  type MutableUsage,
  recordError,
  recordMessageParts,
  recordModel,
} from '../../usage-state.ts';
import type { PresetTraits } from '../traits.ts';

export const pi: PresetTraits = {
  command: ['pi'],
  options: [
    { args: ['--mode', 'json'] },
    { args: ['--print'], unless: ['-p'] },
    {
      when: 'unsandboxed',
      args: ['--tools', 'read,edit,write,grep,find,ls'],
      unless: ['-t', '--exclude-tools', '-xt', '--no-tools', '-nt'],
    },
  ],
  interactive: [],
  localSettings: ['AGENTS.md', '.pi/settings.json', '.pi/skills', '.pi/prompts'],
  message: [],
  longMessage: undefined,
  resume: ['--session-id', '{session}'],
  newSession: undefined,
  resumeLost: '',
  budgetFlag: undefined,
  fileFlag: undefined,
  readFlag: undefined,
  stopSignal: undefined,
  journal: undefined,
  selectedModel: undefined,
  keys: [
    'ANTHROPIC_API_KEY',
    'OPENAI_API_KEY',
    'GEMINI_API_KEY',
    'ANTHROPIC_AUTH_TOKEN',
    'ANTHROPIC_OAUTH_TOKEN',
    'AZURE_OPENAI_API_KEY',
    'DEEPSEEK_API_KEY',
    'GROQ_API_KEY',
    'MISTRAL_API_KEY',
    'OPENROUTER_API_KEY',
    'XAI_API_KEY',
    'AWS_BEARER_TOKEN_BEDROCK',
  ],
  providerKeys: undefined,
  variables: [
    'PI_CODING_AGENT_DIR',
    'PI_PACKAGE_DIR',
    'PI_OFFLINE',
    'AZURE_OPENAI_*',
    'AWS_REGION',
    'AWS_PROFILE',
  ],
  clouds: undefined,
  state: [
    {
      paths: ['$PI_CODING_AGENT_DIR', '~/.pi/agent'],
      sessions: 'sessions',
      login: 'auth.json',
      preserved: [
        'settings.json',
        'models.json',
        'mcp.json',
        'trust.json',
        'keybindings.json',
        'AGENTS.md',
        'AGENTS.MD',
        'AGENTS.override.md',
        'CLAUDE.md',
        'CLAUDE.MD',
        'SYSTEM.md',
        'APPEND_SYSTEM.md',
        'extensions',
        'skills',
        'prompts',
        'themes',
        'git',
        'npm',
        'bin',
      ],
    },
  ],
  directories: undefined,
  commands: {
    allow: '--tools read,bash,edit,write',
    allowedBy: /\bbash\b| (?:--exclude-tools|-xt)\b/,
  },
  uncountedCalls: undefined,
  usesKeychain: false,
  hiddenLoginRemedy: undefined,
  subscription: { variable: 'ANTHROPIC_OAUTH_TOKEN', marker: '"type": ?"oauth"' },
  readable: undefined,
  managedSettings: undefined,
  endpointFiles: ['settings.json', 'models.json'],
  mcpExtension: undefined,
  litter: undefined,
  install: 'npm install -g @earendil-works/pi-coding-agent',
  credentials:
    "run `pi` once and use /login, or set the API key of the model's provider, such as ANTHROPIC_API_KEY",
  output: {
    usageParser,
    reportsCostAtEnd: false,
    journalReader: null,
    journalOmitsCalls: false,
    exitsZeroOnError: true,
    exitError: null,
    describeAction,
    eventTranscriber,
    transcribeLine: null,
  },
};

function usageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event?.type === 'session') state.session = text(event.id);
    const message = event?.type === 'message_end' ? object(event.message) : null;
    const usage = object(
      (event?.type === 'compaction_end' ? object(event.result) : message)?.usage,
    );
    if (usage !== null) state.tokens = sum(state.tokens, usage.totalTokens);
    const { input, output, cacheRead, cacheWrite, cacheWrite1h: cacheWriteHour } = usage ?? {};
    const source = { model: message?.model ?? state.model, provider: message?.provider };
    state.calls.add({
      ...source,
      input: sum(input, cacheRead, cacheWrite),
      output,
      cacheRead,
      cacheWrite,
      cacheWriteHour,
    });
    const cost = object(usage?.cost)?.total;
    // 0 means that the model's price is unknown.
    if (cost !== undefined && cost !== 0) state.cost = sum(state.cost, micros(cost));
    if (message?.role !== 'assistant') return;
    recordMessageParts(state, message.content);
    recordModel(state, message.model);
    state.saidDone = message.stopReason === 'stop';
    state.error = null;
    const error = text(message.errorMessage) ?? 'the request failed';
    if (message.stopReason === 'error') recordError(state, error, { status: leadingStatus(error) });
  };
}

function describeAction(line: string): string | null {
  const event = parse(line);
  if (event?.type === 'tool_execution_start') {
    return `${text(event.toolName)} ${JSON.stringify(event.args ?? null)}`;
  }
  return null;
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  return (event) => {
    const tool = asText(event.toolName);
    if (event.type === 'tool_execution_start') sink.add(toolCall(tool, event.args));
    if (event.type === 'tool_execution_end') {
      sink.add({
        type: 'tool-result',
        tool,
        ok: event.isError !== true,
        text: contentText(asObject(event.result).content),
      });
    }
    if (event.type === 'auto_retry_start') {
      sink.add(retryEntry(asText(event.errorMessage), event.delayMs));
    }
    const message = asObject(event.message);
    if (event.type !== 'message_end' || message.role !== 'assistant') return;
    for (const part of asList(message.content).map(asObject)) {
      if (part.type === 'text') sink.add({ type: 'message', text: asText(part.text) });
    }
    if (message.stopReason === 'error') {
      sink.add({ type: 'error', text: asText(message.errorMessage) });
    }
  };
}
