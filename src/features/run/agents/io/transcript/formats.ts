/**
 * Translates each agent program's JSON output lines into the entries of a transcript, the common record of what an agent did.
 * There is one handler for each program, named after it. A `denial` entry is a tool call that was not permitted.
 * `AgentSpec.usage` names a program's output format. Unknown events are ignored, and malformed input never throws.
 */
import type { work } from '../../../../../core/contracts/index.ts';
import type { TranscriptEntry } from './events.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Receives the translated entries. */
export interface Sink {
  add(entry: TranscriptEntry): void;
  /** Appends a fragment of a streamed message. */
  delta(text: string): void;
}

/** Returns a handler for the agent's JSON events, or null if the agent prints plain text. */
export function jsonFormat(kind: work.AgentSpec['usage'], sink: Sink): ((event: Fields) => void) | null {
  return FORMATS[kind]?.(sink) ?? null;
}

/** Returns a parser for the plain-text status lines that an agent prints on either stream, or null if it has none. */
export function textFormat(kind: work.AgentSpec['usage']): ((line: string) => TranscriptEntry | null) | null {
  if (kind === 'aider-text') return aiderLine;
  if (kind !== 'gemini-json' && kind !== 'acp-jsonl') return null;
  return (line) => (/^Attempt \d+ failed.{0,500}Retrying/.test(line) ? { type: 'retry', text: line } : null);
}

/** Builds a tool-call entry whose text is the main argument, such as the command or path. */
export function toolCall(tool: string, input: unknown): TranscriptEntry {
  const json = typeof input === 'string' ? input : stringify(input);
  const fields = typeof input === 'string' ? (parseObject(input) ?? {}) : asObject(input);
  const main = MAIN_ARGUMENTS.map((name) => text(fields[name])).find((value) => value !== '');
  if (main === undefined) return { type: 'tool-call', tool, text: json };
  return { type: 'tool-call', tool, text: main, ...(Object.keys(fields).length > 1 ? { input: json } : {}) };
}

export function parseObject(line: string): Fields | null {
  if (!line.startsWith('{')) return null;
  try {
    return JSON.parse(line) as Fields;
  } catch {
    return null;
  }
}

const MAIN_ARGUMENTS = ['command', 'cmd', 'file_path', 'filePath', 'pattern', 'path', 'url', 'query', 'description'];

const FORMATS: Partial<Record<work.AgentSpec['usage'], (sink: Sink) => (event: Fields) => void>> = {
  'claude-stream-json': claude,
  'codex-jsonl': codex,
  'gemini-json': gemini,
  'opencode-jsonl': opencode,
  'copilot-jsonl': copilot,
  'qwen-stream-json': claude,
  'pi-jsonl': pi,
  'skein-jsonl': skeinLines,
  'acp-jsonl': skeinLines,
};

function claude(sink: Sink): (event: Fields) => void {
  const toolNamesById = new Map<unknown, string>();
  const denied = new Set<unknown>();
  let lastText = ''; // the last message, which the final `result` event repeats and which must not be recorded twice
  return (event) => {
    for (const part of asList(asObject(event.message).content).map(asObject)) {
      if (part.type === 'text' && event.type === 'assistant') {
        lastText = text(part.text);
        sink.add({ type: event.error === undefined || event.error === null ? 'message' : 'error', text: lastText });
      } else if (part.type === 'tool_use') {
        toolNamesById.set(part.id, text(part.name));
        sink.add(toolCall(text(part.name), part.input));
      } else if (part.type === 'tool_result' && !denied.has(part.tool_use_id)) {
        const tool = toolNamesById.get(part.tool_use_id) ?? '';
        sink.add({ type: 'tool-result', tool, ok: part.is_error !== true, text: contentText(part.content) });
      }
    }
    if (event.subtype === 'permission_denied') {
      denied.add(event.tool_use_id);
      sink.add({ type: 'denial', tool: text(event.tool_name), text: text(event.message) || 'permission denied' });
    }
    if (event.subtype === 'api_retry') {
      const cause = [text(event.error_status), text(event.error)].join(' ').trim();
      const count = event.attempt === undefined ? '' : ` (${text(event.attempt)} of ${text(event.max_retries)})`;
      sink.add(retryEntry(`${cause}${count}`, event.retry_delay_ms));
    }
    if (event.type !== 'result') return;
    // The final event lists all denials. Record those that were not already reported on their own.
    for (const denial of asList(event.permission_denials).map(asObject))
      if (!denied.has(denial.tool_use_id)) sink.add({ ...toolCall(text(denial.tool_name), denial.tool_input), type: 'denial' });
    const failed = event.is_error === true || event.subtype !== 'success';
    const resultText =
      text(event.result) ||
      text(asObject(event.error).message) ||
      asList(event.errors).map(text).join('; ') ||
      (failed ? text(event.subtype) : '');
    if (resultText.startsWith('[ede_diagnostic]')) return; // a dump of Claude Code's internal state after an interrupt
    if (resultText.trim() !== lastText.trim()) sink.add({ type: failed ? 'error' : 'message', text: resultText });
  };
}

function codex(sink: Sink): (event: Fields) => void {
  const started = new Set<unknown>();
  let lastText = ''; // the last error, which `turn.failed` repeats and which must not be recorded twice
  const error = (message: string): void => {
    if (message !== lastText) sink.add({ type: /^Reconnecting\b/.test(message) ? 'retry' : 'error', text: message });
    lastText = message;
  };
  return (event) => {
    if (event.type === 'error') return error(text(event.message));
    if (event.type === 'turn.failed') return error(text(asObject(event.error).message));
    const item = asObject(event.item);
    const completed = event.type === 'item.completed';
    if (completed && item.type === 'agent_message') return sink.add({ type: 'message', text: text(item.text) });
    if (completed && item.type === 'error') return error(text(item.message));
    const call = codexCall(item);
    if (call === null) return;
    // Codex may report an item when it starts and again when it completes. Record the call only once.
    if (!started.has(item.id)) sink.add(call);
    if (!completed) return void started.add(item.id);
    started.delete(item.id);
    if (item.status === 'declined') return sink.add({ ...call, type: 'denial' });
    const output =
      text(item.aggregated_output) || text(asObject(item.error).message) || contentText(asObject(item.result).content);
    const code = item.exit_code ?? 0;
    const ok = item.status !== 'failed' && code === 0;
    sink.add({ type: 'tool-result', tool: call.tool!, ok, text: output || (code === 0 ? '' : `exit code ${text(code)}`) });
  };
}

function codexCall(item: Fields): TranscriptEntry | null {
  if (item.type === 'command_execution') return toolCall('shell', { command: item.command });
  if (item.type === 'web_search') return toolCall('web_search', { query: item.query });
  if (item.type === 'mcp_tool_call') return toolCall(`${text(item.server)}.${text(item.tool)}`, item.arguments);
  if (item.type === 'collab_tool_call') return toolCall(text(item.tool), text(item.prompt));
  if (item.type !== 'file_change') return null;
  const changes = asList(item.changes).map((change) => `${text(asObject(change).kind)} ${text(asObject(change).path)}`);
  return { type: 'tool-call', tool: 'apply_patch', text: changes.join(', ') };
}

function gemini(sink: Sink): (event: Fields) => void {
  const toolNamesById = new Map<unknown, string>();
  return (event) => {
    const error = asObject(event.error);
    if (event.type === 'message' && event.role === 'assistant') {
      if (event.delta === true) sink.delta(text(event.content));
      else sink.add({ type: 'message', text: text(event.content) });
    } else if (event.type === 'tool_use') {
      toolNamesById.set(event.tool_id, text(event.tool_name));
      sink.add(toolCall(text(event.tool_name), event.parameters));
    } else if (event.type === 'tool_result') {
      const result = { tool: toolNamesById.get(event.tool_id) ?? '', text: text(error.message) || text(event.output) };
      // Gemini does not register tools that were not approved, so `tool_not_registered` is a denial too.
      if (error.type === 'policy_violation' || error.type === 'tool_not_registered') sink.add({ type: 'denial', ...result });
      else sink.add({ type: 'tool-result', ok: event.status === 'success', ...result });
    } else if (event.type === 'error') sink.add({ type: 'error', text: text(event.message) });
    else if (event.type === 'result' && event.status === 'error') sink.add({ type: 'error', text: text(error.message) });
  };
}

function opencode(sink: Sink): (event: Fields) => void {
  return (event) => {
    const part = asObject(event.part);
    if (event.type === 'text') sink.add({ type: 'message', text: text(part.text) });
    if (event.type === 'error') {
      const error = asObject(event.error);
      sink.add({ type: 'error', text: text(asObject(error.data).message) || text(error.message) || text(error.name) });
    }
    if (event.type !== 'tool_use') return;
    const state = asObject(part.state);
    const tool = text(part.tool);
    const error = text(state.error);
    // OpenCode does not offer tools that its permissions deny, so an "unavailable tool" is a denial.
    const refusal = error || (tool === 'invalid' ? text(asObject(state.input).error) : '');
    const unavailable = /unavailable tool '([^']+)'/.exec(refusal)?.[1];
    if (unavailable !== undefined) return sink.add({ type: 'denial', tool: unavailable, text: refusal });
    sink.add(toolCall(tool, state.input));
    if (/rejected permission|rule which prevents/.test(error)) return sink.add({ type: 'denial', tool, text: error });
    // OpenCode reports a malformed call as a completed call of the tool `invalid`.
    const ok = state.status === 'completed' && tool !== 'invalid' && (asObject(state.metadata).exit ?? 0) === 0;
    sink.add({ type: 'tool-result', tool, ok, text: error || text(state.output) });
  };
}

function copilot(sink: Sink): (event: Fields) => void {
  const toolNamesById = new Map<unknown, string>();
  return (event) => {
    const data = asObject(event.data);
    if (event.type === 'assistant.message' && text(data.content) !== '') sink.add({ type: 'message', text: text(data.content) });
    if (event.type === 'session.error') sink.add({ type: 'error', text: text(data.message) });
    if (event.type === 'tool.execution_start') {
      toolNamesById.set(data.toolCallId, text(data.toolName));
      sink.add(toolCall(text(data.toolName), data.arguments));
    }
    if (event.type !== 'tool.execution_complete') return;
    const error = asObject(data.error);
    const result = {
      tool: toolNamesById.get(data.toolCallId) ?? '',
      text: text(error.message) || text(asObject(data.result).content),
    };
    sink.add(
      error.code === 'denied' ? { type: 'denial', ...result } : { type: 'tool-result', ok: data.success === true, ...result },
    );
  };
}

function pi(sink: Sink): (event: Fields) => void {
  return (event) => {
    const tool = text(event.toolName);
    if (event.type === 'tool_execution_start') sink.add(toolCall(tool, event.args));
    if (event.type === 'tool_execution_end')
      sink.add({ type: 'tool-result', tool, ok: event.isError !== true, text: contentText(asObject(event.result).content) });
    if (event.type === 'auto_retry_start') sink.add(retryEntry(text(event.errorMessage), event.delayMs));
    const message = asObject(event.message);
    if (event.type !== 'message_end' || message.role !== 'assistant') return;
    for (const part of asList(message.content).map(asObject))
      if (part.type === 'text') sink.add({ type: 'message', text: text(part.text) });
    if (message.stopReason === 'error') sink.add({ type: 'error', text: text(message.errorMessage) });
  };
}

/** Handles the output of Skein's own programs: its built-in model agent and its Agent Client Protocol client. */
function skeinLines(sink: Sink): (event: Fields) => void {
  return (event) => {
    const tool = text(event.tool);
    if (event.type === 'text') sink.add({ type: 'message', text: text(event.text) });
    if (event.type === 'tool') sink.add(toolCall(tool, event.input));
    // The model agent reports a call and its result in one line.
    if (event.type === 'result' || (event.type === 'tool' && event.ok !== undefined))
      sink.add({ type: 'tool-result', tool, ok: event.ok === true, text: text(event.text) });
    if (event.type === 'denial') sink.add({ type: 'denial', tool, text: text(event.text) });
    if (event.type === 'note') sink.add({ type: 'stdout', text: text(event.text) });
    if (event.type === 'retry') sink.add(retryEntry(text(event.why), event.waitMs));
    if (event.type === 'end' && event.ok !== true) sink.add({ type: 'error', text: text(event.why) });
  };
}

function aiderLine(line: string): TranscriptEntry | null {
  if (line.startsWith('Applied edit to ')) return { type: 'tool-result', tool: 'edit', ok: true, text: line };
  if (/^Retrying in [\d.]+ seconds/.test(line)) return { type: 'retry', text: line };
  return /^litellm\.\w+Error\b/.test(line) ? { type: 'error', text: line } : null;
}

function retryEntry(cause: string, waitMs: unknown): TranscriptEntry {
  return { type: 'retry', text: typeof waitMs === 'number' ? `${cause}; next try in ${Math.ceil(waitMs / 1000)} s` : cause };
}

/** Extracts the text from a string or a list of content blocks. */
function contentText(content: unknown): string {
  if (!Array.isArray(content)) return text(content);
  return content.map((block) => text(asObject(block).text) || `[${text(asObject(block).type)}]`).join('\n');
}

function stringify(value: unknown): string {
  try {
    return JSON.stringify(value) ?? '';
  } catch {
    return '[arguments nested too deeply to show]';
  }
}

function asObject(value: unknown): Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : {};
}

function asList(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : typeof value === 'number' ? String(value) : '';
}
