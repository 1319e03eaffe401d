/**
 * Finds how far a source of 0.3.0 has read. That release stored no position: it relied on Kafka's
 * consumer group, on the other fleet's subscription, or for JetStream on a cursor. Releases 0.4.0
 * to 0.7.0 marked a position `isShared` while such a node could read on from it. A source converts
 * both with the first position that it saves, which is one commit.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { askCursor } from '../../../../features/fleet/ask.ts';
import type { SourcePosition } from '../../../../features/fleet/core/index.ts';
import type { ConnectionContext } from '../../../../features/fleet/topics/connection-context.ts';

/** Whether the source may have read beyond the position that the fleet has stored, if any. */
export function mayHaveReadFurther(stored: SourcePosition | undefined): boolean {
  return stored === undefined || stored.isShared;
}

/**
 * The last sequence number that a JetStream source read without storing a position, or null. `log`
 * identifies the stream.
 */
export async function readUnstoredSequence(
  { name, fleet }: ConnectionContext,
  stored: SourcePosition | undefined,
  log: string,
): Promise<number | null> {
  if (!mayHaveReadFurther(stored)) return null;
  return await askCursor(
    fleet.methods.host,
    `skein-source-${sha256Hex(`${name} ${log}`).slice(0, 24)}`,
  );
}
