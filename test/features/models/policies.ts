/**
 * Rules by which requests are given to replicas: ours as it is shipped, and the usual ones beside
 * it.
 */
import type { inference } from '../../../src/features/models/contracts/index.ts';
import { Router } from '../../../src/features/models/core/index.ts';
import type { Conversation, Policy, Replica } from './replicas.ts';

/** Decides at once, with the caches and queues before its eyes: more than any real router sees. */
function choosing(
  choose: (request: Conversation, now: number) => number,
  begun: Policy['begun'] = () => {},
): Policy {
  let asked: Conversation | null = null;
  return {
    ask: (request) => void (asked = request),
    next: (now) => {
      const request = asked;
      asked = null;
      return request === null ? null : [request, choose(request, now)];
    },
    begun,
  };
}

function least(
  replicas: readonly Replica[],
  cost: (replica: Replica, index: number) => number,
): number {
  const costs = replicas.map(cost);
  return costs.indexOf(Math.min(...costs));
}

export function roundRobin(replicas: readonly Replica[]): Policy {
  let turn = -1;
  return choosing(() => (turn = (turn + 1) % replicas.length));
}

export function leastLoaded(replicas: readonly Replica[]): Policy {
  return choosing((_, now) => least(replicas, ({ freeAt }) => Math.max(0, freeAt - now)));
}

export function longestPrefix(replicas: readonly Replica[]): Policy {
  return choosing(({ blocks }) => least(replicas, (replica) => -replica.cached(blocks)));
}

/**
 * As SGLang's router does: the longest prefix where it is 30 % of the prompt and no queue is much
 * longer than another.
 */
export function threshold(replicas: readonly Replica[]): Policy {
  const queued = replicas.map(() => 0);
  const sent = replicas.map(() => 0);
  const at = new Map<Conversation, number>();
  const choose = (request: Conversation): number => {
    const [most, fewest] = [Math.max(...queued), Math.min(...queued)];
    const nearest = least(replicas, (replica) => -replica.cached(request.blocks));
    const share = replicas[nearest]!.cached(request.blocks) / request.blocks.length;
    const chosen =
      most - fewest > 64 && most > 1.5 * fewest
        ? queued.indexOf(fewest)
        : share > 0.3
          ? nearest
          : least(replicas, (_, i) => sent[i]!);
    queued[chosen]! += 1;
    sent[chosen]! += request.blocks.length;
    at.set(request, chosen);
    return chosen;
  };
  return choosing(choose, (request) => void (queued[at.get(request)!]! -= 1));
}

/** Sees what it would see of real servers: requests, and when their answers began. */
export function skeinPolicy(servers: number, cacheBlocks: number): Policy {
  interface Asked extends inference.InferenceRequest {
    readonly request: Conversation;
  }
  const router = new Router<Asked>({ servers, atOnce: 32, cacheBlocks, waitingMax: 1024 });
  const asked = new Map<Conversation, Asked>();
  return {
    ask(request) {
      const ask = { caller: '', model: '', isStream: true, blocks: request.blocks, request };
      asked.set(request, ask);
      router.enqueue(ask);
    },
    next(now) {
      const step = router.next(now);
      if (step === null) return null;
      if (step.kind !== 'send') throw new Error(`a request was not sent: ${JSON.stringify(step)}`);
      return [step.ask.request, step.server];
    },
    begun(request, now) {
      const ask = asked.get(request)!;
      asked.delete(request);
      router.begun(ask, now);
      router.ended(ask, 'done', now);
    },
  };
}
