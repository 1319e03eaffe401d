/**
 * Model servers on virtual time, for the recorded conversations of Mooncake: each reads one prompt
 * after the other, 20,000 tokens a second, and keeps the blocks that it read last. What is measured
 * is the time to the first word.
 */
import { readFileSync } from 'node:fs';

export interface Conversation {
  readonly at: number;
  readonly tokens: number;
  readonly outputTokens: number;
  readonly blocks: readonly number[];
}

const BLOCK_TOKENS = 512; // of the trace
const TOKEN_MS = 0.05;

export function conversations(file: string): Conversation[] {
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
  return lines.map((line) => {
    const { timestamp, input_length, output_length, hash_ids } = JSON.parse(line) as Record<
      string,
      number
    > & {
      hash_ids: number[];
    };
    return {
      at: timestamp!,
      tokens: input_length!,
      outputTokens: output_length!,
      blocks: hash_ids,
    };
  });
}

/**
 * Forgets what was used longest ago. A plain one of its own: the router's would share its mistakes.
 */
export class Replica {
  readonly #blocksMax: number;
  readonly #used = new Map<number, number>();
  readonly #order: number[] = [];
  #first = 0;
  #clock = 0;
  freeAt = 0;
  /** ms of reading so far. */
  worked = 0;

  constructor(blocksMax: number) {
    this.#blocksMax = blocksMax;
  }

  cached(blocks: readonly number[]): number {
    const missing = blocks.findIndex((block) => !this.#used.has(block));
    return missing < 0 ? blocks.length : missing;
  }

  /** When the first word comes, and how many tokens it did not have to read. */
  read(
    { tokens, blocks }: Conversation,
    now: number,
  ): { readonly first: number; readonly saved: number } {
    const saved = Math.min(tokens, this.cached(blocks) * BLOCK_TOKENS);
    for (const block of blocks.toReversed()) {
      this.#used.set(block, ++this.#clock);
      this.#order.push(block, this.#clock);
      while (this.#used.size > this.#blocksMax) {
        const [oldest, when] = [this.#order[this.#first]!, this.#order[this.#first + 1]!];
        this.#first += 2;
        if (this.#used.get(oldest) === when) this.#used.delete(oldest);
      }
    }
    const ms = (tokens - saved) * TOKEN_MS;
    this.worked += ms;
    this.freeAt = Math.max(now, this.freeAt) + ms;
    return { first: this.freeAt, saved };
  }
}

export interface Outcome {
  readonly hit: number;
  /** Of the busiest replica, against the mean. */
  readonly load: number;
  readonly p50: number;
  readonly p99: number;
}

/** Who decides which replica reads what, and when. */
export interface Policy {
  ask(request: Conversation, now: number): void;
  next(now: number): readonly [request: Conversation, replica: number] | null;
  /** Its first word came. */
  begun(request: Conversation, now: number): void;
}

export function play(
  requests: readonly Conversation[],
  replicas: readonly Replica[],
  policy: Policy,
): Outcome {
  const reading: { readonly request: Conversation; readonly first: number }[][] = replicas.map(
    () => [],
  );
  const waits: number[] = [];
  let [saved, tokens] = [0, 0];
  const dispatch = (now: number): void => {
    for (let next; (next = policy.next(now)) !== null;) {
      const [request, at] = next;
      const read = replicas[at]!.read(request, now);
      reading[at]!.push({ request, first: read.first });
      waits.push(read.first - request.at);
      saved += read.saved;
      tokens += request.tokens;
    }
  };
  const until = (now: number): void => {
    for (;;) {
      const [soonest] = reading
        .flatMap((each) => each.slice(0, 1))
        .toSorted((a, b) => a.first - b.first);
      if (soonest === undefined || soonest.first > now) return;
      reading.find(([first]) => first === soonest)!.shift();
      policy.begun(soonest.request, soonest.first);
      dispatch(soonest.first);
    }
  };
  for (const request of requests) {
    until(request.at);
    policy.ask(request, request.at);
    dispatch(request.at);
  }
  until(Infinity);
  waits.sort((a, b) => a - b);
  const worked = replicas.map((replica) => replica.worked);
  const mean = worked.reduce((a, b) => a + b) / replicas.length;
  return {
    hit: saved / tokens,
    load: Math.max(...worked) / mean,
    p50: waits[Math.floor(waits.length * 0.5)]! / 1000,
    p99: waits[Math.floor(waits.length * 0.99)]! / 1000,
  };
}
