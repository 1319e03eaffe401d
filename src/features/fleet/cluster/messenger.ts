/**
 * Carries requests and one-way messages (posts) between the processes of a cluster over NATS. Every message is sealed, that is,
 * encrypted and authenticated. A process is addressed by its `session`, the id of that process's lifetime.
 */
import type { NatsPlace } from '../../../core/ports/index.ts';
import { connectNats } from '../../../runtime/nats/client.ts';
import { NatsRequests } from '../../../runtime/nats/requests.ts';
import { decodeUtf8, sendSealed, serveSealed } from './sealed-requests.ts';
import type { FleetSettings, MessageSeal, NodeInfo } from './types.ts';

export class Messenger {
  /** The NATS servers' addresses, without credentials. */
  readonly name: string;
  readonly #requests: NatsRequests;
  readonly #seal: MessageSeal;
  // Encrypting and decrypting may wait for a new key. These promise chains keep one-way messages in order meanwhile.
  #posting: Promise<void> = Promise.resolve();
  #receiving: Promise<void> = Promise.resolve();

  private constructor(name: string, requests: NatsRequests, seal: MessageSeal) {
    this.name = name;
    this.#requests = requests;
    this.#seal = seal;
  }

  static async connect(place: string | NatsPlace, fleet: FleetSettings, seal: MessageSeal): Promise<Messenger> {
    // The last argument is the ping interval. The NATS client drops an unresponsive connection at the third ping, so a failure is
    // detected within half of the period for which a node's lease lasts.
    const { connection, name } = await connectNats(place, undefined, fleet.leaseMs / 6);
    return new Messenger(name, new NatsRequests(connection, `skein.cluster.${fleet.id}`), seal);
  }

  get downMs(): number | null {
    return this.#requests.downMs;
  }

  /** Why NATS is unusable at the moment, or null if it works. */
  get problem(): string | null {
    const { refused, downMs } = this.#requests;
    if (refused !== null) return `NATS at ${this.name} must allow this user the subjects skein.cluster.> (${refused})`;
    return downMs === null ? null : `NATS at ${this.name} cannot be reached`;
  }

  serve(session: string, answer: (request: string) => Promise<string>): Promise<void> {
    return serveSealed(this.#requests, this.#seal, session, answer);
  }

  send(node: NodeInfo, request: string, signal: AbortSignal): Promise<string | null> {
    return sendSealed(this.#requests, this.#seal, node, request, signal);
  }

  /** Subscribes to one-way messages. `onMessage` must not throw. A message that fails authentication is dropped. */
  receive(session: string, onMessage: (text: string, from: string) => void): void {
    this.#requests.receive(session, (sealed, from) => {
      this.#receiving = this.#receiving
        .then(() => this.#seal.open(sealed, `post ${session} ${from}`))
        .then((message) => onMessage(decodeUtf8(message), from), ignore);
    });
  }

  /** Sends to a session without waiting for an answer. The message is lost if either side is disconnected. */
  post(session: string, from: string, text: string): void {
    this.#posting = this.#posting
      .then(() => this.#seal.seal(Buffer.from(text), `post ${session} ${from}`))
      .then((sealed) => this.#requests.post(session, from, sealed), ignore);
  }

  async close(): Promise<void> {
    await this.#posting;
    return this.#requests.close();
  }
}

function ignore(): void {}
