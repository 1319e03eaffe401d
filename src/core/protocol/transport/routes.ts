/**
 * An LRU cache of the host on which each agent was last known to be. On a miss, the caller queries
 * the *directory*, the authoritative map from agents to hosts. Each placement (`Place`) has an
 * epoch, which increases when the agent moves. A placement with an older epoch never replaces a
 * newer one.
 */
import { assert } from '../../kernel/index.ts';
import type { Place } from './envelope.ts';

const ROUTES_MAX = 65_536; // about twice the agents of a large mesh (30,000); 10 MB

export class Routes {
  readonly #routes = new Map<string, Place>();
  readonly #max: number;

  constructor(max: number = ROUTES_MAX) {
    assert(max >= 1, `a routing table needs a capacity of at least 1, got ${max}`);
    this.#max = max;
  }

  get size(): number {
    return this.#routes.size;
  }

  /** The agent's cached placement. If it is null, query the directory and call `learn`. */
  to(agent: string): Place | null {
    const route = this.#routes.get(agent);
    if (route === undefined) return null;
    // Reinserting moves it to the end of the Map, the most recently used position.
    this.#routes.delete(agent);
    this.#routes.set(agent, route);
    return route;
  }

  /** Caches a placement from the directory or a message, unless a newer one is known. */
  learn(agent: string, route: Place): void {
    const known = this.#routes.get(agent);
    if (known !== undefined && known.epoch > route.epoch) return;
    this.#routes.delete(agent);
    this.#routes.set(agent, route);
    if (this.#routes.size > this.#max) this.#routes.delete(this.#routes.keys().next().value!);
  }

  /**
   * Invalidates a route after a host answered `moved` to a message sent under `epoch`. Returns true
   * if a newer route is already known.
   */
  moved(agent: string, epoch: number): boolean {
    const known = this.#routes.get(agent);
    if (known !== undefined && known.epoch > epoch) return true;
    this.#routes.delete(agent);
    return false;
  }
}
