/** Reaches the other fleets of a cluster's database, through any of their nodes. */
import { SkeinError } from '../../../core/kernel/index.ts';
import { awardToFirstOfferer } from '../../../migrations/features/fleet/calls/first-offerer.ts';
import type { Award, Peers, UnawardedCall } from '../calls/peers.ts';
import type { FleetAnswer, FleetRequest } from '../client/wire.ts';
import type { ClusterLink } from '../cluster/types.ts';

export class ClusterPeers implements Peers {
  readonly place = 'this database';
  readonly patienceMs: number = Infinity;
  readonly offering: Peers['offering'];
  readonly holdsBids: Peers['holdsBids'];
  readonly #connect: (fleet: string) => Promise<ClusterLink>;
  readonly #links = new Map<string, Promise<ClusterLink>>();
  /** By fleet: the node that answered last. */
  readonly #nodes = new Map<string, string>();

  constructor(
    { offering, holdsBids }: Pick<Peers, 'offering' | 'holdsBids'>,
    connect: (fleet: string) => Promise<ClusterLink>,
  ) {
    this.offering = offering;
    this.holdsBids = holdsBids;
    this.#connect = connect;
  }

  callKey(idempotencyKey: string): string {
    return idempotencyKey;
  }

  async findUnawarded(
    { type, idempotencyKey, holdsBids }: UnawardedCall,
    signal: AbortSignal,
  ): Promise<Award | null> {
    return holdsBids ? null : awardToFirstOfferer(this, type, idempotencyKey, signal);
  }

  async exchange(
    fleet: string,
    request: FleetRequest,
    signal: AbortSignal,
  ): Promise<FleetAnswer | null> {
    let answer: FleetAnswer | null = null;
    try {
      return (answer = await this.#ask(fleet, request, signal));
    } finally {
      if (answer === null || 'error' in answer) this.#nodes.delete(fleet);
    }
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#links.values()].map(async (link) => (await link).close()));
  }

  async #ask(
    fleet: string,
    request: FleetRequest,
    signal: AbortSignal,
  ): Promise<FleetAnswer | null> {
    try {
      const link = await this.#linkTo(fleet);
      const up = this.#nodes.has(fleet)
        ? []
        : (await link.nodes()).filter(({ state }) => state === 'up');
      const node = this.#nodes.get(fleet) ?? up[Math.floor(Math.random() * up.length)]?.name;
      if (node === undefined) return null;
      this.#nodes.set(fleet, node);
      const answer = await link.ask({ node }, { verb: 'fleet', request }, { signal, isOnce: true });
      return answer.ok ? (answer as unknown as FleetAnswer) : null;
    } catch (error) {
      if (error instanceof SkeinError && error.retryable) return null;
      throw error;
    }
  }

  #linkTo(fleet: string): Promise<ClusterLink> {
    const link =
      this.#links.get(fleet) ??
      this.#connect(fleet).catch((error: unknown) => {
        this.#links.delete(fleet);
        throw error;
      });
    this.#links.set(fleet, link);
    return link;
  }
}
