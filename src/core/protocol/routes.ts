/**
 * Routes: where this host last knew agents to be. An older epoch never replaces a newer one. It asks nobody itself.
 * Soft: a bounded table, the longest unused route is forgotten first.
 */
import { assert } from '../kernel/index.ts';
import type { Place } from './envelope.ts';

const ROUTES_MAX = 65_536; // twice a mesh of 30,000; 10 MB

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

  /** null: ask the directory, then `learn`. */
  to(agent: string): Place | null {
    const route = this.#routes.get(agent);
    if (route === undefined) return null;
    this.#routes.delete(agent); // a Map keeps order of insertion: what is used moves to the end
    this.#routes.set(agent, route);
    return route;
  }

  /** What the directory or a message said; an older epoch than the known one changes nothing. */
  learn(agent: string, route: Place): void {
    const known = this.#routes.get(agent);
    if (known !== undefined && known.epoch > route.epoch) return;
    this.#routes.delete(agent);
    this.#routes.set(agent, route);
    if (this.#routes.size > this.#max) this.#routes.delete(this.#routes.keys().next().value!);
  }

  /** A host answered `moved` to what was sent under this epoch: that place is forgotten. True: a newer one is known by now. */
  moved(agent: string, epoch: number): boolean {
    const known = this.#routes.get(agent);
    if (known !== undefined && known.epoch > epoch) return true;
    this.#routes.delete(agent);
    return false;
  }
}
