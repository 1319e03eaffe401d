/**
 * Reads the journals of 0.2.0, in which the requests of running handlers reached their flow in a
 * message.
 */
import type { JournalInput } from '../../../core/ports/journal.ts';

/** The object that has a journaled input's `requests`, if it has any. */
export function requestsHolder(input: JournalInput['input']): unknown {
  return input.kind === 'message' && input.envelope.type === 'flow.intent.report.v1'
    ? input.envelope.data
    : input;
}
