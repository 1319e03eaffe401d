/** The preset for Codex: how to start it, what it needs, and how to read its output. */
import { type Fields, object, parse, sum, text } from '../../json-fields.ts';
import type { TranscriptEntry } from '../../transcript/events.ts';
import {
  asList,
  asObject,
  asText,
  contentText,
  type Sink,
  toolCall,
} from '../../transcript/formats.ts';
import {
  type JournalReader,
  type MutableUsage,
  recordError,
  recordMessage,
} from '../../usage-state.ts';
import type { PresetTraits, ProgramSettings, SelectedModel } from '../traits.ts';
import type { CallTally, ReportedCall } from '../../cost/call-tally.ts';

export const codex: PresetTraits = {
  command: ['codex', 'exec'],
  options: [
    { args: ['--json'] },
    { args: ['--skip-git-repo-check'] },
    {
      when: 'sandboxed',
      args: ['--sandbox', 'danger-full-access'],
      unless: [
        '-s',
        'sandbox_mode',
        '--full-auto',
        '--approve-for-me',
        '--yolo',
        '--dangerously-bypass-approvals-and-sandbox',
      ],
    },
    {
      when: 'unsandboxed',
      args: ['--sandbox', 'workspace-write'],
      unless: [
        '-s',
        'sandbox_mode',
        '--full-auto',
        '--approve-for-me',
        '--yolo',
        '--dangerously-bypass-approvals-and-sandbox',
      ],
    },
    {
      when: '$OPENAI_BASE_URL',
      args: ['--config', 'openai_base_url=$OPENAI_BASE_URL'],
      only: ['openai_base_url'],
    },
    {
      when: '$SKEIN_MCP_COMMAND',
      args: ['--config', 'mcp_servers.skein-memory.command=$SKEIN_MCP_COMMAND'],
      only: [],
    },
    { when: 'resuming', args: ['--cd', '.'], unless: ['-C'] },
  ],
  interactive: [
    {
      when: 'sandboxed',
      args: ['--sandbox', 'danger-full-access'],
      unless: [
        '-s',
        'sandbox_mode',
        '--full-auto',
        '--approve-for-me',
        '--yolo',
        '--dangerously-bypass-approvals-and-sandbox',
      ],
    },
  ],
  localSettings: [
    'AGENTS.md',
    'AGENTS.override.md',
    '.codex/config.toml',
    '.codex/skills',
    '.agents/skills',
  ],
  message: ['--', '{prompt}'],
  longMessage: ['--', '-'],
  resume: ['resume', '{session}'],
  newSession: undefined,
  resumeLost: 'no rollout found',
  budgetFlag: undefined,
  fileFlag: undefined,
  readFlag: undefined,
  stopSignal: undefined,
  journal: 'sessions/*/*/*/*{session}*.jsonl',
  selectedModel,
  keys: ['CODEX_API_KEY', 'OPENAI_API_KEY'],
  providerKeys: ['OPENAI_API_KEY'],
  variables: [
    'OPENAI_*',
    'AZURE_OPENAI_*',
    'CODEX_HOME',
    'CODEX_CA_CERTIFICATE',
    'CODEX_OSS_*',
    'CODEX_ACCESS_TOKEN',
  ],
  clouds: undefined,
  state: [
    {
      paths: ['$CODEX_HOME', '~/.codex'],
      sessions: 'sessions',
      login: 'auth.json',
      preserved: [
        'config.toml',
        'managed_config.toml',
        'environments.toml',
        '.env',
        'hooks.json',
        'hooks',
        'rules',
        'skills',
        'plugins',
        'prompts',
        'agents',
        'automations',
        'AGENTS.md',
        'AGENTS.override.md',
        'shell_snapshots',
        'packages',
        'tmp',
        '.tmp',
      ],
    },
  ],
  directories: undefined,
  commands: undefined,
  uncountedCalls: undefined,
  usesKeychain: true, // with `cli_auth_credentials_store`
  hiddenLoginRemedy: undefined,
  subscription: undefined,
  readable: undefined,
  managedSettings: undefined,
  endpointFiles: ['config.toml', 'managed_config.toml', '.env'],
  mcpExtension: undefined,
  litter: undefined,
  install: 'npm install -g @openai/codex',
  credentials: 'run `codex login`, or set CODEX_API_KEY',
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

function usageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    if (event.type === 'thread.started') state.session = text(event.thread_id);
    if (event.type === 'turn.completed') {
      const usage = object(event.usage);
      // Input tokens include cached tokens. The figures are cumulative for the session (a "thread"
      // in Codex), so the last turn has the total.
      if (usage !== null) {
        state.tokens = sum(usage.input_tokens, usage.output_tokens) ?? state.tokens;
      }
      if (usage !== null) {
        state.calls.add({ ...tokensBetween({}, usage), isTotal: true }, 'session');
      }
      state.saidDone = true;
      state.error = null;
    }
    if (event.type === 'turn.failed' || event.type === 'error') {
      state.saidDone = false;
      recordError(state, event.message ?? object(event.error)?.message);
    }
    const item = object(event.item);
    if (event.type === 'item.completed' && item?.type === 'agent_message') {
      recordMessage(state, item.text);
    }
  };
}

/**
 * Reads Codex's session log, which has a usage record as soon as a response ends. Older versions
 * log only the session's total, after the response's tools have run. Usage from before `since`
 * belongs to earlier attempts of a resumed session.
 */
function journalReader(calls: CallTally, since: string): JournalReader {
  let before: Fields = {};
  let hasRecords = false;
  let model: unknown;
  let provider: unknown;
  return (line) => {
    // Skip the large lines with file contents and command output.
    const event = /"type":"(?:token_usage_record|token_count|turn_context|session_meta)"/.test(line)
      ? parse(line)
      : null;
    const payload = object(event?.payload);
    model = payload?.model ?? model;
    provider = payload?.model_provider ?? provider;
    const isNew = (text(event?.timestamp) ?? '') >= since;
    if (isNew && event?.type === 'token_usage_record') {
      hasRecords = true;
      calls.add({ model, provider, ...tokensBetween({}, object(payload?.usage) ?? {}) });
    }
    const total = object(object(payload?.info)?.total_token_usage);
    if (total === null) return;
    if (isNew && !hasRecords) calls.add({ model, provider, ...tokensBetween(before, total) });
    before = total;
  };
}

function tokensBetween(before: Fields, after: Fields): ReportedCall {
  const added = (kind: string): number =>
    (sum(after[`${kind}_tokens`]) ?? 0) - (sum(before[`${kind}_tokens`]) ?? 0);
  return {
    input: added('input'),
    output: added('output'),
    cacheRead: added('cached_input'),
    cacheWrite: added('cache_write_input'),
  };
}

function selectedModel({ flag, argv, read }: ProgramSettings): SelectedModel {
  if (argv.includes('--oss')) return { model: flag ?? 'gpt-oss', provider: 'ollama' };
  // A profile may select any model. Otherwise the last `--config` wins, and then the top level of
  // the file.
  const hasProfile = argv.some((word) => /^(?:-p|--profile)\b/.test(word));
  const lines = [
    ...argv.toReversed(),
    hasProfile ? '' : read('config.toml').split(/^\s*\[/m, 1)[0],
  ].join('\n');
  const setting = (key: string): string | undefined =>
    new RegExp(`^(?:--config=)?${key} *= *["']?([^\\s"']+)`, 'm').exec(lines)?.[1];
  return { model: flag ?? setting('model'), provider: setting('model_provider') };
}

function describeAction(line: string): string | null {
  const event = parse(line);
  const item = object(event?.item);
  if (event?.type === 'item.completed' && item?.type === 'command_execution') {
    return `${text(item.command)} -> ${String(item.exit_code)}`;
  }
  if (event?.type === 'item.completed' && item?.type === 'file_change') {
    return JSON.stringify(item.changes);
  }
  return null;
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  const started = new Set<unknown>();
  // The last error, which `turn.failed` repeats and which must not be recorded twice.
  let lastText = '';
  const error = (message: string): void => {
    if (message !== lastText) {
      sink.add({ type: /^Reconnecting\b/.test(message) ? 'retry' : 'error', text: message });
    }
    lastText = message;
  };
  return (event) => {
    if (event.type === 'error') return error(asText(event.message));
    if (event.type === 'turn.failed') return error(asText(asObject(event.error).message));
    const item = asObject(event.item);
    const completed = event.type === 'item.completed';
    if (completed && item.type === 'agent_message') {
      return sink.add({ type: 'message', text: asText(item.text) });
    }
    if (completed && item.type === 'error') return error(asText(item.message));
    const call = codexCall(item);
    if (call === null) return;
    // Codex may report an item when it starts and again when it completes. Record the call only
    // once.
    if (!started.has(item.id)) sink.add(call);
    if (!completed) return void started.add(item.id);
    started.delete(item.id);
    if (item.status === 'declined') return sink.add({ ...call, type: 'denial' });
    const output =
      asText(item.aggregated_output) ||
      asText(asObject(item.error).message) ||
      contentText(asObject(item.result).content);
    const code = item.exit_code ?? 0;
    const ok = item.status !== 'failed' && code === 0;
    sink.add({
      type: 'tool-result',
      tool: call.tool!,
      ok,
      text: output || (code === 0 ? '' : `exit code ${asText(code)}`),
    });
  };
}

function codexCall(item: Fields): TranscriptEntry | null {
  if (item.type === 'command_execution') return toolCall('shell', { command: item.command });
  if (item.type === 'web_search') return toolCall('web_search', { query: item.query });
  if (item.type === 'mcp_tool_call') {
    return toolCall(`${asText(item.server)}.${asText(item.tool)}`, item.arguments);
  }
  if (item.type === 'collab_tool_call') return toolCall(asText(item.tool), asText(item.prompt));
  if (item.type !== 'file_change') return null;
  const changes = asList(item.changes).map(
    (change) => `${asText(asObject(change).kind)} ${asText(asObject(change).path)}`,
  );
  return { type: 'tool-call', tool: 'apply_patch', text: changes.join(', ') };
}
