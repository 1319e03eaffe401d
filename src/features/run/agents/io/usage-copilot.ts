/**
 * Parses the output of the Copilot CLI (`copilot --output-format json`) for its session id and errors, and its session log for
 * token usage.
 */
import type { work } from '../../../../core/contracts/index.ts';
import { object, parse, sum, text } from './json-fields.ts';
import { recordError, type JournalReader, recordMessage, recordModel, type MutableUsage } from './usage-state.ts';

const REFUSALS: ReadonlyMap<unknown, work.ProviderRefusal['kind']> = new Map([
  ['authentication', 'login'],
  ['quota', 'quota'],
  ['rate_limit', 'rate-limit'],
]);

export function copilotUsageParser(state: MutableUsage): (line: string) => void {
  let providerMessage = ''; // the provider's error message, which `session.error` omits
  return (line) => {
    const event = parse(line);
    const data = object(event?.data);
    if (event?.type === 'model.call_failure') providerMessage = text(data?.errorMessage) ?? '';
    if (event?.type === 'assistant.message') {
      recordMessage(state, data?.content);
      if (data?.parentToolCallId === undefined) recordModel(state, data?.model);
      [state.error, providerMessage] = [null, ''];
    }
    if (event?.type === 'session.error') {
      const kind = REFUSALS.get(data?.errorType) ?? null;
      recordError(state, `${text(data?.message) ?? ''} ${providerMessage}`, { status: sum(data?.statusCode), kind });
    }
    if (event?.type !== 'result') return;
    state.session = text(event.sessionId) ?? state.session;
    state.saidDone = event.exitCode === 0;
  };
}

/** Sums the usage records, one per model response, written at or after `since`. Their input tokens include cached tokens. */
export function copilotJournal(since: string): JournalReader {
  let tokens = 0;
  return {
    feed: (line) => {
      const event = line.includes('"session.usage_record"') ? parse(line) : null;
      const usage = object(object(event?.data)?.usage);
      if (event?.type === 'session.usage_record' && (text(event.timestamp) ?? '') >= since)
        tokens += sum(usage?.inputTokens, usage?.outputTokens) ?? 0;
    },
    tokens: () => tokens,
  };
}
