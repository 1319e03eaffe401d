/** Reads the size of a model server's KV cache from the server. */
import { routeUrl } from './server-url.ts';

type Source = readonly [path: string, read: (body: string) => unknown];

const SOURCES: readonly Source[] = [
  // llama.cpp reports the context size of one slot (a place for one concurrent request). By default
  // all slots share one context, so this is the size of the whole cache. The server does not report
  // whether it was configured otherwise.
  ['/v1/models', (body) => valueAt(body, 'data', '0', 'meta', 'n_ctx')],
  ['/props', (body) => valueAt(body, 'default_generation_settings', 'n_ctx')],
  ['/metrics', vllmTokens],
  ['/server_info', (body) => valueAt(body, 'max_total_num_tokens')], // SGLang
  ['/get_server_info', (body) => valueAt(body, 'max_total_num_tokens')],
];

export class KvCapacity {
  readonly #server: URL;
  /** The endpoints to try, starting with the one that answered last time. */
  #sources = SOURCES;

  constructor(server: URL) {
    this.#server = server;
  }

  /** Returns the size in tokens, or null if the server does not report it. */
  async read(timeoutMs: number): Promise<number | null> {
    const signal = AbortSignal.timeout(timeoutMs);
    for (const source of this.#sources) {
      const [path, read] = source;
      const tokens = await fetch(routeUrl(this.#server, path), { signal, redirect: 'error' })
        .then(async (response) => read(await response.text()))
        .catch(() => null);
      if (typeof tokens !== 'number' || !Number.isSafeInteger(tokens) || tokens <= 0) continue;
      this.#sources = [source, ...SOURCES.filter((other) => other !== source)];
      return tokens;
    }
    return null;
  }
}

function valueAt(json: string, ...keys: readonly string[]): unknown {
  return keys.reduce<unknown>(
    (value, key) => (value as Record<string, unknown> | undefined)?.[key],
    JSON.parse(json),
  );
}

/**
 * Parses the cache size from vLLM's metrics. Only the first engine counts, because one request
 * cannot use the cache of several.
 */
function vllmTokens(metrics: string): number {
  const labels = /^vllm:cache_config_info(\{.*)$/m.exec(metrics)?.[1] ?? '';
  const label = (name: string): number =>
    Number(new RegExp(`[{,]${name}="(\\d+)"`).exec(labels)?.[1] ?? 0);
  return label('kv_cache_size_tokens') || label('num_gpu_blocks') * label('block_size');
}
