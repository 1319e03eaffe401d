/**
 * Finds in an answer that passes by how many tokens its server counted, stream or not, in constant memory. Only keys are found: in what a
 * model wrote quotes are escaped. Streams may count again and again; the last count is the sum.
 */
const COUNT = /"(prompt_tokens|input_tokens|cached_tokens|cache_read_input_tokens)"\s*:\s*(\d{1,15})/g;
const OVERLAP = 80; // longer than a key with its number: one may come in two pieces

export interface Usage {
  readonly prompt: number;
  /** null: the server counts prompts, but does not say what it had of them. */
  readonly cached: number | null;
}

export class UsageReader {
  readonly #found = new Map<string, number>();
  #before = '';

  read(chunk: Buffer): void {
    const text = this.#before + chunk.toString('latin1');
    for (const [, name, count] of text.matchAll(COUNT)) this.#found.set(name!, Number(count));
    this.#before = text.slice(-OVERLAP);
  }

  /** null: it said nothing. Streams often say it only when the request asks (`stream_options: { include_usage: true }`). */
  usage(): Usage | null {
    const apart = this.#found.get('cache_read_input_tokens'); // /v1/messages counts these beside the others
    const prompt = this.#found.get('prompt_tokens') ?? this.#found.get('input_tokens');
    if (prompt === undefined) return null;
    return apart === undefined
      ? { prompt, cached: this.#found.get('cached_tokens') ?? null }
      : { prompt: prompt + apart, cached: apart };
  }
}
