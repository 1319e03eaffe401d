/**
 * Reads the model calls that Skein 0.3.0 journaled. Such a call has only the messages that were new
 * in it, and no link to the rest of its prompt: `model.earlier` counts the messages before those,
 * and `model.thread` identifies its tool loop.
 */
import type { TimelineEvent } from '../../../../features/fleet/inspect/events.ts';
import type { PromptMessage } from '../../../../features/fleet/inspect/prompt-chain.ts';

/**
 * The messages of a call and of its tool loop before it. `notes` is given if the reader expects the
 * whole prompt.
 */
export async function readUnlinkedLoop(
  events: readonly TimelineEvent[],
  call: TimelineEvent,
  readExchange: (call: TimelineEvent) => Promise<PromptMessage[]>,
  notes: Set<string> | null,
): Promise<{ readonly earlier: number; readonly messages: readonly PromptMessage[] }> {
  const calls = [call];
  for (const event of events.slice(0, events.indexOf(call)).toReversed()) {
    const isSameLoop =
      event.message === call.message &&
      event.agent === call.agent &&
      event.model?.thread === call.model!.thread;
    if (
      isSameLoop &&
      event.status === 'completed' &&
      event.model!.earlier < calls[0]!.model!.earlier
    ) {
      calls.unshift(event);
    }
  }

  const exchanges = await Promise.all(calls.map(readExchange));
  if (call.input !== undefined && call.model!.earlier > 0) {
    notes?.add(
      'Version 0.3.0 recorded this call without a link to its history, so this may not be its exact prompt.',
    );
  }
  return { earlier: calls[0]!.model!.earlier, messages: exchanges.flat() };
}

/** A note for the reader of a later prompt, if these events have such calls. */
export function unlinkedCallNotes(events: readonly TimelineEvent[]): string[] {
  const hasUnlinked = events.some(
    ({ model, input }) => model !== undefined && model.link === undefined && input !== undefined,
  );
  return hasUnlinked
    ? [
        'Version 0.3.0 recorded earlier calls, without the hashes that would prove them a part of this prompt.',
      ]
    : [];
}
