/**
 * Builds the copy of a sub-agent's batch for its caller's stream. It has the text, and the chunks
 * that are marked for the caller.
 */
import { getField } from '../../../../core/kernel/index.ts';
import { encodeSubAgentEvents, type SubAgentEvent } from '../core/handlers/relay.ts';
import type { Relay } from '../core/handlers/steps.ts';
import type { StreamEntry } from '../core/index.ts';

/** The field that marks a chunk for the caller. */
export const FOR_CALLER = 'isForCaller';

/** `batch` and the result are JSON texts. Returns null if the batch has nothing for the caller. */
export function relayedBatch(
  item: string,
  { call, hidesText }: Relay,
  batch: string,
): string | null {
  const [agent = '', id = ''] = item.split('/');
  const events: SubAgentEvent[] = [];
  for (const [part, data] of JSON.parse(batch) as StreamEntry[]) {
    const isText = typeof data === 'string';
    const isRelayed =
      isText || data === undefined ? hidesText !== true : getField(data, FOR_CALLER) === true;
    if (!isRelayed) continue;

    const last = events.at(-1);
    if (isText && last?.part === part && typeof last.data === 'string') {
      events[events.length - 1] = { ...last, data: last.data + data };
    } else {
      events.push({ call, agent, id, part, ...(data !== undefined && { data }) });
    }
  }
  return events.length === 0 ? null : encodeSubAgentEvents(events);
}
