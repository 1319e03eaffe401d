/**
 * Moves agents between hosts. It keeps a host's own list of agents consistent with the realm's
 * agent directory, which maps each agent to its owner and to an epoch that grows with each move.
 *
 * A move from host a to host b has two steps, `release` and `adopt`. `release` returns a `Left`
 * record, which `adopt` needs as proof. Between the two steps, the actors transfer the agent's
 * state themselves:
 *
 *   a.release(agent) ──▶ left ──▶ a's actors send the state to b's ──▶ b.adopt(agent, left)
 *         │ a answers `conflict`, and senders keep their messages               │ senders deliver them to b
 *
 * `host.say` sends a message to the local host, and `host.ask` queries one of its actors.
 */
import { host as own } from '../core/contracts/index.ts';
import { checkArgument, is } from '../core/kernel/index.ts';
import type { Directory, Placement } from '../core/ports/index.ts';
import { readAllPages } from '../runtime/embedded/pages.ts';
import type { Left, OpenHost } from './host-handle.ts';
import { askHostActor } from './ask.ts';

export type { Left };

const anAgent = is.matching(/^agent:/, 'an address such as agent:<realm>/<path>');

export class AgentOwnership {
  readonly #host: Pick<OpenHost, 'address' | 'say' | 'ask'>;
  readonly #directory: Directory;

  constructor(host: Pick<OpenHost, 'address' | 'say' | 'ask'>, directory: Directory) {
    this.#host = host;
    this.#directory = directory;
  }

  /**
   * Makes this host the agent's owner. If another host owns the agent, `left` must be the result of
   * that host's `release`. Rejects otherwise, and also if the agent moves to a third host during
   * the call.
   */
  async adopt(agent: string, left: Left | null): Promise<void> {
    checkArgument('adopt', 'agent', agent, anAgent);
    const { address } = this.#host;
    const found = await this.#findPlacement(agent);
    const epoch = found?.epoch ?? 0;
    if (found !== null && found.host !== address && left?.epoch !== epoch) {
      throw new Error(
        `${agent} is owned by ${found.host} (epoch ${epoch}): call release() there and pass the result to adopt()`,
      );
    }
    // First tell this host which messages the previous owner has handled, in batches. `since: null`
    // means that more follow.
    const handled = left?.handled ?? [];
    for (let at = 0; at < handled.length; at += own.HANDLED_MAX) {
      const batch = { agent, since: null, handled: handled.slice(at, at + own.HANDLED_MAX) };
      await this.#host.say(own.AdoptAgent, batch);
    }
    // Accept the agent's messages, from the new epoch on (`since`), before updating the directory.
    // Otherwise a sender could read the new owner from the directory and be rejected by this host.
    await this.#host.say(own.AdoptAgent, { agent, since: epoch + 1, handled: [] });
    const conflict = await new Promise<string | null>((resolve, reject) =>
      this.#directory.place(agent, epoch, address, (error, placed) => {
        if (placed === null) {
          reject(error ?? new Error('the agent directory did not answer'));
        } else {
          resolve(
            placed.ok
              ? null
              : `${agent} was moved to ${placed.current?.host ?? 'no host'} in the meantime`,
          );
        }
      }),
    );
    if (conflict === null) return;
    await this.#host.say(own.ReleaseAgent, { agent });
    throw new Error(conflict);
  }

  /**
   * Stops accepting the agent's messages. The result lists the messages that were already handled,
   * so that the next owner can recognize duplicates.
   */
  async release(agent: string): Promise<Left> {
    checkArgument('release', 'agent', agent, anAgent);
    await this.#host.say(own.ReleaseAgent, { agent });
    const handled = await readAllPages<own.Handled>(async (last) => {
      const page = await askHostActor(this.#host, {
        kind: 'handled',
        agent,
        after: last?.key ?? null,
      });
      return page.handled;
    });
    return { agent, epoch: (await this.#findPlacement(agent))?.epoch ?? 0, handled };
  }

  /**
   * Releases the agents that other hosts adopted while this one was down. Call it before attaching
   * the host to the bus.
   */
  async releaseMovedAgents(): Promise<void> {
    const answer = await askHostActor(this.#host, { kind: 'agents' });
    for (const agent of answer.agents) {
      const found = await this.#findPlacement(agent);
      if (found !== null && found.host !== this.#host.address) {
        await this.#host.say(own.ReleaseAgent, { agent });
      }
    }
  }

  #findPlacement(agent: string): Promise<Placement | null> {
    return new Promise((resolve, reject) =>
      this.#directory.find(agent, (error, found) =>
        error === null ? resolve(found) : reject(error),
      ),
    );
  }
}
