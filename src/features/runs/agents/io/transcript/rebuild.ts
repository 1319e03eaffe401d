/**
 * Reconstructs a transcript from an agent's stored output, for attempts that have no transcript
 * file.
 */
import type { work } from '../../../contracts/index.ts';
import type { TranscriptEvent } from './events.ts';
import { Normaliser } from './normaliser.ts';
import { endEntry } from './recorder.ts';
import { boundedEntry } from './writer.ts';

/**
 * `output` is stdout followed by stderr. It has no timestamps, so every event gets the time `at`.
 */
export function rebuildTranscript(
  kind: work.AgentSpec['usage'],
  output: Buffer,
  result: work.AgentResult,
  at: number,
): TranscriptEvent[] {
  const normaliser = new Normaliser(kind);
  const entries = [
    ...normaliser.push('stdout', output),
    ...normaliser.flush(true),
    endEntry(result, false),
  ];
  return entries.map((entry) => ({ at, ...boundedEntry(entry, (text) => text) }));
}
