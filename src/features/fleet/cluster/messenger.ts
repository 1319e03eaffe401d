/**
 * Carries requests and one-way messages (posts) between the processes of a cluster, over NATS or
 * the mailbox in PostgreSQL. Every message is sealed, that is, encrypted and authenticated. A node
 * is addressed by its `session`, the id of its process's lifetime.
 */
import { randomUUID } from 'node:crypto';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { NatsPlace } from '../../../core/ports/index.ts';
import { connectNats } from '../../../runtime/nats/client.ts';
import { NatsRequests } from '../../../runtime/nats/requests.ts';
import type { FleetSettings, MessageSeal, NodeInfo } from './types.ts';

const ANSWERED = 0;
const REFUSED = 1; // the first byte of an answer

/** Delivers bytes at most once. */
export type Carrier = Pick<NatsRequests, 'serve' | 'request' | 'receive' | 'post' | 'close'>;

export class Messenger {
  readonly #carrier: Carrier;
  readonly #seal: MessageSeal;
  // Encrypting and decrypting may wait for a new key. These promise chains keep one-way messages in
  // order meanwhile.
  #posting: Promise<void> = Promise.resolve();
  #receiving: Promise<void> = Promise.resolve();

  constructor(carrier: Carrier, seal: MessageSeal) {
    this.#carrier = carrier;
    this.#seal = seal;
  }

  serve(session: string, answer: (request: string) => Promise<string>): Promise<void> {
    return this.#carrier.serve(session, async (sealed, id) => {
      try {
        const request = await this.#seal.open(sealed, `request ${session} ${id}`);
        const text = await answer(decodeUtf8(request));
        return Buffer.concat([
          Uint8Array.of(ANSWERED),
          await this.#seal.seal(Buffer.from(text), `answer ${session} ${id}`),
        ]);
      } catch (error) {
        return Buffer.concat([Uint8Array.of(REFUSED), Buffer.from(errorMessage(error))]);
      }
    });
  }

  /**
   * Sends a request and returns the reply. Returns null if the node is not connected or `signal` is
   * aborted. Throws if either side rejects the other's message.
   */
  async send(
    { name, session }: NodeInfo,
    request: string,
    signal: AbortSignal,
  ): Promise<string | null> {
    const id = randomUUID();
    const sealed = await this.#seal.seal(Buffer.from(request), `request ${session} ${id}`);
    const answer = await this.#carrier.request(session, id, sealed, signal);
    if (answer === null) return null;

    const body = answer.subarray(1);
    if (answer[0] !== ANSWERED) {
      throw new SkeinError(
        'unreachable',
        `the node ${name} refused the request: ${decodeUtf8(body)}`,
      );
    }
    return decodeUtf8(await this.#seal.open(body, `answer ${session} ${id}`));
  }

  /**
   * Subscribes to one-way messages. `onMessage` must not throw. A message that fails authentication
   * is dropped.
   */
  receive(session: string, onMessage: (text: string, from: string) => void): void {
    this.#carrier.receive(session, (sealed, from) => {
      this.#receiving = this.#receiving
        .then(() => this.#seal.open(sealed, `post ${session} ${from}`))
        .then((message) => onMessage(decodeUtf8(message), from), ignore);
    });
  }

  /**
   * Sends to a session without waiting for an answer. The message is lost if either side is
   * disconnected.
   */
  post(session: string, from: string, text: string): void {
    this.#posting = this.#posting
      .then(() => this.#seal.seal(Buffer.from(text), `post ${session} ${from}`))
      .then((sealed) => this.#carrier.post(session, from, sealed), ignore);
  }

  async close(): Promise<void> {
    await this.#posting;
    return this.#carrier.close();
  }
}

export class NatsMessenger extends Messenger {
  /** The NATS servers' addresses, without credentials. */
  readonly name: string;
  readonly #requests: NatsRequests;

  private constructor(name: string, requests: NatsRequests, seal: MessageSeal) {
    super(requests, seal);
    this.name = name;
    this.#requests = requests;
  }

  static async connect(
    place: string | NatsPlace,
    fleet: FleetSettings,
    seal: MessageSeal,
  ): Promise<NatsMessenger> {
    // The last argument is the ping interval. The NATS client drops an unresponsive connection at
    // the third ping, so a failure is detected within half of the period for which a node's lease
    // lasts.
    const { connection, name } = await connectNats(place, undefined, fleet.leaseMs / 6);
    return new NatsMessenger(name, new NatsRequests(connection, `skein.cluster.${fleet.id}`), seal);
  }

  get downMs(): number | null {
    return this.#requests.downMs;
  }

  /** Why NATS is unusable at the moment, or null if it works. */
  get problem(): string | null {
    const { refused, downMs } = this.#requests;
    if (refused !== null) {
      return `NATS at ${this.name} must allow this user the subjects skein.cluster.> (${refused})`;
    }
    return downMs === null ? null : `NATS at ${this.name} cannot be reached`;
  }
}

function decodeUtf8({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString();
}

function ignore(): void {}
