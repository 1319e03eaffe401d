/**
 * Recorded conversations on simulated servers with a KV-cache budget, through the router that
 * `skein models serve` runs. A request holds its tokens until its last one is generated. The trace
 * names no clients, so they are assigned here.
 */
import type { inference } from '../../../src/features/models/contracts/index.ts';
import { Router } from '../../../src/features/models/core/index.ts';
import { type Conversation, Replica } from './replicas.ts';

const SERVERS = 4;
const KV_TOKENS = 131_072; // the longest request of the trace fits
const CACHE_BLOCKS = 6_000;
const OUTPUT_TOKEN_MS = 25;
const LIGHT_CLIENTS = 15;
const CRITICAL_EVERY = 20;
const BID = 25;

export interface Served {
  /** The heavy client has half of the conversations. */
  readonly isHeavy: boolean;
  readonly isCritical: boolean;
  readonly firstTokenMs: number;
  readonly endedAt: number;
}

interface Asked extends inference.InferenceRequest, Pick<Served, 'isHeavy' | 'isCritical'> {
  readonly request: Conversation;
}

/** `fcfs` is the same router and budget with all requests in one queue and no bids. */
export function admit(
  requests: readonly Conversation[],
  policy: 'market' | 'fcfs',
  weightOf: (client: string) => number = () => 1,
): Served[] {
  const router = new Router<Asked>({
    servers: SERVERS,
    atOnce: 32,
    cacheBlocks: CACHE_BLOCKS,
    waitingMax: requests.length,
  });
  const replicas = Array.from({ length: SERVERS }, () => new Replica(CACHE_BLOCKS));
  for (const server of replicas.keys()) router.setBudget(server, KV_TOKENS);
  const events: { readonly at: number; readonly happen: () => void }[] = [];
  const served: Served[] = [];
  const dispatch = (now: number): void => {
    for (let step; (step = router.next(now)) !== null;) {
      if (step.kind !== 'send') throw new Error(`a request was not sent: ${JSON.stringify(step)}`);
      const { ask } = step;
      const { first } = replicas[step.server]!.read(ask.request, now);
      const endedAt = first + ask.request.outputTokens * OUTPUT_TOKEN_MS;
      events.push({ at: first, happen: () => router.begun(ask, first) });
      events.push({ at: endedAt, happen: () => void router.ended(ask, 'done', endedAt) });
      events.sort((a, b) => a.at - b.at);
      served.push({
        isHeavy: ask.isHeavy,
        isCritical: ask.isCritical,
        firstTokenMs: first - ask.request.at,
        endedAt,
      });
    }
  };
  const until = (now: number): void => {
    while (events.length > 0 && events[0]!.at <= now) {
      const { at, happen } = events.shift()!;
      happen();
      dispatch(at);
    }
  };
  const conversations = new Map<number | undefined, number>();
  for (const [i, request] of requests.entries()) {
    until(request.at);
    const { blocks, tokens, outputTokens } = request;
    // All prompts share their first block; the second tells conversations apart.
    const conversation = conversations.get(blocks[1]) ?? conversations.size;
    conversations.set(blocks[1], conversation);
    const [isHeavy, isCritical] = [conversation % 2 === 0, i % CRITICAL_EVERY === 0];
    const client = {
      caller: isHeavy ? 'heavy' : `light ${conversation % LIGHT_CLIENTS}`,
      bid: isCritical ? BID : 0,
    };
    const size = { blocks, tokens: tokens + outputTokens, tokensMin: tokens };
    router.enqueue({
      ...(policy === 'market' ? { ...client, weight: weightOf(client.caller) } : { caller: '' }),
      ...size,
      model: '',
      isStream: true,
      request,
      isHeavy,
      isCritical,
    });
    dispatch(request.at);
  }
  until(Infinity);
  return served;
}
