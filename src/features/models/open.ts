/** Several model servers behind one address: the room that decides, and the connections. */
import type { inference } from '../../contracts/index.ts';
import { blocksOf, Router } from './core/index.ts';
import { Metrics } from '../../runtime/embedded/index.ts';
import { type ModelCall, type ModelTally, serveModels } from './io/index.ts';

export interface ModelsOptions {
  /** Their addresses, with or without `/v1`. */
  readonly servers: readonly URL[];
  readonly port: number;
  /** 127.0.0.1 unless others are to reach it too. */
  readonly host: string;
  /** Requests that one server has at once. */
  readonly atOnce: number;
  /** Each server is asked so often how it is, and has so long to answer: 5,000. */
  readonly lookMs?: number;
}

export interface ModelServer extends inference.ServerPicture, Readonly<ModelTally> {
  readonly server: string;
}

export interface ModelServers {
  readonly address: string;
  /** Requests that wait for a server. */
  waiting(): number;
  /** Requests that no server had. */
  refused(): number;
  servers(): readonly ModelServer[];
  /** Takes nothing new; ends when all that it has is answered. */
  drain(): Promise<void>;
  close(): Promise<void>;
}

// Of each server: four million tokens, more than nearly all hold. On recorded traffic too many cost nothing, and too few up to a third.
const CACHE_BLOCKS = 32_768;
const LOOK_MS = 5_000; // three such silences, and a server is given up
const WAITING_MAX = 1_024; // more than all agents of one machine

/** Rejects with words for a person where the port cannot be had. */
export async function openModels(options: ModelsOptions): Promise<ModelServers> {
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
