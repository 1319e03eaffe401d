/** The preset for the Gemini CLI: how to start it, what it needs, and how to read its output. */
import { BLOCK_CHARS_MAX } from '../../decision-record.ts';
import { type Fields, object, parse, sum, text } from '../../json-fields.ts';
import type { AgentError } from '../../provider-errors.ts';
import type { TranscriptEntry } from '../../transcript/events.ts';
import { asObject, asText, type Sink, toolCall } from '../../transcript/formats.ts';
import {
  type JournalReader,
  type MutableUsage,
  recordError,
  recordMessage,
  recordModel,
} from '../../usage-state.ts';
import type { PresetTraits, ProgramSettings, SelectedModel } from '../traits.ts';
import type { CallTally, ReportedCall } from '../../cost/call-tally.ts';

export const gemini: PresetTraits = {
  command: ['gemini'],
  options: [
    { args: ['--output-format', 'stream-json'], unless: ['-o'] },
    { args: ['--skip-trust'] },
    { when: '$SKEIN_ATTACHMENTS', args: ['--include-directories=$SKEIN_ATTACHMENTS'], only: [] },
    {
      when: 'sandboxed',
      args: ['--approval-mode', 'yolo'],
      unless: ['-y', '--yolo', '--allowed-tools', '--policy'],
    },
    { when: 'starting', args: ['--approval-mode', 'auto_edit'], unless: ['-y', '--yolo'] },
  ],
  interactive: [],
  localSettings: [
    'GEMINI.md',
    '.gemini/settings.json',
    '.gemini/commands',
    '.gemini/skills',
    '.geminiignore',
  ],
  message: ['--prompt={prompt}'],
  longMessage: undefined,
  resume: ['--resume', '{session}'],
  newSession: undefined,
  resumeLost: 'Error resuming session',
  budgetFlag: undefined,
  fileFlag: undefined,
  readFlag: undefined,
  stopSignal: undefined,
  journal: 'tmp/*/chats/*{session}*.jsonl',
  selectedModel,
  keys: ['GEMINI_API_KEY', 'GOOGLE_API_KEY'],
  providerKeys: undefined,
  variables: [
    'GEMINI_MODEL',
    'GEMINI_CLI_HOME',
    'GEMINI_CLI_CUSTOM_HEADERS',
    'GEMINI_CLI_SYSTEM_*',
    'GEMINI_CLI_TRUST*',
    'GEMINI_API_KEY_AUTH_MECHANISM',
    'GEMINI_SYSTEM_MD',
    'GEMINI_TELEMETRY_*',
    'GOOGLE_GEMINI_*',
    'GOOGLE_GENAI_*',
    'GOOGLE_VERTEX_*',
    'GOOGLE_CLOUD_PROJECT',
    'GOOGLE_CLOUD_PROJECT_ID',
    'GOOGLE_CLOUD_LOCATION',
    'CODE_ASSIST_ENDPOINT',
  ],
  clouds: { GOOGLE_GENAI_USE_VERTEXAI: 'google', GOOGLE_GENAI_USE_GCA: 'google' },
  state: [
    {
      paths: ['$GEMINI_CLI_HOME/.gemini', '~/.gemini'],
      sessions: 'tmp',
      login: 'oauth_creds.json',
      preserved: [
        'settings.json',
        '.env',
        'GEMINI.md',
        'system.md',
        'keybindings.json',
        'trustedFolders.json',
        'trusted_hooks.json',
        'mcp-server-enablement.json',
        'policy_integrity.json',
        'acknowledgments',
        'hooks',
        'extensions',
        'commands',
        'skills',
        'agents',
        'policies',
        'bin',
      ],
    },
  ],
  directories: undefined,
  commands: {
    allow: '--approval-mode yolo',
    allowedBy: / (?:-y|--yolo|--approval-mode[ =]yolo|--allowed-tools|--policy)\b/,
  },
  uncountedCalls: undefined,
  usesKeychain: true, // for an API key that was entered in the program
  hiddenLoginRemedy: undefined,
  subscription: undefined,
  readable: undefined,
  managedSettings: undefined,
  endpointFiles: ['settings.json', '.env', './.gemini/.env'],
  mcpExtension: 'extensions/skein-memory/gemini-extension.json',
  litter: undefined,
  install: 'npm install -g @google/gemini-cli',
  credentials: 'run `gemini` once and log in, or set GEMINI_API_KEY',
  output: {
    usageParser,
    reportsCostAtEnd: false,
    journalReader,
    journalOmitsCalls: true, // those that route a request to a model
    exitsZeroOnError: false,
    exitError,
    describeAction,
    eventTranscriber,
    transcribeLine,
  },
};

const DOCUMENT_BYTES_MAX = 4 * 1024 * 1024; // for a result printed as one multi-line JSON document
const LOGIN_EXIT_CODE = 41;

function usageParser(state: MutableUsage): (line: string) => void {
  let document = '';
  let streamedText = '';
  const applyResult = (result: Fields): void => {
    state.session = text(result.session_id) ?? state.session;
    const stats = object(result.stats);
    const models = Object.entries(object(stats?.models) ?? {}).map(([name, used]) => ({
      name,
      tokens: sum(object(object(used)?.tokens)?.total ?? object(used)?.total_tokens),
    }));
    state.tokens =
      sum(stats?.total_tokens) ?? sum(...models.map(({ tokens }) => tokens)) ?? state.tokens;
    for (const [model, used] of Object.entries(
      object(stats?.models) ?? { [state.model ?? '']: stats },
    )) {
      state.calls.add(
        { ...geminiCall(model, object(object(used)?.tokens ?? used) ?? {}), isTotal: true },
        model,
      );
    }
    // Gemini also calls a small model to route requests, so the one with the most tokens is named.
    recordModel(
      state,
      models.toSorted((a, b) => (b.tokens ?? 0) - (a.tokens ?? 0))[0]?.name ?? result.model,
    );
    recordMessage(state, result.response);
    if (result.status === 'success') state.error = null;
    else recordError(state, object(result.error)?.message);
  };
  return (line) => {
    const event = document === '' ? parse(line) : null;
    if (event !== null && typeof event.type === 'string') {
      if (
        event.type === 'message' &&
        event.role === 'assistant' &&
        typeof event.content === 'string'
      ) {
        streamedText =
          event.delta === true
            ? `${streamedText}${event.content}`.slice(-BLOCK_CHARS_MAX)
            : event.content;
        recordMessage(state, streamedText);
      } else {
        streamedText = '';
      }
      if (event.type === 'error' && event.severity === 'error') {
        recordError(state, event.message, { isOwn: true });
      }
      if (event.type === 'init' || event.type === 'result') applyResult(event);
      if (event.type === 'result') state.saidDone = event.status === 'success';
      return;
    }
    // The line is not a streamed event. `--output-format json` prints one multi-line document,
    // possibly after other text, so collect its lines in `document`.
    if (document === '' && !line.startsWith('{')) return;
    if (document.length + line.length > DOCUMENT_BYTES_MAX) return;
    document += `${line}\n`;
    if (!line.startsWith('}') && event === null) return;
    const result = parse(document);
    if (result === null) return;
    document = '';
    applyResult(result);
    state.saidDone = result.error === undefined && typeof result.response === 'string';
  };
}

/** Reads Gemini's session log, which repeats a message after each of its tool results. */
function journalReader(calls: CallTally, since: string): JournalReader {
  return (line) => {
    const event = line.includes('"tokens":') ? parse(line) : null;
    const tokens = object(event?.tokens);
    if (event?.type === 'gemini' && tokens !== null && (text(event.timestamp) ?? '') >= since) {
      calls.add(geminiCall(event.model, tokens), text(event.id));
    }
  };
}

/**
 * The stream, the document and the log name the counts differently. Only the total includes
 * thoughts, which are billed as output.
 */
function geminiCall(model: unknown, used: Fields): ReportedCall {
  const input = sum(used.input_tokens ?? used.prompt ?? used.input, used.tool) ?? 0;
  return {
    model,
    input,
    output: (sum(used.total_tokens ?? used.total) ?? 0) - input,
    cacheRead: used.cached,
  };
}

function selectedModel({ flag, env, read }: ProgramSettings): SelectedModel {
  const model =
    flag ?? text(env.GEMINI_MODEL) ?? text(object(parse(read('settings.json'))?.model)?.name);
  // Gemini resolves these aliases itself.
  return /^(?:auto|pro$|flash)/.test(model ?? '') ? {} : { model };
}

function exitError(
  exitCode: number | null,
  error: AgentError | null,
  stderr: readonly string[],
): AgentError | null {
  if (exitCode === LOGIN_EXIT_CODE) {
    return {
      message:
        error?.message ?? stderr.filter((line) => !/^(?:warning|yolo)/i.test(line)).join(' '),
      kind: 'login',
    };
  }
  if (error === null) return null;
  // Gemini uses the HTTP status as its exit code, which keeps only the low byte. Recover the status
  // from it.
  return {
    ...error,
    status:
      [400, 401, 403, 429, 500, 502, 503, 504].find((status) => status % 256 === exitCode) ?? null,
  };
}

function describeAction(line: string): string | null {
  const event = parse(line);
  if (event?.type === 'tool_use') {
    return `${text(event.tool_name)} ${JSON.stringify(event.parameters ?? null)}`;
  }
  return null;
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  const toolNamesById = new Map<unknown, string>();
  return (event) => {
    const error = asObject(event.error);
    if (event.type === 'message' && event.role === 'assistant') {
      if (event.delta === true) sink.delta(asText(event.content));
      else sink.add({ type: 'message', text: asText(event.content) });
    } else if (event.type === 'tool_use') {
      toolNamesById.set(event.tool_id, asText(event.tool_name));
      sink.add(toolCall(asText(event.tool_name), event.parameters));
    } else if (event.type === 'tool_result') {
      const result = {
        tool: toolNamesById.get(event.tool_id) ?? '',
        text: asText(error.message) || asText(event.output),
      };
      // Gemini does not register tools that were not approved, so `tool_not_registered` is a denial
      // too.
      if (error.type === 'policy_violation' || error.type === 'tool_not_registered') {
        sink.add({ type: 'denial', ...result });
      } else {
        sink.add({ type: 'tool-result', ok: event.status === 'success', ...result });
      }
    } else if (event.type === 'error') {
      sink.add({ type: 'error', text: asText(event.message) });
    } else if (event.type === 'result' && event.status === 'error') {
      sink.add({ type: 'error', text: asText(error.message) });
    }
  };
}

function transcribeLine(line: string): TranscriptEntry | null {
  return /^Attempt \d+ failed.{0,500}Retrying/.test(line) ? { type: 'retry', text: line } : null;
}
