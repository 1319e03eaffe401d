/** Splits a stream of bytes into lines of text, with any line ending. */
import {
  chunkDecoder,
  EncodingError,
  NOT_UTF8,
  SAVE_AS_UTF8,
} from '../../../core/kernel/decode-text.ts';

const LINE_CHARS_MAX = 16 * 1024 * 1024;

/** The input is not valid text. `line` is where the problem occurs. */
export class UnreadableText extends Error {
  readonly line: number;

  constructor(line: number, message: string) {
    super(message);
    this.line = line;
  }
}

export async function* decodeLines(
  chunks: AsyncIterable<Uint8Array | string>,
): AsyncGenerator<string, void> {
  let append: ReturnType<typeof chunkDecoder> | null = null;
  let head = Buffer.alloc(0);
  let rest = '';
  let count = 0;
  // Decodes one chunk and returns its complete lines. The incomplete last line stays in `rest`.
  // `stream` is false at the end of the input.
  const decode = (bytes: Uint8Array, stream: boolean): string[] => {
    append ??= chunkDecoder(bytes, 'the input');
    let text: string;
    try {
      text = append(rest, bytes, !stream);
    } catch (error) {
      if (!(error instanceof EncodingError)) throw error;
      throw new UnreadableText(count + error.line, `${NOT_UTF8}; ${SAVE_AS_UTF8}`);
    }
    // A final CR may be half of a CRLF.
    const lines = text.split(stream ? /\r\n|\n|\r(?!$)/ : /\r\n?|\n/);
    rest = lines.pop()!;
    if (rest.length > LINE_CHARS_MAX) {
      throw new UnreadableText(count + 1, `the line is longer than ${LINE_CHARS_MAX} characters`);
    }
    // DOS editors end a file with Ctrl-Z.
    if (!stream && rest !== '' && rest !== '\u001A') {
      lines.push(rest.endsWith('\u001A') ? rest.slice(0, -1) : rest);
    }
    count += lines.length;
    // Concatenated files have a byte order mark each.
    return lines.map((line) => line.replace(/^\uFEFF+/, ''));
  };
  for await (const chunk of chunks) {
    head = Buffer.concat([head, typeof chunk === 'string' ? Buffer.from(chunk) : chunk]);
    if (append === null && head.length < 2) continue;
    yield* decode(head, true);
    head = Buffer.alloc(0);
  }
  yield* decode(head, false);
}
