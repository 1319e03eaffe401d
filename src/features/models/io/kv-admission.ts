/**
 * The I/O of KV-cache admission, which sends a request to a model server only if its tokens fit in
 * that server's budget. Keeps the servers' budgets current, and determines each request's size in
 * tokens and its client's weight.
 */
import type { inference } from '../contracts/index.ts';
import { KvCapacity } from './kv-capacity.ts';
import type { Prompt } from './prompt.ts';
import { TokenCounter } from './token-counter.ts';

export interface KvOptions {
  /** The budget of each server in tokens, or `auto` to read it from the server. */
  readonly budgets: readonly (number | 'auto')[];
  /** By client name: the client's relative share of the cache when requests have to wait. */
  readonly weights: ReadonlyMap<string, number>;
}

export interface BudgetedRouting {
  setBudget(server: number, tokens: number): void;
  /** The servers that are up and have the model. */
  serving(model: string, now: number): readonly number[];
}

export class KvAdmission {
  readonly #routing: BudgetedRouting;
  readonly #weights: KvOptions['weights'];
  readonly #capacities: readonly (KvCapacity | null)[];
  readonly #counter: TokenCounter;

  constructor(servers: readonly URL[], { budgets, weights }: KvOptions, routing: BudgetedRouting) {
    this.#routing = routing;
    this.#weights = weights;
    this.#capacities = servers.map((server, i) =>
      budgets[i] === 'auto' ? new KvCapacity(server) : null,
    );
    this.#counter = new TokenCounter(servers);
    for (const [i, budget] of budgets.entries()) {
      if (budget !== 'auto') routing.setBudget(i, budget);
    }
  }

  /**
   * Reads a server's budget again, since it may have restarted with another size. If it does not
   * answer, its last budget stays.
   */
  async refresh(server: number, timeoutMs: number): Promise<void> {
    const tokens = (await this.#capacities[server]?.read(timeoutMs)) ?? null;
    if (tokens !== null) this.#routing.setBudget(server, tokens);
  }

  async measureRequest(
    prompt: Prompt,
    headers: Headers,
  ): Promise<Pick<inference.InferenceRequest, 'tokens' | 'tokensMin' | 'weight'>> {
    const need = await this.#counter.count(
      prompt,
      this.#routing.serving(prompt.model, performance.now()),
      headers,
    );
    return { ...need, weight: this.#weights.get(prompt.client) ?? 1 };
  }
}
