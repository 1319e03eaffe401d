/**
 * The agents whose messages come in at this host, each from one epoch of the directory on. Durable in its records (`agent`), so
 * that a message which was sent to where an agent used to be is answered `moved` rather than handled there. Who lets an agent go
 * or takes it in says so by a message; where the others look it up is the directory's.
 */
import type { Envelope, Refusal } from '../protocol/index.ts';

export class Agents {
  readonly #since = new Map<string, number>();

  has(agent: string): boolean {
    return this.#since.has(agent);
  }

  /** `since`: messages sent under an older epoch belong to where it was. Null: it is not here any more. */
  set(agent: string, since: number | null): void {
    if (since === null) this.#since.delete(agent);
    else this.#since.set(agent, since);
  }

  names(): readonly string[] {
    return [...this.#since.keys()];
  }

  /** Whether a message was brought to where its audience is; null: it was, or it was not brought by the directory. */
  moved({ id, audience, place }: Envelope): Refusal | null {
    if (place === null || (this.#since.get(audience) ?? Number.POSITIVE_INFINITY) <= place.epoch) return null;
    const detail = `message ${id} is for ${audience}, which is no longer on this host (epoch ${place.epoch}): look up its current host`;
    return { reason: 'moved', detail };
  }
}
