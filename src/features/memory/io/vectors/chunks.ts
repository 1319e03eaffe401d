/** Selects the text of a memory to embed, and splits it into chunks that fit a model's input. */
import { hash } from 'node:crypto';
import type { memory } from '../../../../core/contracts/index.ts';
import { isLinkScope } from '../../../../core/protocol/user-key.ts';

/**
 * About 190 tokens of English or 250 Chinese characters. Small models read 256 tokens, and some
 * servers drop the rest silently.
 */
const CHUNK_BYTES = 750;
const OVERLAP_BYTES = 100;

export interface Chunked {
  readonly scope: string;
  /** The texts by their digests. */
  readonly chunks: ReadonlyMap<string, string>;
}

/**
 * Returns a memory's chunks, or null for a deleted memory, a link, or a federation's membership
 * record (in a `control/` scope).
 */
export function embeddingChunks(record: memory.EngramRecord | null): Chunked | null {
  if (record === null || record.scope.startsWith('control/') || isLinkScope(record.scope)) {
    return null;
  }
  const { scope, text, subject, relation, object, values, events } = record;
  const fact = [subject, relation, object].filter(Boolean).join(' ');
  const parts = new Set([text, fact, ...values, ...events.map((event) => event.text)]);
  const chunks = split([...parts].filter(Boolean).join('\n'));
  return {
    scope,
    chunks: new Map(chunks.map((chunk) => [hash('sha256', chunk, 'base64').slice(0, 22), chunk])),
  };
}

/**
 * Overlapping chunks that cover all of the text, cut at white space where there is some. Appending
 * to a text changes only its last chunks, so a growing episode is not embedded again from the
 * start.
 */
export function split(
  text: string,
  bytesMax: number = CHUNK_BYTES,
  overlapBytes: number = OVERLAP_BYTES,
): readonly string[] {
  const bytes = Buffer.from(text);
  const chunks: string[] = [];
  for (let start = 0; start < bytes.length;) {
    const end =
      bytes.length - start <= bytesMax
        ? bytes.length
        : boundary(bytes, start + bytesMax, bytesMax / 5);
    chunks.push(bytes.toString('utf8', start, end).trim());
    start = end === bytes.length ? end : boundary(bytes, end - overlapBytes, overlapBytes / 2);
  }
  return chunks.filter((chunk) => chunk !== '');
}

/**
 * Returns the offset of the last white space within `reach` bytes before `at`, or else the start of
 * the character at `at`.
 */
function boundary(bytes: Buffer, at: number, reach: number): number {
  for (let i = at; i > at - reach; i--) if (bytes[i]! <= 0x20) return i;
  let start = at;
  while ((bytes[start]! & 0xc0) === 0x80) start -= 1;
  return start;
}
