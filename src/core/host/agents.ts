/**
 * The agents that this host has adopted, each with the directory epoch of its adoption. They are stored in the table `agent`, so
 * that a message sent to an agent's former host is answered with `moved` instead of being handled there.
 */
import type { Envelope, Refusal } from '../protocol/index.ts';

export class Agents {
  readonly #since = new Map<string, number>();

  has(agent: string): boolean {
    return this.#since.has(agent);
  }

  /** `since`: messages with an older epoch were meant for its former host. Null removes the agent. */
  set(agent: string, since: number | null): void {
    if (since === null) this.#since.delete(agent);
    else this.#since.set(agent, since);
  }

  names(): readonly string[] {
    return [...this.#since.keys()];
  }

  /** The refusal of a message that the directory routed to an agent's former host, or null. */
  moved({ id, audience, place }: Envelope): Refusal | null {
    if (place === null || (this.#since.get(audience) ?? Number.POSITIVE_INFINITY) <= place.epoch) return null;
    const detail = `message ${id} is for ${audience}, which is no longer on this host (epoch ${place.epoch}): look up its current host`;
    return { reason: 'moved', detail };
  }
}
