/**
 * Replays recorded conversations as concurrent model agents send them, with the agent's own probe
 * and labels.
 */
import { type LlamaServer, sumTokens, type Tokens } from '../../examples/cost/llama-server.ts';
import type { ChatRequest } from '../../examples/cost/record-run.ts';
import { Seats, SlotCache } from '../../src/features/runs/agents/io/model/slot-cache.ts';
import { probeServer } from '../../src/platform/llm/server-probe.ts';

export interface Schedule {
  readonly agents: number;
  /** Otherwise the agents alternate, request by request. */
  readonly overlaps: boolean;
  readonly shares: boolean;
}

export async function replayAgents(
  server: LlamaServer,
  tasks: readonly (readonly ChatRequest[])[],
  { agents, overlaps, shares }: Schedule,
): Promise<Tokens> {
  const slots = (await probeServer(server.url, 'tiny.gguf'))?.slots;
  if (slots === undefined) throw new Error('the server reports no slots');
  const seats = new Seats();
  const waiting = [...tasks];
  const counts: Tokens[] = [];
  let turn: Promise<void> = Promise.resolve();

  const send = async (request: ChatRequest, cache: SlotCache | null): Promise<void> => {
    const tokens = await server.count([cache === null ? request : arrange(request, cache)]);
    cache?.observe({ input: tokens.sent, cacheRead: tokens.sent - tokens.processed });
    counts.push(tokens);
  };
  const work = async (): Promise<void> => {
    for (let task = waiting.shift(); task !== undefined; task = waiting.shift()) {
      const seat = seats.take();
      const cache = shares ? new SlotCache(slots, seat, sharedPrefix(task[0]!)) : null;
      for (const request of task) {
        await (overlaps ? send(request, cache) : (turn = turn.then(() => send(request, cache))));
      }
      seats.release(seat);
    }
  };
  await Promise.all(Array.from({ length: agents }, work));
  return sumTokens(counts);
}

function arrange(request: ChatRequest, cache: SlotCache): ChatRequest {
  const [system, ...conversation] = request.messages;
  const { instructions, messages } = cache.arrange(system!.content!, conversation);
  return { ...request, messages: [{ role: 'system', content: instructions }, ...messages] };
}

function sharedPrefix({ messages: [system] }: ChatRequest): string {
  return system!.content!.split('\n\n').slice(1).join('\n\n');
}
