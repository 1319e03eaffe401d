/**
 * The client's side of keys on one member connection. It presents the key, and replaces answers and
 * commits with signed lines. Those that are ready together share a signature. It needs only
 * web-standard APIs.
 */
import { canonicalJson } from '../../../core/kernel/canonical.ts';
import type { AskLine, ClientLine, NodeLine } from '../mesh/members/member-lines.ts';
import type { MemberKey } from './member-key.ts';
import { saltedHash, type SigningKey } from './signing-key.ts';
import type { SigningContext } from './statement.ts';

/** A statement takes no more answers once their texts are this long. */
const BATCH_CHARS = 2 ** 20;

type RequestLine = AskLine | Extract<NodeLine, { type: 'prepare' }>;

/** The part of one member in a request. */
interface Part {
  readonly request: RequestLine;
  readonly member: string;
}

type Ready = { readonly member: string } & (
  | { readonly call: number; readonly json: string }
  | { readonly at: number }
);

export interface SignerConnection {
  send(line: ClientLine): void;
  /** Called once, when the node has accepted the first key. */
  onIdentified(): void;
  fail(error: unknown): void;
}

export class LineSigner {
  readonly #memberKey: MemberKey;
  readonly #connection: SignerConnection;
  /** The parts that have not ended, by call number or by run and member. */
  readonly #parts = new Map<number | string, Part>();
  readonly #ready = new Map<RequestLine, Ready[]>();
  /** The key that the node had accepted when it sent each request. */
  readonly #keys = new WeakMap<RequestLine, SigningKey>();
  #accepted: SigningKey | null = null;
  #presenting: SigningKey | null = null;
  #signing: Promise<void> | null = null;

  constructor(key: MemberKey, connection: SignerConnection) {
    this.#memberKey = key;
    this.#connection = connection;
  }

  /** Presents the member's current key, unless the node has it. */
  identify(): void {
    if (this.#presenting !== null) return;
    const { current } = this.#memberKey;
    if (this.#accepted?.publicKey === current.publicKey) {
      return this.#memberKey.accepted(current.publicKey);
    }
    this.#presenting = current;
    this.#connection.send({ type: 'identify' });
  }

  /** Takes note of a line from the node. */
  receive(line: NodeLine): void {
    if (line.type === 'challenge') {
      this.#presenting?.present({ type: 'possession', fleet: line.fleet, nonce: line.nonce }).then(
        (presented) => this.#connection.send({ type: 'key', ...presented }),
        (error: unknown) => this.#connection.fail(error),
      );
    } else if (line.type === 'identified') {
      const isFirst = this.#accepted === null;
      this.#accepted = this.#presenting;
      this.#presenting = null;
      if (isFirst) this.#connection.onIdentified();
      this.identify(); // the key may have been rotated meanwhile
    } else if (line.type === 'cancel') {
      this.#parts.delete(line.call);
    } else if (line.type === 'ask' || line.type === 'prepare') {
      this.#keys.set(line, this.#accepted!);
      if (line.type === 'ask') {
        for (const { call, member } of line.calls) this.#parts.set(call, { request: line, member });
      } else {
        for (const member of line.members) {
          this.#parts.set(`${line.run} ${member}`, { request: line, member });
        }
      }
    }
  }

  /** Sends a line now or, if it needs a signature, soon. */
  send(line: ClientLine): void {
    if (line.type === 'prepared') return this.#connection.send(line);
    const id =
      line.type === 'answer' ? line.call : 'member' in line ? `${line.run} ${line.member}` : '';
    const part = this.#parts.get(id);
    this.#parts.delete(id);
    if (line.type === 'committed') {
      this.#add(part, (member) => ({ member, at: line.at }));
    } else if (line.type === 'answer' && line.error === undefined) {
      this.#add(part, (member) => ({
        member,
        call: line.call,
        json: canonicalJson(line.value ?? null),
      }));
    } else {
      this.#connection.send(line);
    }
  }

  /** Resolves when all lines so far are signed and sent. */
  async idle(): Promise<void> {
    await this.#signing;
  }

  #add(part: Part | undefined, ready: (member: string) => Ready): void {
    if (part === undefined) return; // the call was cancelled
    if (!this.#ready.has(part.request)) this.#ready.set(part.request, []);
    this.#ready.get(part.request)!.push(ready(part.member));
    this.#signing ??= this.#signAll();
  }

  async #signAll(): Promise<void> {
    try {
      // The loop also visits the requests that are added while it waits.
      for (const [request, ready] of this.#ready) {
        const context = await requestContext(request);
        this.#ready.delete(request);
        for (const batch of batches(ready)) await this.#sign(request, context, batch);
      }
    } catch (error) {
      this.#connection.fail(error);
    }
    this.#signing = null;
  }

  async #sign(
    request: RequestLine,
    context: SigningContext,
    batch: readonly Ready[],
  ): Promise<void> {
    const key = this.#keys.get(request)!;
    if (request.type === 'prepare') {
      const commits = batch.flatMap((one) => ('at' in one ? [[one.member, one.at] as const] : []));
      return this.#connection.send({
        type: 'signed',
        ...(await key.sign({ type: 'commits', ...context, run: request.run, commits })),
      });
    }
    const ready = batch.filter((one) => 'json' in one);
    const distinct = [...new Set(ready.map(({ json }) => json))];
    const hashes = new Map(
      await Promise.all(
        distinct.map(async (json) => [json, await saltedHash(context.salt, json)] as const),
      ),
    );
    const answers = ready.map(
      ({ call, member, json }) => [call, member, hashes.get(json)!] as const,
    );
    const signed = await key.sign({ type: 'answers', ...context, answers });
    this.#connection.send({ type: 'signed', ...signed, values: ready.map(({ json }) => json) });
  }
}

/**
 * The digest is computed here, so that the member signs the request that it has seen, and not what
 * the node claims.
 */
async function requestContext({
  fleet = '',
  id,
  contract,
  salt = '',
  payload,
}: RequestLine): Promise<SigningContext> {
  return { fleet, id, contract, salt, digest: await saltedHash(salt, canonicalJson(payload)) };
}

function batches(ready: readonly Ready[]): Ready[][] {
  const all: Ready[][] = [];
  let chars = Infinity;
  for (const one of ready) {
    const size = one.member.length + ('json' in one ? one.json.length : 0);
    if (chars + size > BATCH_CHARS) {
      all.push([]);
      chars = 0;
    }
    all.at(-1)!.push(one);
    chars += size;
  }
  return all;
}
