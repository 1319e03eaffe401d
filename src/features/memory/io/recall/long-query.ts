/** Shortens a recall query that exceeds the message size limit. */
import { fitsStringLimit } from '../../../../core/protocol/limits.ts';
import { splitIntoChunks } from './terms.ts';

/**
 * If the request's `text` is too long, removes repeated words from it. That does not affect a
 * keyword search, which uses each word once.
 */
export function withShortText<T>(request: T): T {
  const { text } = (request ?? {}) as { readonly text?: unknown };
  if (typeof text !== 'string' || fitsStringLimit(text)) return request;
  const words = new Set<string>();
  try {
    for (const chunk of splitIntoChunks(text)) {
      words.add(chunk.isPrefix ? `${chunk.text}*` : chunk.text);
    }
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    // A megabyte-long word overflows the regular expression; validation then rejects it and names
    // the limit.
    return request;
  }
  return { ...request, text: [...words].join(' ') };
}
