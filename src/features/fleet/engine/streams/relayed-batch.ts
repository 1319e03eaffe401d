/** Builds the copy of a sub-agent's batch for its caller's stream. It has the text, and the chunks that are marked for the caller. */
import { getField, type Json } from '../../../../core/kernel/index.ts';
import type { Relay } from '../core/handlers/run-payload.ts';
import type { StreamEntry } from '../core/index.ts';

/** The part of the caller's stream that has the copies. No operation has this position, so no retry discards it. */
const RELAYED_PART = -2;

/** The field that marks a chunk for the caller. */
export const FOR_CALLER = 'isForCaller';

/** The field `subAgent` of a chunk in the caller's stream. It has no `type`, so a reader that does not know it shows nothing. */
export interface SubAgentEvent {
  /** The id of the caller's tool call. */
  readonly call: string;
  readonly agent: string;
  /** The id of the sub-agent's message. */
  readonly id: string;
  /** The part of the sub-agent's own stream. */
  readonly part: number | null;
  /** What it has written. Absent if the part is discarded. */
  readonly data?: Json;
}

/** `batch` and the result are JSON texts. Returns null if the batch has nothing for the caller. */
export function relayedBatch(item: string, { call, hidesText }: Relay, batch: string): string | null {
  const [agent = '', id = ''] = item.split('/');
  const events: SubAgentEvent[] = [];
  for (const [part, data] of JSON.parse(batch) as StreamEntry[]) {
    const isText = typeof data === 'string';
    const isRelayed = isText || data === undefined ? hidesText !== true : getField(data, FOR_CALLER) === true;
    if (!isRelayed) continue;

    const last = events.at(-1);
    if (isText && last?.part === part && typeof last.data === 'string')
      events[events.length - 1] = { ...last, data: last.data + data };
    else events.push({ call, agent, id, part, ...(data !== undefined && { data }) });
  }
  return events.length === 0 ? null : JSON.stringify(events.map((subAgent) => [RELAYED_PART, { subAgent }]));
}
