/** Parses the output of Qwen Code (`qwen --output-format stream-json`) for its usage, session id and errors. */
import { object, parse, sum, text } from './json-fields.ts';
import { recordError, leadingStatus, recordMessageParts, recordModel, type MutableUsage } from './usage-state.ts';

/**
 * Qwen Code prints events in Claude Code's format, but without costs. Its input tokens include cached tokens. Its final total
 * includes earlier attempts of a resumed session, so tokens are summed per message instead.
 */
export function qwenUsageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event === null) return;
    state.session = text(event.session_id) ?? state.session;
    const message = event.type === 'assistant' ? object(event.message) : null;
    const usage = object(message?.usage);
    if (usage !== null) state.tokens = sum(state.tokens, usage.input_tokens, usage.output_tokens);
    // Qwen also prints provider errors as assistant messages. Skip those, and messages of sub-agents.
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
    if (error.startsWith('No auth type is selected')) recordError(state, error, { kind: 'login' });
    else if (!state.saidDone)
      recordError(state, error, error.includes('API Error') ? { status: leadingStatus(error) } : { isOwn: true });
  };
}
