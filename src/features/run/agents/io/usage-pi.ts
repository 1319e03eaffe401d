/** Parses the output of the pi coding agent (`pi --mode json`) for its usage, session id and errors. */
import { micros, object, parse, sum, text } from './json-fields.ts';
import { recordError, leadingStatus, recordMessageParts, recordModel, type MutableUsage } from './usage-state.ts';

export function piUsageParser(state: MutableUsage): (line: string) => void {
  return (line) => {
    const event = parse(line);
    if (event?.type === 'session') state.session = text(event.id);
    const message = event?.type === 'message_end' ? object(event.message) : null;
    const usage = object((event?.type === 'compaction_end' ? object(event.result) : message)?.usage);
    if (usage !== null) state.tokens = sum(state.tokens, usage.totalTokens);
    const cost = object(usage?.cost)?.total;
    if (cost !== undefined && cost !== 0) state.cost = sum(state.cost, micros(cost)); // 0 means that the model's price is unknown
    if (message?.role !== 'assistant') return;
    recordMessageParts(state, message.content);
    recordModel(state, message.model);
    state.saidDone = message.stopReason === 'stop';
    state.error = null;
    const error = text(message.errorMessage) ?? 'the request failed';
    if (message.stopReason === 'error') recordError(state, error, { status: leadingStatus(error) });
  };
}
