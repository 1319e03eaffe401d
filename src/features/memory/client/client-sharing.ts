/** The methods of `Memory` that involve other agents: federations, shares and messages. */
import { memory } from '../../../core/contracts/index.ts';
import { checkArgument, errorMessage, hex, is } from '../../../core/kernel/index.ts';
import { type Card, formatCard } from '../sync/card.ts';
import type { MemoryParts } from './client-parts.ts';
import { type Placing, ReplicationMethods } from './client-replication.ts';
import type { FederationView } from '../core/index.ts';
import { offerKey, type Offer } from '../core/sharing/shares.ts';
import { MemoryRefused } from '../errors.ts';
import type { MemoryIdentity } from '../keys.ts';
import type { MemoryRecords } from '../records.ts';
import { outboxEmptied, waitForMembership } from '../sync/replication.ts';
import { ANSWER_MS, type MemoryCaller, type MemoryRequests } from './requests.ts';
import type { MemoryHost } from '../shared/link.ts';
import { askMemory } from '../ask.ts';

export abstract class SharingMethods extends ReplicationMethods {
  readonly #host: MemoryHost;
  readonly #records: MemoryRecords;
  readonly #requests: MemoryRequests;
  readonly #defaultTrust: memory.TrustRules;

  constructor(
    identity: MemoryIdentity,
    agent: string,
    opened: MemoryParts,
    requests: MemoryRequests,
  ) {
    super(identity, agent, opened, requests);
    this.#host = opened.host;
    this.#records = opened.stored;
    this.#requests = requests;
    this.#defaultTrust = opened.plan.config?.trust ?? { model: 'uniform', trust: 1000 };
  }

  /** The federations that this host knows. */
  federations(): Promise<readonly FederationView[]> {
    return askMemory(this.#host, { ask: 'federations' });
  }

  /**
   * Creates a federation that the given agents may join. Returns its id and the scope that its
   * members share. `trust` defaults to `config.trust` if that is set, and otherwise to full trust.
   */
  async federate(
    name: string,
    agents: readonly string[],
    trust?: memory.TrustRules,
    placing: Placing = {},
  ): Promise<{ readonly id: string; readonly scope: string }> {
    checkArgument('federate', 'agents', agents, is.listOf(is.string));
    checkArgument('federate', 'placing', placing, is.object);
    const members = agents.map((agent) => ({ agent, role: 'member', trust: 1000 }) as const);
    const { id, scope } = await this.#requests.request(memory.FederateIntent, {
      name,
      members,
      trust: trust ?? this.#defaultTrust,
      ...placing,
    });
    return { id: id!, scope: scope! };
  }

  /**
   * This memory's address and public keys as one string, which a federation's founder passes to
   * `admit`.
   */
  get card(): string {
    const { address: host, keys, box } = this.identity;
    return formatCard({ agent: this.agent, host, key: hex(keys.publicKey), box });
  }

  /**
   * Creates an end-to-end encrypted federation. `newcomersRead` says whether new members can read
   * `all` memories (the default) or only `later` ones.
   */
  async federateEncrypted(
    name: string,
    newcomersRead: 'all' | 'later' = 'all',
  ): Promise<{ readonly id: string; readonly scope: string }> {
    const { id, scope } = await this.#requests.request(memory.FederateIntent, {
      name,
      members: [],
      trust: this.#defaultTrust,
      sealed: newcomersRead,
    });
    return { id: id!, scope: scope! };
  }

  /**
   * Adds a member by its card (see `readCard`). A `relay` stores and forwards an encrypted scope
   * but cannot read it.
   */
  async admit(
    federation: string,
    card: Card,
    role: memory.FederationRole = 'member',
  ): Promise<void> {
    checkArgument('admit', 'card', card, is.object);
    const admit = { ...card, role, trust: 1000, region: null };
    await this.#requests.request(memory.GovernIntent, { federation, change: { admit } });
  }

  /** Removes an agent or a host from a federation. It cannot read what is written afterwards. */
  async revoke(federation: string, who: string): Promise<void> {
    await this.#requests.request(memory.GovernIntent, { federation, change: { revoke: who } });
  }

  /**
   * Joins a federation, and resolves when its scope can be used. `via` is the address of the
   * founder's host; without it, `config.discovery` is used.
   */
  async join(federation: string, via?: string): Promise<void> {
    checkArgument('join', 'federation', federation, is.string);
    const payload = { federation, role: 'member', ...(via === undefined ? {} : { via }) } as const;
    const { accepted, reason } = await this.#requests.requestEvent<memory.Joined>(
      memory.JoinIntent,
      payload,
      () => `join ${federation}`,
    );
    if (!accepted) {
      throw new MemoryRefused(
        'denied',
        reason ?? `federation ${federation} did not admit ${this.agent}`,
      );
    }
    await waitForMembership(this.#records, federation, this.agent, this.identity.address);
  }

  /**
   * Leaves a federation. What this agent has written stays with the members, and it gets no later
   * memories. It can `join` again once the founder has called `admit`.
   *
   * @throws MemoryRefused if this agent is no member or is the founder, or if the founder's host
   *   cannot be reached.
   */
  async leave(federation: string): Promise<void> {
    checkArgument('leave', 'federation', federation, is.string);
    const { members = [] } = (await this.federations()).find(({ id }) => id === federation) ?? {};
    const founder = members.find(({ key }) => federation.endsWith(`~${key.slice(0, 16)}`))?.host;
    const isRemote = founder !== undefined && founder !== this.identity.address;
    const unreachable = (detail: string): MemoryRefused =>
      new MemoryRefused(
        'unavailable',
        `cannot leave ${federation}, because its founder's host ${founder} ${detail}`,
      );

    // The members keep only what the founder has received by then.
    if (isRemote) {
      const { outcome, detail } = await this.sync(`collective/${federation}`, founder).catch(
        (error: unknown) => {
          throw unreachable(
            `does not answer (${errorMessage(error)}): try again when it is open, or have the founder call revoke`,
          );
        },
      );
      if (outcome !== 'clean' && outcome !== 'merged') {
        throw unreachable(`did not take the last writes: ${detail}`);
      }
    }

    await this.#requests.request(memory.LeaveIntent, { federation });
    if (isRemote && !(await outboxEmptied(this.#host, founder))) {
      throw unreachable(
        'has not confirmed it. This host no longer syncs, so have the founder call revoke',
      );
    }
  }

  /**
   * Offers copies of memories to an agent, without the text that `transform` redacts. The recipient
   * calls `accept`.
   */
  async share(
    ids: readonly string[],
    to: string,
    options: { readonly permission?: 'read' | 'write'; readonly transform?: memory.Transform } = {},
    caller: MemoryCaller = {},
  ): Promise<void> {
    checkArgument('share', 'ids', ids, is.listOf(is.string));
    checkArgument('share', 'more', options, is.object);
    await this.#requests.requestFor(caller, memory.ShareIntent, {
      ids: [...ids],
      with: to,
      permission: 'read',
      ...options,
    });
  }

  /** The shares that other agents have offered to this one. */
  async offers(): Promise<readonly Offer[]> {
    const all = await this.#requests.allPages('offers', offerKey);
    return all.filter((each) => each.with === this.agent);
  }

  /** Accepts an offer. `trust` is the weight given to the sender, from 0 to 1000. */
  async accept(
    offer: Pick<Offer, 'share' | 'from'>,
    trust: number,
    caller: MemoryCaller = {},
  ): Promise<void> {
    checkArgument('accept', 'offer', offer, is.object);
    const { share, from } = offer;
    await this.#requests.requestFor(caller, memory.AcceptShareIntent, { share, from, trust });
  }

  /** Sends a message to another agent. */
  async tell(to: string, text: string): Promise<void> {
    await this.#requests.request(memory.TellIntent, { to, text });
  }

  /** Sends a message to all members of a federation. */
  async broadcast(federation: string, text: string): Promise<void> {
    await this.#requests.request(memory.BroadcastIntent, { federation, text });
  }

  /**
   * Asks another agent a question. Returns null if there is no answer within `timeout` milliseconds
   * (default: 30,000).
   */
  async ask(to: string, question: string, timeout: number = ANSWER_MS): Promise<string | null> {
    checkArgument('ask', 'timeout', timeout, is.number(0));
    const payload = { to, question, timeout };
    const { text } = await this.#requests.requestEvent<memory.Heard>(
      memory.AskIntent,
      payload,
      ({ id = '' }) => id,
      timeout + ANSWER_MS,
    );
    return text;
  }
}
