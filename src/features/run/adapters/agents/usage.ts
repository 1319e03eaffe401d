/**
 * What an agent's own output says of cost, tokens, session and errors: a fold over its lines. Nothing here throws.
 * What was not reported is null, never 0, and "done" is only what the agent said; the checks decide.
 */
import { stripVTControlCharacters } from 'node:util';
import type { work } from '../../../../core/contracts/index.ts';
import { retryAfterMs } from '../../../../runtime/embedded/retry-after.ts';
import { estimateClaudeCost, type Prices } from './claude-prices.ts';
import { type Fields, micros, object, parse, sum, text } from './json-fields.ts';
import { copilot, copilotJournal } from './usage-copilot.ts';
import { pi } from './usage-pi.ts';
import { qwen } from './usage-qwen.ts';
import { fail, type JournalReader, SAID_MAX, say, type State, type Usage } from './usage-state.ts';

export type { JournalReader, Usage };

export interface UsageReader {
  feed(line: string): void;
  usage(): Usage;
  /** What the agent did in this line, without ids and times, so that a repeating trajectory repeats; null = nothing. */
  trajectory(line: string): string | null;
}

const DOCUMENT_BYTES_MAX = 4 * 1024 * 1024; // a result printed as one document over several lines
const SHORT_LINE_MAX = 64 * 1024;
const CHARS_PER_TOKEN = 4;

/** `session`: the id that the program was told to use. */
export function usageReader(
  kind: work.AgentSpec['usage'],
  { session, prices = [] }: { readonly session?: string | undefined; readonly prices?: Prices | undefined } = {},
): UsageReader {
  const state: State = {
    cost: null,
    estimate: null,
    tokens: null,
    session: session ?? null,
    saidDone: false,
    said: '',
    error: null,
  };
  const fold = FOLDS[kind](state, prices);
  return {
    feed: (line) => fold(stripVTControlCharacters(line)),
    usage: () => ({ ...state }),
    trajectory: (line) => {
      const plain = stripVTControlCharacters(line);
      return kind === 'none' || kind === 'aider-text' ? plain : step(parse(plain));
    },
  };
}

/** `since`: when the attempt began, as ISO 8601; a session that goes on holds what it used before. Null = it keeps no such file. */
export function journalReader(kind: work.AgentSpec['usage'], since: string): (() => JournalReader) | null {
  if (kind === 'codex-jsonl') return () => codexJournal(since);
  if (kind === 'copilot-jsonl') return () => copilotJournal(since);
  return kind === 'gemini-json' ? () => geminiJournal(since) : null;
}

const FOLDS: Record<work.AgentSpec['usage'], (state: State, prices: Prices) => (line: string) => void> = {
  none: () => () => {},
  'claude-stream-json': claude,
  'codex-jsonl': codex,
  'gemini-json': gemini,
  'aider-text': aider,
  'skein-jsonl': ownLines,
  'opencode-jsonl': opencode,
  'acp-jsonl': ownLines,
  'copilot-jsonl': copilot,
  'qwen-stream-json': qwen,
  'pi-jsonl': pi,
};

const CLAUDE_REFUSALS: ReadonlyMap<unknown, work.ProviderRefusal['kind']> = new Map([
  ['authentication_failed', 'login'],
  ['cloud_credential_error', 'login'],
  ['billing_error', 'quota'],
  ['rate_limit', 'rate-limit'],
  ['overloaded', 'rate-limit'],
]);

function claude(state: State, prices: Prices): (line: string) => void {
  const models: Fields[] = []; // what each used since the result before
  const answers = new Map<string, { tokens: number; cost: number; chars: number }>();
  let [tokens, estimate] = [0, 0];
  /** A message is repeated once per content block, with the same usage. */
  const count = (message: Fields, usage: Fields, content: readonly unknown[]): void => {
    const id = text(message.id) ?? String(answers.size);
    const before = answers.get(id) ?? { tokens: 0, cost: 0, chars: 0 };
    const chars = content.map(object).reduce((all, part) => all + writtenChars(part), before.chars);
    const cost = estimateClaudeCost(text(message.model) ?? '', usage, chars / CHARS_PER_TOKEN, prices);
    const answer = { tokens: claudeTokens(usage) ?? 0, cost, chars };
    answers.set(id, answer);
    state.tokens = sum((tokens += answer.tokens - before.tokens));
    state.estimate = sum((estimate += answer.cost - before.cost));
  };
  const finish = (event: Fields): void => {
    for (const model of Object.values(object(event.model_usage_since_last_result) ?? {}).map(object))
      if (model !== null) models.push(model);
    // The other figures are of the session, which an earlier attempt may have begun.
    const isOwn = models.length > 0 || object(event.model_usage_since_last_result) !== null;
    const cost = isOwn ? models.reduce((all, { costUSD }) => all + Number(costUSD), 0) : event.total_cost_usd;
    state.cost = micros(cost) ?? state.cost;
    state.tokens = (isOwn ? sum(...models.flatMap(modelTokens)) : claudeTokens(object(event.usage))) ?? state.tokens;
    state.saidDone = event.subtype === 'success' && event.is_error !== true;
    const status = sum(event.api_error_status);
    if (event.is_error !== true) {
      state.error = null;
      say(state, event.result);
    } else if (state.error !== null || status !== null) {
      fail(state, event.result ?? state.error?.message, { status, kind: state.error?.kind ?? null });
    } else fail(state, event.result ?? (Array.isArray(event.errors) ? event.errors.join('; ') : event.subtype), { isOwn: true });
  };
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    state.session = text(event.session_id) ?? text(event.sessionId) ?? state.session;
    if (event.type === 'result') finish(event);
    const message = object(event.message);
    if (event.type !== 'assistant' || message === null) return;
    const content: unknown[] = Array.isArray(message.content) ? message.content : [];
    const usage = object(message.usage);
    if (usage !== null && claudeTokens(usage) !== null) count(message, usage, content);
    if (text(event.parent_tool_use_id) !== null) return; // a sub-agent's
    state.error = null;
    if (text(event.error) === null) for (const part of content) say(state, object(part)?.text);
    else fail(state, object(content[0])?.text ?? event.error, { kind: CLAUDE_REFUSALS.get(event.error) ?? null });
  };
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

function codex(state: State): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    if (event.type === 'thread.started') state.session = text(event.thread_id);
    if (event.type === 'turn.completed') {
      const usage = object(event.usage);
      // Cached input is part of the input. The figures count the whole thread, so the last turn holds them all.
      if (usage !== null) state.tokens = sum(usage.input_tokens, usage.output_tokens) ?? state.tokens;
      state.saidDone = true;
      state.error = null;
    }
    if (event.type === 'turn.failed' || event.type === 'error') {
      state.saidDone = false;
      fail(state, event.message ?? object(event.error)?.message);
    }
    const item = object(event.item);
    if (event.type === 'item.completed' && item?.type === 'agent_message') say(state, item.text);
  };
}

/** After each answer the sum of its whole thread, which began with an earlier attempt when the session goes on. */
function codexJournal(since: string): JournalReader {
  let before = 0;
  let all = 0;
  return {
    feed: (line) => {
      if (!line.includes('"type":"token_count"')) return; // files and outputs of commands are in the other lines
      const event = parse(line);
      const usage = object(object(object(event?.payload)?.info)?.total_token_usage);
      all = (usage === null ? null : sum(usage.input_tokens, usage.output_tokens)) ?? all;
      if ((text(event?.timestamp) ?? '') < since) before = all;
    },
    tokens: () => all - before,
  };
}

/** A message is written anew with each result of its tools; the first time it is short. */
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

function gemini(state: State): (line: string) => void {
  let document = '';
  let talking = '';
  const whole = (result: Fields): void => {
    state.session = text(result.session_id) ?? state.session;
    const stats = object(result.stats);
    const models = object(stats?.models);
    const counts = models === null ? [] : Object.values(models).map((model) => object(object(model)?.tokens)?.total);
    state.tokens = sum(stats?.total_tokens) ?? (counts.length === 0 ? null : sum(...counts)) ?? state.tokens;
    say(state, result.response);
    if (result.status === 'success') state.error = null;
    else fail(state, object(result.error)?.message);
  };
  return (line) => {
    const event = document === '' ? parse(line) : null;
    if (event !== null && typeof event.type === 'string') {
      if (event.type === 'message' && event.role === 'assistant' && typeof event.content === 'string') {
        talking = event.delta === true ? `${talking}${event.content}`.slice(-SAID_MAX) : event.content;
        say(state, talking);
      } else talking = '';
      if (event.type === 'error' && event.severity === 'error') fail(state, event.message, { isOwn: true });
      if (event.type === 'init' || event.type === 'result') whole(event);
      if (event.type === 'result') state.saidDone = event.status === 'success';
      return;
    }
    // `--output-format json` prints one document over many lines, perhaps after a line of chatter.
    if (document === '' && !line.startsWith('{')) return;
    if (document.length + line.length > DOCUMENT_BYTES_MAX) return;
    document += `${line}\n`;
    if (!line.startsWith('}') && event === null) return;
    const result = parse(document);
    if (result === null) return;
    document = '';
    whole(result);
    state.saidDone = result.error === undefined && typeof result.response === 'string';
  };
}

function opencode(state: State): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    state.session = text(event.sessionID) ?? state.session;
    const part = object(event.part);
    if (event.type === 'text') say(state, part?.text);
    if (event.type === 'step_finish') {
      const tokens = object(part?.tokens);
      const cache = object(tokens?.cache);
      const used = sum(tokens?.total) ?? sum(tokens?.input, tokens?.output, tokens?.reasoning, cache?.read, cache?.write);
      state.tokens = sum(state.tokens, used);
      if (part?.cost !== 0) state.cost = sum(state.cost, micros(part?.cost)); // 0 stands for a model without a known price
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
      fail(state, data?.message ?? name, {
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
  ['ServiceUnavailableError', 503],
]);

/** aider prints plain text and exits 0 after a provider's error. A model's answer can imitate that, but is followed by a token count. */
function aider(state: State): (line: string) => void {
  return (line) => {
    const tokens = /^Tokens: (.*?) received/.exec(line);
    if (tokens !== null) {
      // "Tokens: 12k sent, 3.1k cache write, 2k cache hit, 850 received." Cache counts are part of what was sent.
      const sent = /([\d.,]+[kM]?) sent/.exec(line);
      const received = /([\d.,]+[kM]?) received/.exec(line);
      const used = sum(rounded(sent?.[1]), rounded(received?.[1]));
      if (used !== null) state.tokens = (state.tokens ?? 0) + used;
      state.saidDone = true;
      state.error = null;
    }
    const raised = /^litellm\.(\w+Error): /.exec(line)?.[1];
    if (raised !== undefined) return fail(state, line, { status: AIDER_STATUS.get(raised) ?? null });
    if (line.startsWith('No LLM model was specified and no API keys')) return fail(state, line, { kind: 'login' });
    if (state.error !== null && !line.startsWith('Retrying in'))
      // wrapped at 80 columns
      state.error = { ...state.error, message: `${state.error.message} ${line}`.slice(0, SAID_MAX) };
    const cost = /Cost: \$[\d.]+ message, \$([\d.]+) session/.exec(line);
    if (cost !== null) state.cost = micros(Number(cost[1])) ?? state.cost;
    else if (tokens === null && state.error === null) say(state, line);
  };
}

/** The lines of the model agent and of the ACP client: sums so far, null where one answer was not reported. */
function ownLines(state: State): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event?.type === 'usage') {
      state.tokens = sum(event.tokens);
      state.cost = sum(event.costMicros);
      if (event.cachedTokens !== undefined) state.cachedTokens = sum(event.cachedTokens) ?? 0;
    }
    if (event?.type === 'session') state.session = text(event.session) ?? state.session;
    if (event?.type === 'text') say(state, event.text);
    if (event?.type === 'end') {
      state.saidDone = event.ok === true;
      const kind = (['login', 'quota', 'rate-limit'] as const).find((each) => each === object(event.provider)?.kind) ?? null;
      const details = { kind, status: sum(event.status), retryAfterMs: sum(event.retryAfterMs), isOwn: event.isOwn === true };
      if (!state.saidDone) fail(state, event.why, details);
    }
  };
}

/** A tool call or a command with what it was asked to do. */
function step(event: Fields | null): string | null {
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

function rounded(count: string | undefined): number | null {
  if (count === undefined) return null;
  const scale = count.endsWith('k') ? 1000 : count.endsWith('M') ? 1_000_000 : 1;
  const number = Number(count.replaceAll(',', '').replace(/[kM]$/, ''));
  return Number.isFinite(number) ? number * scale : null;
}
