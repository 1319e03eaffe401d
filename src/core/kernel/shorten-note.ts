/** Limits the length of a note that a prompt quotes. */
import { truncateAfter } from './truncate.ts';

const NOTE_CHARS_MAX = 1000;

export function shortenNote(text: string): string {
  return truncateAfter(text, NOTE_CHARS_MAX);
}
