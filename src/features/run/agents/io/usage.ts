/**
 * Extracts cost, tokens, session id and errors from an agent program's output, one line at a time. There is one parser for each
 * output format, named after the program. Some programs also log their tokens to a session log file, which the `...Journal`
 * functions read. The parsers never throw, and a value that was not reported is null, never 0.
 *
 * - `sum`, `text` and `object` read a field of untrusted JSON and return null if it is invalid. `sum(x)` thus validates a single
 * number.
 * - `saidDone` means that the agent reported that it has finished. The checks decide whether the task is done.
 * - `isOwn` marks an error of the program itself, as opposed to an error from its model provider.
 */
import { stripVTControlCharacters } from 'node:util';
import type { work } from '../../../../core/contracts/index.ts';
import { retryAfterMs } from '../../../../runtime/embedded/retry-after.ts';
import { estimateClaudeCost, type Prices } from './claude-prices.ts';
import { BLOCK_CHARS_MAX, DecisionReader } from './decision-record.ts';
import { type Fields, micros, object, parse, sum, text } from './json-fields.ts';
import { copilotUsageParser, copilotJournal } from './usage-copilot.ts';
import { piUsageParser } from './usage-pi.ts';
import { qwenUsageParser } from './usage-qwen.ts';
import {
  recordError,
  type JournalReader,
  MESSAGE_CHARS_MAX,
  recordMessage,
  recordModel,
  type MutableUsage,
  type Usage,
} from './usage-state.ts';

export type { JournalReader, Usage };

export interface UsageReader {
  feed(line: string): void;
  usage(): Usage;
  /** Has read the agent's messages, unless the format is `none`. */
  readonly decisions: DecisionReader;
  /**
   * Describes the agent's action in this line for loop detection, without ids or timestamps so that repeats compare equal.
   * Returns null if the line contains no action.
   */
  trajectory(line: string): string | null;
}

const DOCUMENT_BYTES_MAX = 4 * 1024 * 1024; // for a result printed as one multi-line JSON document
const SHORT_LINE_MAX = 64 * 1024;
const CHARS_PER_TOKEN = 4;

/**
 * Creates the reader for an output format. `session` is the id that was assigned to the program, if any, and `given` has the texts
 * that the program may echo.
 */
export function usageReader(
  kind: work.AgentSpec['usage'],
  {
    session,
    prices = [],
    given,
  }: { readonly session?: string | undefined; readonly prices?: Prices | undefined; readonly given?: string } = {},
): UsageReader {
  const state: MutableUsage = {
    cost: null,
    estimate: null,
    tokens: null,
    session: session ?? null,
    saidDone: false,
    said: '',
    decisions: new DecisionReader(given),
    error: null,
  };
  const parseLine = LINE_PARSERS[kind](state, prices);
  return {
    feed: (line) => parseLine(stripVTControlCharacters(line)),
    usage: () => {
      const { decisions: _decisions, ...usage } = state;
      return usage;
    },
    decisions: state.decisions,
    trajectory: (line) => {
      const plain = stripVTControlCharacters(line);
      return kind === 'none' || kind === 'aider-text' ? plain : describeAction(parse(plain));
    },
  };
}

/**
 * Returns a factory for session log readers, or null if the program keeps no such log. `since` is the attempt's start in ISO
 * 8601, needed because the log of a resumed session also contains earlier usage.
 */
export function journalReader(kind: work.AgentSpec['usage'], since: string): (() => JournalReader) | null {
  if (kind === 'codex-jsonl') return () => codexJournal(since);
  if (kind === 'copilot-jsonl') return () => copilotJournal(since);
  return kind === 'gemini-json' ? () => geminiJournal(since) : null;
}

const LINE_PARSERS: Record<work.AgentSpec['usage'], (state: MutableUsage, prices: Prices) => (line: string) => void> = {
  none: () => () => {},
  'claude-stream-json': claude,
  'codex-jsonl': codex,
  'gemini-json': gemini,
  'aider-text': aider,
  'skein-jsonl': skeinLines,
  'opencode-jsonl': opencode,
  'acp-jsonl': skeinLines,
  'copilot-jsonl': copilotUsageParser,
  'qwen-stream-json': qwenUsageParser,
  'pi-jsonl': piUsageParser,
};

const CLAUDE_REFUSALS: ReadonlyMap<unknown, work.ProviderRefusal['kind']> = new Map([
  ['authentication_failed', 'login'],
  ['cloud_credential_error', 'login'],
  ['billing_error', 'quota'],
  ['rate_limit', 'rate-limit'],
  ['overloaded', 'rate-limit'],
]);

function claude(state: MutableUsage, prices: Prices): (line: string) => void {
  const models: Fields[] = []; // the usage per model, collected from all `result` events so far
  const responses = new Map<string, { tokens: number; cost: number; chars: number }>();
  let [tokens, estimate] = [0, 0];
  /**
   * Updates the token count and the estimated cost from one response. Claude Code prints a response once per content block, each
   * time with the same usage, so only the difference from the previous copy is added. `chars` counts the characters that the
   * model has written, from which the estimate derives a minimum for the output tokens.
   */
  const countResponse = (message: Fields, usage: Fields, content: readonly unknown[]): void => {
    const id = text(message.id) ?? String(responses.size);
    const before = responses.get(id) ?? { tokens: 0, cost: 0, chars: 0 };
    const chars = content.map(object).reduce((all, part) => all + writtenChars(part), before.chars);
    const cost = estimateClaudeCost(text(message.model) ?? '', usage, chars / CHARS_PER_TOKEN, prices);
    const response = { tokens: claudeTokens(usage) ?? 0, cost, chars };
    responses.set(id, response);
    state.tokens = sum((tokens += response.tokens - before.tokens));
    state.estimate = sum((estimate += response.cost - before.cost));
  };
  // Applies a `result` event, which has the reported cost and the outcome.
  const applyResultEvent = (event: Fields): void => {
    for (const model of Object.values(object(event.model_usage_since_last_result) ?? {}).map(object))
      if (model !== null) models.push(model);
    // Prefer `model_usage_since_last_result`, because `total_cost_usd` and `usage` cover the whole session, which may include
    // earlier attempts.
    const isPerResult = models.length > 0 || object(event.model_usage_since_last_result) !== null;
    const cost = isPerResult ? models.reduce((all, { costUSD }) => all + Number(costUSD), 0) : event.total_cost_usd;
    state.cost = micros(cost) ?? state.cost;
    state.tokens = (isPerResult ? sum(...models.flatMap(modelTokens)) : claudeTokens(object(event.usage))) ?? state.tokens;
    state.saidDone = event.subtype === 'success' && event.is_error !== true;
    const status = sum(event.api_error_status);
    // An error is the provider's if it has an HTTP status or follows an earlier error message. Otherwise it is the program's own.
    if (event.is_error !== true) {
      state.error = null;
      recordMessage(state, event.result);
    } else if (state.error !== null || status !== null) {
      const { message, ...details } = state.error ?? {};
      recordError(state, event.result ?? message, { kind: null, ...details, status });
    } else
      recordError(state, event.result ?? (Array.isArray(event.errors) ? event.errors.join('; ') : event.subtype), {
        isOwn: true,
      });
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
    if (text(event.parent_tool_use_id) !== null) return; // a sub-agent's message counts for usage only
    recordModel(state, message.model);
    state.error = null;
    if (text(event.error) === null) for (const part of content) recordMessage(state, object(part)?.text);
    else
      recordError(state, object(content[0])?.text ?? event.error, {
        kind: CLAUDE_REFUSALS.get(event.error) ?? null,
        ...(event.error === 'cloud_credential_error' && { isCloudLogin: true }),
      });
  };
  let resetsAt: number | null = null;
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    if (event.type === 'rate_limit_event') resetsAt = claudeResetTime(object(event.rate_limit_info));
    applyEvent(event);
    // The event alone stops nothing. It explains a rate limit error, which may come before or after it.
    const { error } = state;
    if (resetsAt !== null && error !== null && (error.status == null ? error.kind === 'rate-limit' : error.status === 429))
      state.error = { ...error, kind: 'usage-limit', resetsAt };
  };
}

/** Returns when the subscription's exhausted limit resets. Returns null if requests are still served, also as paid extra usage. */
function claudeResetTime(limit: Fields | null): number | null {
  const seconds = limit?.status === 'rejected' && limit.isUsingOverage !== true ? sum(limit.resetsAt) : null;
  return seconds === null ? null : seconds * 1000;
}

function writtenChars(part: Fields | null): number {
  const written = part?.text ?? part?.thinking ?? part?.input ?? '';
  return (typeof written === 'string' ? written : JSON.stringify(written)).length;
}

function claudeTokens(usage: Fields | null): number | null {
  if (usage === null) return null;
  return sum(usage.input_tokens, usage.cache_creation_input_tokens, usage.cache_read_input_tokens, usage.output_tokens);
}

function modelTokens(model: Fields): unknown[] {
  return [model.inputTokens, model.cacheCreationInputTokens, model.cacheReadInputTokens, model.outputTokens];
}

function codex(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    if (event.type === 'thread.started') state.session = text(event.thread_id);
    if (event.type === 'turn.completed') {
      const usage = object(event.usage);
      // Input tokens include cached tokens. The figures are cumulative for the session (a "thread" in Codex), so the last turn
      // has the total.
      if (usage !== null) state.tokens = sum(usage.input_tokens, usage.output_tokens) ?? state.tokens;
      state.saidDone = true;
      state.error = null;
    }
    if (event.type === 'turn.failed' || event.type === 'error') {
      state.saidDone = false;
      recordError(state, event.message ?? object(event.error)?.message);
    }
    const item = object(event.item);
    if (event.type === 'item.completed' && item?.type === 'agent_message') recordMessage(state, item.text);
  };
}

/**
 * Reads Codex's session log, which has the cumulative total after each response. Usage from before `since` belongs to earlier
 * attempts of a resumed session, and is subtracted.
 */
function codexJournal(since: string): JournalReader {
  let tokensBeforeAttempt = 0;
  let totalTokens = 0;
  return {
    feed: (line) => {
      if (!line.includes('"type":"token_count"')) return; // skip the large lines with file contents and command output
      const event = parse(line);
      const usage = object(object(object(event?.payload)?.info)?.total_token_usage);
      totalTokens = (usage === null ? null : sum(usage.input_tokens, usage.output_tokens)) ?? totalTokens;
      if ((text(event?.timestamp) ?? '') < since) tokensBeforeAttempt = totalTokens;
    },
    tokens: () => totalTokens - tokensBeforeAttempt,
  };
}

/**
 * Reads Gemini's session log. Gemini logs a message again after each of its tool results. The first copy is short and already has
 * the token count, so long lines are skipped.
 */
function geminiJournal(since: string): JournalReader {
  const perMessage = new Map<string, number>();
  return {
    feed: (line) => {
      if (line.length > SHORT_LINE_MAX || !line.includes('"tokens":')) return;
      const event = parse(line);
      const used = sum(object(event?.tokens)?.total);
      if (event?.type === 'gemini' && used !== null && (text(event.timestamp) ?? '') >= since)
        perMessage.set(text(event.id) ?? '', used);
    },
    tokens: () => [...perMessage.values()].reduce((all, n) => all + n, 0),
  };
}

function gemini(state: MutableUsage): (line: string) => void {
  let document = '';
  let streamedText = '';
  const applyResult = (result: Fields): void => {
    state.session = text(result.session_id) ?? state.session;
    const stats = object(result.stats);
    const models = Object.entries(object(stats?.models) ?? {}).map(([name, used]) => ({
      name,
      tokens: sum(object(object(used)?.tokens)?.total ?? object(used)?.total_tokens),
    }));
    state.tokens = sum(stats?.total_tokens) ?? sum(...models.map(({ tokens }) => tokens)) ?? state.tokens;
    // Gemini also calls a small model to route requests, so the one with the most tokens is named.
    recordModel(state, models.toSorted((a, b) => (b.tokens ?? 0) - (a.tokens ?? 0))[0]?.name ?? result.model);
    recordMessage(state, result.response);
    if (result.status === 'success') state.error = null;
    else recordError(state, object(result.error)?.message);
  };
  return (line) => {
    const event = document === '' ? parse(line) : null;
    if (event !== null && typeof event.type === 'string') {
      if (event.type === 'message' && event.role === 'assistant' && typeof event.content === 'string') {
        streamedText = event.delta === true ? `${streamedText}${event.content}`.slice(-BLOCK_CHARS_MAX) : event.content;
        recordMessage(state, streamedText);
      } else streamedText = '';
      if (event.type === 'error' && event.severity === 'error') recordError(state, event.message, { isOwn: true });
      if (event.type === 'init' || event.type === 'result') applyResult(event);
      if (event.type === 'result') state.saidDone = event.status === 'success';
      return;
    }
    // The line is not a streamed event. `--output-format json` prints one multi-line document, possibly after other text, so
    // collect its lines in `document`.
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

function opencode(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    state.session = text(event.sessionID) ?? state.session;
    const part = object(event.part);
    if (event.type === 'text') recordMessage(state, part?.text);
    if (event.type === 'step_finish') {
      const tokens = object(part?.tokens);
      const cache = object(tokens?.cache);
      const used = sum(tokens?.total) ?? sum(tokens?.input, tokens?.output, tokens?.reasoning, cache?.read, cache?.write);
      state.tokens = sum(state.tokens, used);
      if (part?.cost !== 0) state.cost = sum(state.cost, micros(part?.cost)); // 0 means that the model's price is unknown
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
        retryAfterMs: sum(retryAfterMs(Object.fromEntries(headers) as Record<string, string | undefined>)),
      });
    }
  };
}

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
 * aider prints plain text and exits with 0 after a provider error. A model's response could contain text that looks like an error
 * line, but every response is followed by a "Tokens:" line, which clears the error.
 */
function aider(state: MutableUsage): (line: string) => void {
  return (line) => {
    if (state.model === undefined) recordModel(state, /^(?:Main model|Model): (\S+) with /.exec(line)?.[1]);
    const tokens = /^Tokens: (.*?) received/.exec(line);
    if (tokens !== null) {
      // "Tokens: 12k sent, 3.1k cache write, 2k cache hit, 850 received." Cache counts are part of what was sent.
      const sent = /([\d.,]+[kM]?) sent/.exec(line);
      const received = /([\d.,]+[kM]?) received/.exec(line);
      const used = sum(parseAbbreviatedCount(sent?.[1]), parseAbbreviatedCount(received?.[1]));
      if (used !== null) state.tokens = (state.tokens ?? 0) + used;
      state.saidDone = true;
      state.error = null;
    }
    const errorClass = /^litellm\.(\w+Error): /.exec(line)?.[1];
    if (errorClass !== undefined) return recordError(state, line, { status: AIDER_STATUS.get(errorClass) ?? null });
    if (line.startsWith('No LLM model was specified and no API keys')) return recordError(state, line, { kind: 'login' });
    if (state.error !== null && !line.startsWith('Retrying in'))
      // aider wraps an error at 80 columns, so append the continuation line
      state.error = { ...state.error, message: `${state.error.message} ${line}`.slice(0, MESSAGE_CHARS_MAX) };
    const cost = /Cost: \$[\d.]+ message, \$([\d.]+) session/.exec(line);
    if (cost !== null) state.cost = micros(Number(cost[1])) ?? state.cost;
    else if (tokens === null && state.error === null) recordMessage(state, line);
  };
}

/**
 * Parses the output of Skein's built-in model agent and its Agent Client Protocol client. They print running totals. A total is
 * null if any response lacked a usage report.
 */
function skeinLines(state: MutableUsage): (line: string) => void {
  let knownCost: number | null = null;
  return (line) => {
    const event = parse(line);
    if (event?.type === 'usage') {
      state.tokens = sum(event.tokens);
      state.cost = sum(event.costMicros);
      knownCost = state.cost ?? knownCost;
      if (event.cachedTokens !== undefined) state.cachedTokens = sum(event.cachedTokens) ?? 0;
    }
    if (event?.type === 'session') state.session = text(event.session) ?? state.session;
    if (event?.type === 'text') recordMessage(state, event.text);
    if (event?.type === 'end') {
      state.saidDone = event.ok === true;
      const kind = (['login', 'quota', 'rate-limit'] as const).find((each) => each === object(event.provider)?.kind) ?? null;
      const details = { kind, status: sum(event.status), retryAfterMs: sum(event.retryAfterMs), isOwn: event.isOwn === true };
      if (!state.saidDone)
        recordError(state, event.why, event.isUnreachable === true ? { ...details, isUnreachable: true } : details);
      // An outage that cuts off a response makes the totals unknown. The responses before it must still be charged.
      if (event.isUnreachable === true || (details.status ?? 0) >= 500) state.estimate = knownCost;
    }
  };
}

/** Describes the tool call or command in an event, with its arguments. Returns null for other events. */
function describeAction(event: Fields | null): string | null {
  if (event === null) return null;
  const item = object(event.item);
  if (event.type === 'item.completed' && item?.type === 'command_execution')
    return `${text(item.command)} -> ${String(item.exit_code)}`;
  if (event.type === 'item.completed' && item?.type === 'file_change') return JSON.stringify(item.changes);
  if (event.type === 'tool') return `${String(event.tool)} ${String(event.input)}`;
  if (event.type === 'tool_execution_start') return `${text(event.toolName)} ${JSON.stringify(event.args ?? null)}`;
  const data = object(event.data);
  if (event.type === 'tool.execution_start') return `${text(data?.toolName)} ${JSON.stringify(data?.arguments ?? null)}`;
  const part = object(event.part);
  if (event.type === 'tool_use' && part !== null)
    return `${text(part.tool)} ${JSON.stringify(object(part.state)?.input ?? null)}`;
  if (event.type === 'tool_use') return `${text(event.tool_name)} ${JSON.stringify(event.parameters ?? null)}`;
  const content = object(event.message)?.content;
  if (event.type !== 'assistant' || !Array.isArray(content)) return null;
  const calls = content.map(object).filter((block) => block?.type === 'tool_use');
  return calls.length === 0 ? null : calls.map((call) => `${text(call?.name)} ${JSON.stringify(call?.input)}`).join('; ');
}

/** Parses an abbreviated count such as "3.1k" or "1,200". */
function parseAbbreviatedCount(count: string | undefined): number | null {
  if (count === undefined) return null;
  const scale = count.endsWith('k') ? 1000 : count.endsWith('M') ? 1_000_000 : 1;
  const number = Number(count.replaceAll(',', '').replace(/[kM]$/, ''));
  return Number.isFinite(number) ? number * scale : null;
}
