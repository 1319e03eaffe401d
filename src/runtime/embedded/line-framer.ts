/** Splits a byte stream into UTF-8 lines. Memory use is bounded by the maximum line length. */
const NEWLINE = 0x0a;

export class LineFramer {
  readonly #bytesMax: number;
  #parts: Buffer[] = [];
  #bytes = 0;

  /** The limit does not count the newline. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Returns the lines that this chunk completes, including empty ones. A line that is too long is
   * reported once as null, as soon as it exceeds the limit, and is skipped to its end. The caller
   * may reuse the chunk.
   */
  push(chunk: Buffer): (string | null)[] {
    const lines: (string | null)[] = [];
    for (let start = 0; start < chunk.length;) {
      const newline = chunk.indexOf(NEWLINE, start);
      const part = chunk.subarray(start, newline < 0 ? chunk.length : newline);
      const wasWithinLimit = this.#bytes <= this.#bytesMax;
      this.#bytes += part.length;
      const isWithinLimit = this.#bytes <= this.#bytesMax;
      if (isWithinLimit) {
        this.#parts.push(newline < 0 ? Buffer.from(part) : part);
      } else if (wasWithinLimit) {
        this.#parts = [];
        lines.push(null);
      }
      if (newline < 0) break;
      const line = this.end();
      if (isWithinLimit) lines.push(line);
      start = newline + 1;
    }
    return lines;
  }

  /**
   * Returns and clears the unterminated last line. The result is empty if there is none or it was
   * too long.
   */
  end(): string {
    const parts = this.#parts;
    this.#parts = [];
    this.#bytes = 0;
    return (parts.length === 1 ? parts[0]! : Buffer.concat(parts)).toString('utf8');
  }
}
