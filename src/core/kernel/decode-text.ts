/**
 * Turns the files that Skein parses into text: UTF-8, or UTF-16 with a byte order mark. Any other
 * encoding could only be guessed, and is refused. This is not for a repository's source files or a
 * program's output, which may hold any bytes.
 */
import { InvalidDataError } from './errors.ts';

declare const TextDecoder: new (
  encoding: string,
  options: { fatal: boolean },
) => { decode(bytes: Uint8Array, options: { stream: boolean }): string };

export const NOT_UTF8 = 'the text is not valid UTF-8';
export const SAVE_AS_UTF8 =
  'save it as UTF-8 in your editor, or convert it, as in: iconv -f WINDOWS-1252 -t UTF-8';

/** A file is not text in an encoding that Skein reads. */
export class EncodingError extends InvalidDataError {
  override readonly name: string = 'EncodingError';
  /** The first line that cannot be read, from 1. */
  readonly line: number;
  /** The message without its remedy. */
  readonly what: string;

  constructor(file: string, line: number) {
    const what = `line ${line} of ${file} is not valid UTF-8`;
    super(`${what}; ${SAVE_AS_UTF8}`);
    this.line = line;
    this.what = what;
  }
}

/** Returns the text without its byte order mark. Throws an `EncodingError` that names `file`. */
export function decodeText(bytes: Uint8Array, file: string): string {
  return chunkDecoder(bytes, file)('', bytes, true);
}

/**
 * `decodeText` for a stream whose first two or more bytes are `start`. The returned function
 * appends a chunk's text to `before`. Its error counts lines from the start of `before`.
 */
export function chunkDecoder(
  start: Uint8Array,
  file: string,
): (before: string, chunk: Uint8Array, isLast: boolean) => string {
  const encoding = markedEncoding(start);
  const decoder = new TextDecoder(encoding, { fatal: true });
  // The strict decoder does not say where it failed. This one follows it, and marks that place with
  // U+FFFD.
  const locator = new TextDecoder(encoding, { fatal: false });
  const errorAt = (text: string, index: number): EncodingError =>
    new EncodingError(file, text.slice(0, index).split(/\r\n?|\n/).length);

  return (before, chunk, isLast) => {
    let text: string;
    try {
      text = before + decoder.decode(chunk, { stream: !isLast });
    } catch {
      const marked = locator.decode(withoutReplacementCharacters(chunk), { stream: !isLast });
      throw errorAt(before + marked, before.length + marked.search(/[\0\uFFFD]/));
    }
    // UTF-32, UTF-16 without its mark and most binary files decode without an error, but to NUL
    // characters.
    if (text.includes('\0')) throw errorAt(text, text.indexOf('\0'));
    if (!isLast) locator.decode(chunk, { stream: true });
    return text;
  };
}

/** The encoding that the byte order mark names. Without one, it is UTF-8. */
export function markedEncoding([first = 0, second = 0]: Uint8Array):
  | 'utf-8'
  | 'utf-16le'
  | 'utf-16be' {
  const mark = (first << 8) | second;
  if (mark === 0xfffe) return 'utf-16le';
  return mark === 0xfeff ? 'utf-16be' : 'utf-8';
}

/**
 * Turns each U+FFFD that the file itself contains into U+FFFC. Valid bytes stay valid, and invalid
 * ones invalid.
 */
function withoutReplacementCharacters(bytes: Uint8Array): Uint8Array {
  return bytes.map((byte) => (byte === 0xbd || byte === 0xfd ? byte - 1 : byte));
}
