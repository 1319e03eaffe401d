/** The preset for OpenCode: how to start it, what it needs, and how to read its output. */
import { retryAfterMs } from '../../../../../../runtime/embedded/retry-after.ts';
import { type Fields, micros, object, parse, sum, text } from '../../json-fields.ts';
import { asObject, asText, type Sink, toolCall } from '../../transcript/formats.ts';
import { type MutableUsage, recordError, recordMessage } from '../../usage-state.ts';
import type { PresetTraits } from '../traits.ts';

export const opencode: PresetTraits = {
  command: ['opencode', 'run'],
  options: [
    { args: ['--format', 'json'] },
    { args: ['--title', 'Skein task'] },
    {
      when: 'sandboxed',
      args: ['--auto'],
      unless: ['--no-auto', '--dangerously-skip-permissions'],
    },
    {
      when: 'unsandboxed',
      args: [],
      env: { OPENCODE_PERMISSION: '{"bash":"deny"}' },
      attachmentsEnv: {
        OPENCODE_PERMISSION: '{"bash":"deny","external_directory":{"{attachments}/*":"allow"}}',
      },
      unless: ['--auto', '--dangerously-skip-permissions'],
    },
  ],
  interactive: [],
  localSettings: [
    'AGENTS.md',
    'opencode.json',
    'opencode.jsonc',
    '.opencode/agents',
    '.opencode/commands',
    '.opencode/skills',
  ],
  message: [],
  longMessage: undefined,
  resume: ['--session', '{session}'],
  newSession: undefined,
  resumeLost: 'Session not found',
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
    'GOOGLE_GENERATIVE_AI_API_KEY',
    'OPENCODE_API_KEY',
    'OPENROUTER_API_KEY',
    'DEEPSEEK_API_KEY',
    'GROQ_API_KEY',
    'MISTRAL_API_KEY',
    'XAI_API_KEY',
    'AZURE_API_KEY',
    'AWS_BEARER_TOKEN_BEDROCK',
  ],
  providerKeys: undefined,
  variables: [
    'OPENCODE_CONFIG*',
    'OPENCODE_PERMISSION',
    'OPENCODE_DISABLE_*',
    'OPENCODE_ENABLE_*',
    'OPENCODE_EXPERIMENTAL*',
    'OPENCODE_MODELS_*',
    'ANTHROPIC_BASE_URL',
    'OPENAI_BASE_URL',
    'AZURE_RESOURCE_NAME',
    'AWS_REGION',
    'AWS_PROFILE',
    'GOOGLE_CLOUD_PROJECT',
    'VERTEX_LOCATION',
    'XDG_CONFIG_HOME',
    'XDG_DATA_HOME',
  ],
  clouds: undefined,
  state: [
    {
      paths: ['$XDG_DATA_HOME/opencode', '~/.local/share/opencode'],
      sessions: 'storage',
      login: 'auth.json',
      preserved: ['bin', 'snapshot'],
    },
    { paths: ['$XDG_CONFIG_HOME/opencode', '~/.config/opencode'], preserved: ['.'] },
  ],
  directories: undefined,
  commands: { allow: '--auto', allowedBy: / --(?:auto|dangerously-skip-permissions)\b/ },
  uncountedCalls: undefined,
  countableEnvironment: withoutSubAgents,
  usesKeychain: false,
  hiddenLoginRemedy: undefined,
  subscription: undefined,
  readable: undefined,
  managedSettings: undefined,
  endpointFiles: [
    'opencode.json',
    'opencode.jsonc',
    'config.json',
    '$OPENCODE_CONFIG',
    './opencode.json',
    './opencode.jsonc',
  ],
  mcpExtension: undefined,
  litter: undefined,
  install: 'npm install -g opencode-ai',
  credentials:
    "run `opencode auth login`, or set the API key of the model's provider, such as ANTHROPIC_API_KEY",
  output: {
    usageParser,
    reportsCostAtEnd: false,
    journalReader: null,
    journalOmitsCalls: false,
    exitsZeroOnError: true, // in older versions
    exitError: null,
    describeAction,
    eventTranscriber,
    transcribeLine: null,
  },
};

/**
 * Denies the tool that starts sub-agents, whose calls OpenCode does not report. The user's other
 * permissions stay.
 */
export function withoutSubAgents<Env extends Readonly<Record<string, string | undefined>>>(
  env: Env,
): Env {
  const given = parse(env['OPENCODE_PERMISSION'] || '{}');
  if (given === null) return env; // OpenCode reports the invalid value
  // The last rule that matches wins.
  const { task: _task, ...others } = given;
  return { ...env, OPENCODE_PERMISSION: JSON.stringify({ ...others, task: 'deny' }) };
}

function usageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    state.session = text(event.sessionID) ?? state.session;
    const part = object(event.part);
    if (event.type === 'text') recordMessage(state, part?.text);
    if (event.type === 'step_finish') {
      const tokens = object(part?.tokens);
      const cache = object(tokens?.cache);
      const used =
        sum(tokens?.total) ??
        sum(tokens?.input, tokens?.output, tokens?.reasoning, cache?.read, cache?.write);
      state.tokens = sum(state.tokens, used);
      const input = sum(tokens?.input, cache?.read, cache?.write);
      state.calls.add({
        input,
        output: sum(tokens?.output, tokens?.reasoning),
        cacheRead: cache?.read,
        cacheWrite: cache?.write,
      });
      // 0 means that the model's price is unknown.
      if (part?.cost !== 0) state.cost = sum(state.cost, micros(part?.cost));
      state.saidDone = part?.reason === 'stop';
      if (state.saidDone) state.error = null;
    }
    if (event.type === 'error') {
      const name = object(event.error)?.name;
      const data = object(object(event.error)?.data);
      const headers = Object.entries(object(data?.responseHeaders) ?? {}).map(([header, value]) => [
        header,
        text(value) ?? undefined,
      ]);
      state.saidDone = false;
      recordError(state, data?.message ?? name, {
        status: sum(data?.statusCode),
        kind: name === 'ProviderAuthError' ? 'login' : null,
        retryAfterMs: sum(
          retryAfterMs(Object.fromEntries(headers) as Record<string, string | undefined>),
        ),
      });
    }
  };
}

function describeAction(line: string): string | null {
  const event = parse(line);
  const part = object(event?.part);
  if (event?.type === 'tool_use' && part !== null) {
    return `${text(part.tool)} ${JSON.stringify(object(part.state)?.input ?? null)}`;
  }
  return null;
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  return (event) => {
    const part = asObject(event.part);
    if (event.type === 'text') sink.add({ type: 'message', text: asText(part.text) });
    if (event.type === 'error') {
      const error = asObject(event.error);
      sink.add({
        type: 'error',
        text: asText(asObject(error.data).message) || asText(error.message) || asText(error.name),
      });
    }
    if (event.type !== 'tool_use') return;
    const state = asObject(part.state);
    const tool = asText(part.tool);
    const error = asText(state.error);
    // OpenCode does not offer tools that its permissions deny, so an "unavailable tool" is a
    // denial.
    const refusal = error || (tool === 'invalid' ? asText(asObject(state.input).error) : '');
    const unavailable = /unavailable tool '([^']+)'/.exec(refusal)?.[1];
    if (unavailable !== undefined) {
      return sink.add({ type: 'denial', tool: unavailable, text: refusal });
    }
    sink.add(toolCall(tool, state.input));
    if (/rejected permission|rule which prevents/.test(error)) {
      return sink.add({ type: 'denial', tool, text: error });
    }
    // OpenCode reports a malformed call as a completed call of the tool `invalid`.
    const ok =
      state.status === 'completed' &&
      tool !== 'invalid' &&
      (asObject(state.metadata).exit ?? 0) === 0;
    sink.add({ type: 'tool-result', tool, ok, text: error || asText(state.output) });
  };
}
