/** Fits a query of any length into a message. */
import { isShort } from '../../../../core/protocol/limits.ts';
import { chunksOf } from './terms.ts';

/** A request whose `text` is too long for a message keeps each distinct word once, which is all that a search reads. */
export function withShortText<T>(request: T): T {
  const { text } = (request ?? {}) as { readonly text?: unknown };
  if (typeof text !== 'string' || isShort(text)) return request;
  const words = new Set<string>();
  try {
    for (const chunk of chunksOf(text)) words.add(chunk.isPrefix ? `${chunk.text}*` : chunk.text);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return request; // one word of megabytes overflows the regular expression; the contract refuses it and names the limit
  }
  return { ...request, text: [...words].join(' ') };
}
