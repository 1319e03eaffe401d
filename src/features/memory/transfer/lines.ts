/** Decodes a stream of UTF-8 or UTF-16 into lines, with any line ending. */
const LINE_CHARS_MAX = 16 * 1024 * 1024;

/** The input is not valid text. `line` is where the problem occurs. */
export class UnreadableText extends Error {
  readonly line: number;

  constructor(line: number, message: string) {
    super(message);
    this.line = line;
  }
}

export async function* decodeLines(chunks: AsyncIterable<Uint8Array | string>): AsyncGenerator<string, void> {
  let decoder: InstanceType<typeof TextDecoder> | null = null;
  let head = Buffer.alloc(0);
  let rest = '';
  let count = 0;
  // Decodes one chunk and returns its complete lines. The incomplete last line stays in `rest`. `stream` is false at the end of
  // the input.
  const decode = (bytes: Uint8Array, stream: boolean): string[] => {
    decoder ??= new TextDecoder(detectEncoding(bytes), { fatal: true });
    const notText = (before: string, what = 'is not valid UTF-8 or UTF-16'): UnreadableText =>
      new UnreadableText(count + before.split(/\r\n?|\n/).length, `the text ${what}: save the file as plain UTF-8`);
    let text: string;
    try {
      text = rest + decoder.decode(bytes, { stream });
    } catch {
      // Locate the invalid bytes. The chunk may begin inside a character, which is not an error, so skip leading replacement
      // characters.
      const lenient = new TextDecoder(decoder.encoding).decode(bytes).replace(/^\uFFFD+/, '');
      throw notText(rest + lenient.split('\uFFFD', 1)[0]);
    }
    if (text.includes('\0')) throw notText(text.slice(0, text.indexOf('\0')), 'contains a NUL character');
    const lines = text.split(stream ? /\r\n|\n|\r(?!$)/ : /\r\n?|\n/); // a final CR may be half of a CRLF
    rest = lines.pop()!;
    if (rest.length > LINE_CHARS_MAX) throw new UnreadableText(count + 1, `the line is longer than ${LINE_CHARS_MAX} characters`);
    // DOS editors end a file with Ctrl-Z.
    if (!stream && rest !== '' && rest !== '\u001A') lines.push(rest.endsWith('\u001A') ? rest.slice(0, -1) : rest);
    count += lines.length;
    return lines.map((line) => line.replace(/^\uFEFF+/, '')); // concatenated files have a byte order mark each
  };
  for await (const chunk of chunks) {
    head = Buffer.concat([head, typeof chunk === 'string' ? Buffer.from(chunk) : chunk]);
    if (decoder === null && head.length < 4) continue;
    yield* decode(head, true);
    head = Buffer.alloc(0);
  }
  yield* decode(head, false);
}

/** Detects UTF-16 by its byte order mark, or by the zero bytes of ASCII characters. */
function detectEncoding([a, b, c, d]: Uint8Array): string {
  if ((a === 0xff && b === 0xfe) || (b === 0 && d === 0)) return 'utf-16le';
  return (a === 0xfe && b === 0xff) || (a === 0 && c === 0) ? 'utf-16be' : 'utf-8';
}
