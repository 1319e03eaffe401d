/**
 * Extracts the token usage from a model server's response, streamed or not, as it passes through,
 * in constant memory. The pattern matches only JSON keys, because quotes in generated text are
 * escaped. A stream may report usage repeatedly; the last report is the total.
 */
const COUNT =
  /"(prompt_tokens|input_tokens|cached_tokens|cache_read_input_tokens)"\s*:\s*(\d{1,15})/g;
// Characters kept from the previous chunk, in case a key and its number are split.
const OVERLAP = 80;

export interface Usage {
  readonly prompt: number;
  /** The cached prompt tokens, or null if the server does not report them. */
  readonly cached: number | null;
}

export class UsageReader {
  readonly #found = new Map<string, number>();
  #tail = '';

  read(chunk: Buffer): void {
    const text = this.#tail + chunk.toString('latin1');
    for (const [, name, count] of text.matchAll(COUNT)) this.#found.set(name!, Number(count));
    this.#tail = text.slice(-OVERLAP);
  }

  /**
   * Returns null if the response reported no usage. Streams often need
   * `stream_options: { include_usage: true }` for that.
   */
  usage(): Usage | null {
    // /v1/messages reports these separately from `input_tokens`.
    const cacheReads = this.#found.get('cache_read_input_tokens');
    const prompt = this.#found.get('prompt_tokens') ?? this.#found.get('input_tokens');
    if (prompt === undefined) return null;
    return cacheReads === undefined
      ? { prompt, cached: this.#found.get('cached_tokens') ?? null }
      : { prompt: prompt + cacheReads, cached: cacheReads };
  }
}
