/**
 * `openModels`: starts a proxy for several model servers by connecting the deterministic router to
 * the HTTP layer.
 */
import type { inference } from './contracts/index.ts';
import {
  checkArgument,
  checkOptions,
  is,
  type OptionRules,
  TIMER_MS_MAX,
} from '../../core/kernel/index.ts';
// oxlint-disable-next-line import/no-unassigned-import -- registers the loader of the validator
import '../../runtime/embedded/schema-library.ts';
import { Metrics } from '../../runtime/embedded/metrics.ts';
import type { KvOptions, ModelCall, ModelTally } from './io/index.ts';

/** Options of `openModels`. */
export interface ModelsOptions {
  /** Base URLs of OpenAI-compatible model servers, with or without `/v1`. */
  readonly servers: readonly URL[];
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /**
   * Interface to listen on. Use `127.0.0.1` unless other machines need access: the proxy does not
   * authenticate callers.
   */
  readonly host: string;
  /** Maximum concurrent requests per server; further requests are queued. */
  readonly atOnce: number;
  /** Interval and timeout of health checks, in milliseconds. Default: 5,000. */
  readonly lookMs?: number;
  /**
   * Turns on admission control, under which a request waits until it fits in a server's KV cache.
   * The value is the number of tokens that requests in progress may reserve on one server. `auto`
   * reads the size from the server. A list has one entry for each server. Default: no budget.
   */
  readonly kvBudget?: number | 'auto' | readonly (number | 'auto')[];
  /**
   * Each client's relative share of the KV cache when requests have to wait, from 0.01 to 100.
   * Clients are named by their `x-skein-client` header or `user` field. Needs `kvBudget`. Default:
   * 1 each.
   */
  readonly weights?: Readonly<Record<string, number>>;
}

/** The state and counters of one model server. */
export interface ModelServer extends inference.ServerSnapshot, Readonly<ModelTally> {
  /** Its host and port, and its path if another server shares them. */
  readonly server: string;
}

/** A running proxy, from `openModels`. */
export interface ModelServers {
  /** The proxy's URL, without `/v1`. */
  readonly address: string;
  /** Number of queued requests. */
  waiting(): number;
  /** Number of requests rejected without being served by a model server. */
  refused(): number;
  /** The current state of each server. */
  servers(): readonly ModelServer[];
  /** Stops accepting requests, and resolves when the accepted ones have finished. */
  drain(): Promise<void>;
  /** Stops the proxy and aborts requests in progress. */
  close(): Promise<void>;
}

// The assumed size of each server's prompt cache, in blocks of about 128 tokens. That is four
// million tokens, more than almost any server has. It errs high on purpose: on recorded traffic, an
// overestimate cost nothing, whereas an underestimate cost up to a third.
const CACHE_BLOCKS = 32_768;
const HEALTH_CHECK_MS = 5_000; // a server that fails three checks in a row is marked down
const WAITING_MAX = 1_024; // more than the agents of one machine can send at once

const aServer = is.rule('an http or https URL', (value) => {
  const text = value instanceof URL ? value.href : value;
  return typeof text === 'string' && /^https?:\/\//i.test(text) && URL.canParse(text);
});

const isBudget = (value: unknown): boolean =>
  value === 'auto' || (Number.isSafeInteger(value) && (value as number) > 0);

const OPTIONS: OptionRules<ModelsOptions> = {
  servers: is.required(is.listOf(aServer, 1)),
  port: is.required(is.integer(0, 65_535)),
  host: is.required(is.text),
  atOnce: is.required(is.integer(1)),
  lookMs: is.integer(1, TIMER_MS_MAX),
  kvBudget: is.rule("a positive integer, 'auto' or a list of these", (value) =>
    [value].flat().every(isBudget),
  ),
  weights: is.recordOf(is.number(0.01, 100)),
};

/**
 * Starts an HTTP proxy that sends each request to the model server with the lowest predicted time
 * to first token.
 * @throws InvalidOptionError if an option is missing, unknown or invalid.
 * @throws If it cannot listen on the address, or a server whose `kvBudget` is `auto` does not
 *   report its size.
 * @example
 * const proxy = await openModels({ servers: [new URL('http://gpu1:8000')], host: '127.0.0.1', port: 0, atOnce: 32 });
 * console.log(`${proxy.address}/v1`);
 * await proxy.close();
 */
export async function openModels(options: ModelsOptions): Promise<ModelServers> {
  checkOptions<ModelsOptions>('openModels', options, OPTIONS);
  const { atOnce, port, host, lookMs = HEALTH_CHECK_MS } = options;
  const servers = options.servers.map(withoutVersion);
  const kv = resolveKvOptions(options);
  // Loaded on use, because every program that imports the package root loads this file.
  const [{ hashPromptBlocks, Router }, { serveModels }] = await Promise.all([
    import('./core/index.ts'),
    import('./io/index.ts'),
  ]);
  const routing = new Router<ModelCall>({
    servers: servers.length,
    atOnce,
    cacheBlocks: CACHE_BLOCKS,
    waitingMax: WAITING_MAX,
  });
  const proxy = await serveModels({
    servers,
    routing,
    blocksOf: hashPromptBlocks,
    metrics: new Metrics(),
    port,
    host,
    lookMs,
    kv,
  });
  return {
    address: proxy.address,
    waiting: () => routing.waiting,
    refused: () => proxy.refused(),
    servers: () => {
      const snapshots = routing.snapshot(performance.now());
      return proxy.names.map((server, i) => ({ server, ...snapshots[i]!, ...proxy.tallies[i]! }));
    },
    drain: () => proxy.drain(),
    close: () => proxy.close(),
  };
}

function resolveKvOptions({ servers, kvBudget, weights = {} }: ModelsOptions): KvOptions | null {
  if (kvBudget === undefined) {
    checkArgument(
      'openModels',
      'weights',
      weights,
      is.rule('absent without kvBudget', () => Object.keys(weights).length === 0),
    );
    return null;
  }
  const budgets = typeof kvBudget === 'object' ? [...kvBudget] : servers.map(() => kvBudget);
  const oneEach = is.rule(
    `one value, or a list with one for each of the ${servers.length} servers`,
    () => budgets.length === servers.length,
  );
  checkArgument('openModels', 'kvBudget', kvBudget, oneEach);
  return { budgets, weights: new Map(Object.entries(weights)) };
}

function withoutVersion(server: URL): URL {
  const url = new URL(server);
  url.pathname = url.pathname.replace(/\/+$/, '').replace(/\/v1$/, '');
  return url;
}
