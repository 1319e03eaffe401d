/**
 * A recorded prompt only refers to its recalled memories. This file reads them as they are now,
 * within the caller's rights.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import type { Conversation } from '../../../features/fleet/inspect/conversation.ts';
import {
  memoryLine,
  type ModelPart,
  type RecalledMemories,
} from '../../../features/fleet/engine/index.ts';
import { hideLogins } from '../../shared/surface.ts';
import { hasRole, mayReadScope } from '../person.ts';
import type { ApiRequest } from '../route.ts';
import { readUserRecords } from './memory-changes.ts';

export async function withMemories(
  request: ApiRequest,
  fleet: string,
  conversation: Conversation,
): Promise<Conversation> {
  const messages = conversation.messages.map(async ({ recalled, ...message }) =>
    recalled === undefined
      ? message
      : { ...message, parts: await readParts(request, fleet, recalled).catch(unreadable) },
  );
  return { ...conversation, messages: await Promise.all(messages) };
}

/** For a route that is polled, which must not open the memory each time. */
export function withoutMemories(conversation: Conversation): Conversation {
  const messages = conversation.messages.map(({ recalled, ...message }) =>
    recalled === undefined
      ? message
      : {
          ...message,
          parts: notice(
            'Recalled memories, which the whole prompt shows',
            recalled.memories.length,
          ),
        },
  );
  return { ...conversation, messages };
}

async function readParts(
  request: ApiRequest,
  fleet: string,
  { user, heading, isDated, memories }: RecalledMemories,
): Promise<ModelPart[]> {
  const { person } = request;
  const ids = memories.map(({ id }) => id);
  const { records, notes } = await readUserRecords(request, fleet, user, ids);
  const readable = new Map(
    records.filter(({ scope }) => mayReadScope(person, scope)).map((one) => [one.id, one]),
  );
  const shown = memories.flatMap(({ id, changed }) => {
    const record = readable.get(id);
    return record === undefined
      ? []
      : [
          {
            line: memoryLine(record.text, isDated === true ? record : undefined),
            hasChanged: record.changed !== changed,
          },
        ];
  });
  const gone = notes.length === 0 ? 'were erased' : 'were erased or could not be read';
  const why = hasRole(person, 'operator') ? gone : `need the operator role, or ${gone}`;
  return [
    { type: 'text', text: [heading, ...shown.map(({ line }) => line)].join('\n') },
    ...notice(
      'Memories that have changed since the call, and are shown as they are now',
      shown.filter((one) => one.hasChanged).length,
    ),
    ...notice(`Memories that ${why}`, memories.length - shown.length),
  ];
}

/** The rest of the prompt is readable while the memory is not, as in a stopped cluster. */
function unreadable(error: unknown): ModelPart[] {
  return [
    {
      type: 'omitted',
      text: `The recalled memories cannot be read: ${hideLogins(errorMessage(error))}`,
    },
  ];
}

function notice(what: string, count: number): ModelPart[] {
  return count === 0 ? [] : [{ type: 'omitted', text: `${what}: ${count}.` }];
}
