/** Several model servers behind one address: the room that decides, and the connections. */
import type { inference } from '../../contracts/index.ts';
import { checkOptions, is, type OptionRules, TIMER_MS_MAX } from '../../kernel/index.ts';
import { blocksOf, Router } from './core/index.ts';
import { Metrics } from '../../runtime/embedded/index.ts';
import { type ModelCall, type ModelTally, serveModels } from './io/index.ts';

/** Options of `openModels`. */
export interface ModelsOptions {
  /** Base URLs of OpenAI-compatible model servers, with or without `/v1`. */
  readonly servers: readonly URL[];
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /** Interface to listen on. Use `127.0.0.1` unless other machines need access: the proxy does not authenticate callers. */
  readonly host: string;
  /** Maximum concurrent requests per server; further requests are queued. */
  readonly atOnce: number;
  /** Interval and timeout of health checks, in milliseconds. Default: 5,000. */
  readonly lookMs?: number;
}

/** The state and counters of one model server. */
export interface ModelServer extends inference.ServerPicture, Readonly<ModelTally> {
  /** Its host and port. */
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

// Of each server: four million tokens, more than nearly all hold. On recorded traffic too many cost nothing, and too few up to a third.
const CACHE_BLOCKS = 32_768;
const LOOK_MS = 5_000; // three such silences, and a server is given up
const WAITING_MAX = 1_024; // more than all agents of one machine

const aServer = is.rule('an http or https URL', (value) => {
  const text = value instanceof URL ? value.href : value;
  return typeof text === 'string' && /^https?:\/\//i.test(text) && URL.canParse(text);
});

const OPTIONS: OptionRules<ModelsOptions> = {
  servers: is.required(is.listOf(aServer, 1)),
  port: is.required(is.integer(0, 65_535)),
  host: is.required(is.text),
  atOnce: is.required(is.integer(1)),
  lookMs: is.integer(1, TIMER_MS_MAX),
};

/**
 * Starts an HTTP proxy that sends each request to the model server with the lowest predicted time to first token.
 * @throws InvalidOptionError if an option is missing, unknown or invalid.
 * @throws If it cannot listen on the address.
 * @example
 * const proxy = await openModels({ servers: [new URL('http://gpu1:8000')], host: '127.0.0.1', port: 0, atOnce: 32 });
 * console.log(`${proxy.address}/v1`);
 * await proxy.close();
 */
export async function openModels(options: ModelsOptions): Promise<ModelServers> {
  checkOptions<ModelsOptions>('openModels', options, OPTIONS);
  const { atOnce, port, host, lookMs = LOOK_MS } = options;
  const servers = options.servers.map(withoutVersion);
  const routing = new Router<ModelCall>({ servers: servers.length, atOnce, cacheBlocks: CACHE_BLOCKS, waitingMax: WAITING_MAX });
  const front = await serveModels({ servers, routing, blocksOf, metrics: new Metrics(), port, host, lookMs });
  return {
    address: front.address,
    waiting: () => routing.waiting,
    refused: () => front.refused(),
    servers: () => {
      const picture = routing.picture(performance.now());
      return servers.map((server, i) => ({ server: server.host, ...picture[i]!, ...front.tallies[i]! }));
    },
    drain: () => front.drain(),
    close: () => front.close(),
  };
}

function withoutVersion(server: URL): URL {
  const url = new URL(server);
  url.pathname = url.pathname.replace(/\/+$/, '').replace(/\/v1$/, '');
  return url;
}
