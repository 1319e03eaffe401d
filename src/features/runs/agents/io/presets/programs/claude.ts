/** The preset for Claude Code: how to start it, what it needs, and how to read its output. */
import type { work } from '../../../../contracts/index.ts';
import type { CallTally, ReportedCall } from '../../cost/call-tally.ts';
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
  type JournalReader,
  type MutableUsage,
  recordError,
  recordMessage,
  recordModel,
} from '../../usage-state.ts';
import type { PresetTraits } from '../traits.ts';

export const claude: PresetTraits = {
  command: ['claude'],
  options: [
    { args: ['-p'], unless: ['--print'] },
    { args: ['--output-format', 'stream-json'] },
    { args: ['--verbose'] },
    { args: ['--permission-mode', 'acceptEdits'], unless: ['--dangerously-skip-permissions'] },
    { when: '$SKEIN_ATTACHMENTS', args: ['--add-dir=$SKEIN_ATTACHMENTS'], only: [] },
    { when: 'sandboxed', args: ['--allowedTools=Bash'], unless: ['--allowed-tools', 'plan'] },
    {
      when: '$SKEIN_MCP_CONFIG',
      args: ['--mcp-config=$SKEIN_MCP_CONFIG', '--allowedTools=mcp__skein-memory'],
      only: [],
    },
  ],
  interactive: [
    {
      args: ['--session-id', '{session}'],
      unless: ['-c', '--continue', '-r', '--resume', '--from-pr'],
    },
  ],
  localSettings: [
    'CLAUDE.md',
    'CLAUDE.local.md',
    '.mcp.json',
    '.claude/CLAUDE.md',
    '.claude/settings.json',
    '.claude/settings.local.json',
    '.claude/rules',
    '.claude/skills',
    '.claude/commands',
    '.claude/agents',
    '.claude/hooks',
  ],
  message: ['--', '{prompt}'],
  longMessage: undefined,
  resume: ['--resume', '{session}'],
  newSession: undefined,
  resumeLost: 'No conversation found',
  budgetFlag: '--max-budget-usd',
  fileFlag: undefined,
  readFlag: undefined,
  stopSignal: 'SIGINT',
  journal: 'projects/*/{session}*.jsonl',
  selectedModel: undefined,
  keys: ['ANTHROPIC_API_KEY', 'ANTHROPIC_AUTH_TOKEN', 'CLAUDE_CODE_OAUTH_TOKEN'],
  providerKeys: undefined,
  variables: [
    'ANTHROPIC_*',
    'CLAUDE_CONFIG_DIR',
    'CLAUDE_CODE_USE_*',
    'CLAUDE_CODE_SKIP_*',
    'CLAUDE_CODE_DISABLE_*',
    'CLAUDE_CODE_MAX_*',
    'CLAUDE_CODE_CLIENT_*',
    'CLAUDE_CODE_PROXY_*',
    'CLAUDE_CODE_CERT_STORE',
    'CLAUDE_CODE_SUBAGENT_MODEL',
    'CLAUDE_CODE_EFFORT_LEVEL',
    'CLAUDE_CODE_EXTRA_BODY',
    'CLAUDE_CODE_API_KEY_HELPER_TTL_MS',
    'CLAUDE_CODE_ENABLE_TELEMETRY',
    'OTEL_*',
    'DISABLE_*',
    'API_TIMEOUT_MS',
    'MAX_THINKING_TOKENS',
    'BASH_DEFAULT_TIMEOUT_MS',
    'BASH_MAX_*',
    'MCP_TIMEOUT',
    'MCP_TOOL_TIMEOUT',
    'AWS_REGION',
    'AWS_DEFAULT_REGION',
    'AWS_PROFILE',
    'CLOUD_ML_REGION',
    'VERTEX_REGION_*',
  ],
  clouds: {
    CLAUDE_CODE_USE_BEDROCK: 'aws',
    CLAUDE_CODE_USE_VERTEX: 'google',
    CLAUDE_CODE_USE_FOUNDRY: 'azure',
  },
  state: [
    {
      paths: ['$CLAUDE_CONFIG_DIR', '~/.claude'],
      sessions: 'projects',
      login: '.credentials.json',
      refreshLock: '.oauth_refresh.lock',
      preserved: [
        'settings.json',
        'settings.local.json',
        'remote-settings.json',
        '.claude.json',
        '.config.json',
        '.mcp.json',
        'backups',
        'keybindings.json',
        'scheduled_tasks.json',
        'CLAUDE.md',
        'rules',
        'hooks',
        'plugins',
        'commands',
        'agents',
        'skills',
        'workflows',
        'output-styles',
        'shell-snapshots',
        'session-env',
        'local',
        'chrome',
        'ide',
        'jobs',
        'daemon',
      ],
    },
    { paths: ['~/.claude.json'], isFile: true, preserved: ['.'] },
  ],
  directories: { CLAUDE_CODE_TMPDIR: '{temp}' },
  commands: {
    allow: '--allowedTools=Bash',
    allowedBy: /\bBash\b|bypassPermissions|--dangerously-skip-permissions/,
  },
  uncountedCalls: undefined,
  usesKeychain: true,
  hiddenLoginRemedy: undefined,
  subscription: {
    variable: 'CLAUDE_CODE_OAUTH_TOKEN',
    marker: '"claudeAiOauth"|"billingType": ?"\\w*subscription',
  },
  readable: undefined,
  managedSettings: [
    '/etc/claude-code/managed-mcp.json',
    '/Library/Application Support/ClaudeCode/managed-mcp.json',
  ],
  endpointFiles: [
    'settings.json',
    './.claude/settings.json',
    '/etc/claude-code/managed-settings.json',
    '/Library/Application Support/ClaudeCode/managed-settings.json',
  ],
  mcpExtension: undefined,
  litter: undefined,
  install: 'npm install -g @anthropic-ai/claude-code',
  credentials: 'run `claude` once and log in, or set ANTHROPIC_API_KEY',
  output: {
    usageParser,
    reportsCostAtEnd: true,
    journalReader,
    journalOmitsCalls: true, // compaction and side requests
    exitsZeroOnError: false,
    exitError: null,
    describeAction,
    eventTranscriber,
    transcribeLine: null,
  },
};

const CHARS_PER_TOKEN = 4;

const CLAUDE_REFUSALS: ReadonlyMap<unknown, work.ProviderRefusal['kind']> = new Map([
  ['authentication_failed', 'login'],
  ['cloud_credential_error', 'login'],
  ['billing_error', 'quota'],
  ['rate_limit', 'rate-limit'],
  ['overloaded', 'rate-limit'],
]);

function usageParser(state: MutableUsage): (line: string) => void {
  const models: Fields[] = []; // the usage per model, collected from all `result` events so far
  const responses = new Map<string, { tokens: number; chars: number }>();
  let tokens = 0;
  /**
   * Updates the token count and the estimated cost from one response. Claude Code prints a response
   * once per content block, each time with the same usage, so only the difference from the previous
   * copy is added. `chars` counts the characters that the model has written, from which the
   * estimate derives a minimum for the output tokens.
   */
  const countResponse = (message: Fields, usage: Fields, content: readonly unknown[]): void => {
    const id = text(message.id) ?? String(responses.size);
    const before = responses.get(id) ?? { tokens: 0, chars: 0 };
    const chars = content.map(object).reduce((all, part) => all + writtenChars(part), before.chars);
    const response = { tokens: claudeTokens(usage) ?? 0, chars };
    responses.set(id, response);
    state.tokens = sum((tokens += response.tokens - before.tokens));
    state.calls.add(responseCall(message.model, usage, chars / CHARS_PER_TOKEN), id);
  };
  // Applies a `result` event, which has the reported cost and the outcome.
  const applyResultEvent = (event: Fields): void => {
    for (const [model, used] of Object.entries(object(event.model_usage_since_last_result) ?? {})) {
      if (object(used) !== null) models.push({ ...object(used), model });
    }
    if (models.length > 0) state.calls.clear();
    for (const {
      model,
      inputTokens,
      outputTokens,
      cacheReadInputTokens: cacheRead,
      cacheCreationInputTokens: cacheWrite,
    } of models) {
      state.calls.add({
        model,
        input: sum(inputTokens, cacheRead, cacheWrite),
        output: outputTokens,
        cacheRead,
        cacheWrite,
        isTotal: true,
      });
    }
    // Prefer `model_usage_since_last_result`, because `total_cost_usd` and `usage` cover the whole
    // session, which may include earlier attempts.
    const isPerResult = models.length > 0 || object(event.model_usage_since_last_result) !== null;
    const cost = isPerResult
      ? models.reduce((all, { costUSD }) => all + Number(costUSD), 0)
      : event.total_cost_usd;
    state.cost = micros(cost) ?? state.cost;
    state.tokens =
      (isPerResult ? sum(...models.flatMap(modelTokens)) : claudeTokens(object(event.usage))) ??
      state.tokens;
    state.saidDone = event.subtype === 'success' && event.is_error !== true;
    const status = sum(event.api_error_status);
    // An error is the provider's if it has an HTTP status or follows an earlier error message.
    // Otherwise it is the program's own.
    if (event.is_error !== true) {
      state.error = null;
      recordMessage(state, event.result);
    } else if (state.error !== null || status !== null) {
      const { message, ...details } = state.error ?? {};
      recordError(state, event.result ?? message, { kind: null, ...details, status });
    } else {
      recordError(
        state,
        event.result ?? (Array.isArray(event.errors) ? event.errors.join('; ') : event.subtype),
        {
          isOwn: true,
        },
      );
    }
  };
  const applyEvent = (event: Fields): void => {
    state.session = text(event.session_id) ?? text(event.sessionId) ?? state.session;
    if (event.type === 'result') applyResultEvent(event);
    if (event.subtype === 'init') recordModel(state, event.model);
    const message = object(event.message);
    if (event.type !== 'assistant' || message === null) return;
    const content: unknown[] = Array.isArray(message.content) ? message.content : [];
    const usage = object(message.usage);
    if (usage !== null && claudeTokens(usage) !== null) countResponse(message, usage, content);
    // A sub-agent's message counts for usage only.
    if (text(event.parent_tool_use_id) !== null) return;
    recordModel(state, message.model);
    state.error = null;
    if (text(event.error) === null) {
      for (const part of content) recordMessage(state, object(part)?.text);
    } else {
      recordError(state, object(content[0])?.text ?? event.error, {
        kind: CLAUDE_REFUSALS.get(event.error) ?? null,
        ...(event.error === 'cloud_credential_error' && { isCloudLogin: true }),
      });
    }
  };
  let resetsAt: number | null = null;
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    if (event.type === 'rate_limit_event') {
      resetsAt = claudeResetTime(object(event.rate_limit_info));
    }
    applyEvent(event);
    // The event alone stops nothing. It explains a rate limit error, which may come before or after
    // it.
    const { error } = state;
    if (
      resetsAt !== null &&
      error !== null &&
      (error.status == null ? error.kind === 'rate-limit' : error.status === 429)
    ) {
      state.error = { ...error, kind: 'usage-limit', resetsAt };
    }
  };
}

/**
 * Reads the session log, which unlike the output has each response's final count of output tokens.
 */
function journalReader(calls: CallTally, since: string): JournalReader {
  return (line) => {
    const event = line.includes('"usage":') ? parse(line) : null;
    const message =
      event?.type === 'assistant' && (text(event.timestamp) ?? '') >= since
        ? object(event.message)
        : null;
    if (message !== null) {
      calls.add(responseCall(message.model, object(message.usage) ?? {}), text(message.id));
    }
  };
}

function responseCall(model: unknown, usage: Fields, outputMin = 0): ReportedCall {
  const { cache_read_input_tokens: cacheRead, cache_creation_input_tokens: cacheWrite } = usage;
  return {
    model,
    // Claude Code reports an unknown model at the price of its default one.
    fallbackModel: 'claude-opus-5-6',
    input: sum(usage.input_tokens, cacheRead, cacheWrite),
    output: Math.max(sum(usage.output_tokens) ?? 0, outputMin),
    cacheRead,
    cacheWrite,
    cacheWriteHour: object(usage.cache_creation)?.ephemeral_1h_input_tokens,
  };
}

/**
 * Returns when the subscription's exhausted limit resets. Returns null if requests are still
 * served, also as paid extra usage.
 */
function claudeResetTime(limit: Fields | null): number | null {
  const seconds =
    limit?.status === 'rejected' && limit.isUsingOverage !== true ? sum(limit.resetsAt) : null;
  return seconds === null ? null : seconds * 1000;
}

function writtenChars(part: Fields | null): number {
  const written = part?.text ?? part?.thinking ?? part?.input ?? '';
  return (typeof written === 'string' ? written : JSON.stringify(written)).length;
}

function claudeTokens(usage: Fields | null): number | null {
  if (usage === null) return null;
  return sum(
    usage.input_tokens,
    usage.cache_creation_input_tokens,
    usage.cache_read_input_tokens,
    usage.output_tokens,
  );
}

function modelTokens(model: Fields): unknown[] {
  return [
    model.inputTokens,
    model.cacheCreationInputTokens,
    model.cacheReadInputTokens,
    model.outputTokens,
  ];
}

function describeAction(line: string): string | null {
  const event = parse(line);
  const content = object(event?.message)?.content;
  if (event?.type !== 'assistant' || !Array.isArray(content)) return null;
  const calls = content.map(object).filter((block) => block?.type === 'tool_use');
  return calls.length === 0
    ? null
    : calls.map((call) => `${text(call?.name)} ${JSON.stringify(call?.input)}`).join('; ');
}

function eventTranscriber(sink: Sink): (event: Fields) => void {
  const toolNamesById = new Map<unknown, string>();
  const denied = new Set<unknown>();
  // The last message, which the final `result` event repeats and which must not be recorded twice.
  let lastText = '';
  return (event) => {
    for (const part of asList(asObject(event.message).content).map(asObject)) {
      if (part.type === 'text' && event.type === 'assistant') {
        lastText = asText(part.text);
        sink.add({
          type: event.error === undefined || event.error === null ? 'message' : 'error',
          text: lastText,
        });
      } else if (part.type === 'tool_use') {
        toolNamesById.set(part.id, asText(part.name));
        sink.add(toolCall(asText(part.name), part.input));
      } else if (part.type === 'tool_result' && !denied.has(part.tool_use_id)) {
        const tool = toolNamesById.get(part.tool_use_id) ?? '';
        sink.add({
          type: 'tool-result',
          tool,
          ok: part.is_error !== true,
          text: contentText(part.content),
        });
      }
    }
    if (event.subtype === 'permission_denied') {
      denied.add(event.tool_use_id);
      sink.add({
        type: 'denial',
        tool: asText(event.tool_name),
        text: asText(event.message) || 'permission denied',
      });
    }
    if (event.subtype === 'api_retry') {
      const cause = [asText(event.error_status), asText(event.error)].join(' ').trim();
      const count =
        event.attempt === undefined
          ? ''
          : ` (${asText(event.attempt)} of ${asText(event.max_retries)})`;
      sink.add(retryEntry(`${cause}${count}`, event.retry_delay_ms));
    }
    if (event.type !== 'result') return;
    // The final event lists all denials. Record those that were not already reported on their own.
    for (const denial of asList(event.permission_denials).map(asObject)) {
      if (!denied.has(denial.tool_use_id)) {
        sink.add({ ...toolCall(asText(denial.tool_name), denial.tool_input), type: 'denial' });
      }
    }
    const failed = event.is_error === true || event.subtype !== 'success';
    const resultText =
      asText(event.result) ||
      asText(asObject(event.error).message) ||
      asList(event.errors).map(asText).join('; ') ||
      (failed ? asText(event.subtype) : '');
    // A dump of Claude Code's internal state after an interrupt.
    if (resultText.startsWith('[ede_diagnostic]')) return;
    if (resultText.trim() !== lastText.trim()) {
      sink.add({ type: failed ? 'error' : 'message', text: resultText });
    }
  };
}
