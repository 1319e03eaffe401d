/**
 * Counts the KV-cache tokens that a request needs. It asks a model server's tokenizer if one is
 * available, and otherwise estimates from the size in bytes.
 */
import type { Prompt } from './prompt.ts';
import { routeUrl } from './server-url.ts';

export interface TokenNeed {
  /** The tokens to reserve for the prompt and the response. */
  readonly tokens: number;
  /**
   * A low estimate for the prompt alone. It errs low because a request is rejected if this figure
   * exceeds every server's budget.
   */
  readonly tokensMin: number;
}

const TIMEOUT_MS = 5_000;
const PAUSE_MS = 60_000; // how long to wait before a server without a tokenizer is asked again
const BYTES_PER_TOKEN_MIN = 3;
const BYTES_PER_TOKEN_MAX = 6; // code has about 3.5, and prose about 4.5
const TEMPLATE_TOKENS = 32; // the tokens that a chat template adds to a prompt
const MESSAGE_TOKENS = 8; // the tokens that a chat template adds to each message
const MEDIA_TOKENS = 1_500; // assumed for an image or a recording
/** Matches a JSON string that holds an image or a recording in base64. */
const MEDIA = /"(?:data:[^",]{0,100},|(?<="data":"))[A-Za-z0-9+/]{64}[^"]*"/g;

export class TokenCounter {
  readonly #servers: readonly URL[];
  readonly #pausedUntil = new Map<number, number>();

  constructor(servers: readonly URL[]) {
    this.#servers = servers;
  }

  /**
   * Counts the tokens of a request. `candidates` are the servers that are up and have the model.
   * `headers` carry the caller's key.
   */
  async count(prompt: Prompt, candidates: readonly number[], headers: Headers): Promise<TokenNeed> {
    if (prompt.kind === 'counts') return { tokens: 0, tokensMin: 0 };
    const { text, media, ids: tokenIds } = extractContent(prompt.parts);
    const server = candidates.find((i) => (this.#pausedUntil.get(i) ?? 0) <= performance.now());
    const counted =
      server === undefined ? null : await this.#tokenize(server, prompt.model, text, headers);
    const bytes = Buffer.byteLength(text);
    const overheadTokens =
      TEMPLATE_TOKENS + MESSAGE_TOKENS * (prompt.parts.length - tokenIds) + MEDIA_TOKENS * media;
    return {
      tokens:
        (counted ?? Math.ceil(bytes / BYTES_PER_TOKEN_MIN)) +
        tokenIds +
        overheadTokens +
        prompt.outputTokens,
      tokensMin: prompt.isBatch
        ? 0
        : (counted ?? Math.floor(bytes / BYTES_PER_TOKEN_MAX)) + tokenIds,
    };
  }

  async #tokenize(
    server: number,
    model: string,
    text: string,
    callerHeaders: Headers,
  ): Promise<number | null> {
    const headers = new Headers(callerHeaders);
    headers.set('content-type', 'application/json');
    // llama.cpp reads `content`; vLLM and SGLang read `prompt`.
    const body = JSON.stringify({
      ...(model === '' ? {} : { model }),
      content: text,
      prompt: text,
    });
    const send = async (): Promise<number | null> => {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const response = await fetch(routeUrl(this.#servers[server]!, '/tokenize'), {
        method: 'POST',
        headers,
        body,
        signal,
        redirect: 'error',
      });
      const answer = await response.text();
      // A 404 normally means that the server has no tokenizer, so it is not asked again for a
      // while. But vLLM also answers 404 for an unknown model, so an error that names the model
      // does not count.
      if (response.status === 404 && (model === '' || !answer.includes(model))) {
        this.#pausedUntil.set(server, performance.now() + PAUSE_MS);
      }
      const { tokens } = (response.ok ? JSON.parse(answer) : {}) as { readonly tokens?: unknown };
      return Array.isArray(tokens) ? tokens.length : null;
    };
    // llama.cpp closes kept-alive connections without notice, so retry once after a network error.
    return send()
      .catch((error: unknown) => (error instanceof TypeError ? send() : null))
      .catch(() => null);
  }
}

/**
 * Extracts the content from a prompt's parts, which are JSON texts. Returns their `text` without
 * JSON's escapes and without media, the number of `media` files, and the number of parts that are
 * token `ids` instead of text.
 */
function extractContent(parts: readonly string[]): {
  readonly text: string;
  readonly media: number;
  readonly ids: number;
} {
  const texts: string[] = [];
  let media = 0;
  let ids = 0;
  for (const part of parts) {
    if (/^\d+$/.test(part)) {
      ids += 1;
    } else {
      texts.push(
        part
          .replace(MEDIA, () => ((media += 1), '""'))
          .replace(/\\(["\\nt])/g, (_, c: string) => (c === 'n' ? '\n' : c === 't' ? '\t' : c)),
      );
    }
  }
  return { text: texts.join(''), media, ids };
}
