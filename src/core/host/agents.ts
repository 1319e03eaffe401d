/**
 * The agents that live on this host. The *directory* maps each agent to its host, and its *epoch*
 * increases whenever an agent moves. Each agent is kept with the epoch at which this host adopted
 * it, here and in the table `agent`. A message that is sent to an agent's former host is then
 * answered with `moved` instead of being handled there.
 */
import type { Envelope, Refusal } from '../protocol/index.ts';

export class Agents {
  readonly #since = new Map<string, number>();

  has(agent: string): boolean {
    return this.#since.has(agent);
  }

  /**
   * `since`: messages with an older epoch were meant for its former host. Null removes the agent.
   */
  set(agent: string, since: number | null): void {
    if (since === null) this.#since.delete(agent);
    else this.#since.set(agent, since);
  }

  names(): readonly string[] {
    return [...this.#since.keys()];
  }

  /**
   * Returns the refusal `moved` if the message was routed to an agent's former host, and otherwise
   * null. `place` is the host and epoch that the sender used.
   */
  moved({ id, audience, place }: Envelope): Refusal | null {
    if (place === null || (this.#since.get(audience) ?? Number.POSITIVE_INFINITY) <= place.epoch) {
      return null;
    }
    const detail = `message ${id} is for ${audience}, which is no longer on this host (epoch ${place.epoch}): look up its current host`;
    return { reason: 'moved', detail };
  }
}
