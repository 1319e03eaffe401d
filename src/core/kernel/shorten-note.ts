/** Limits the length of a note that a prompt quotes. */
const NOTE_CHARS_MAX = 1000;

export function shortenNote(text: string): string {
  return text.length > NOTE_CHARS_MAX ? `${text.slice(0, NOTE_CHARS_MAX)}…` : text;
}
