/** Encrypts and authenticates requests and their answers, whether NATS or the mailbox in PostgreSQL carries them. */
import { randomUUID } from 'node:crypto';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { NatsRequests } from '../../../runtime/nats/requests.ts';
import type { MessageSeal, NodeInfo } from './types.ts';

const ANSWERED = 0;
const REFUSED = 1; // the first byte of an answer

export function serveSealed(
  carrier: Pick<NatsRequests, 'serve'>,
  seal: MessageSeal,
  session: string,
  answer: (request: string) => Promise<string>,
): Promise<void> {
  return carrier.serve(session, async (sealed, id) => {
    try {
      const request = await seal.open(sealed, `request ${session} ${id}`);
      const text = await answer(decodeUtf8(request));
      return Buffer.concat([Uint8Array.of(ANSWERED), await seal.seal(Buffer.from(text), `answer ${session} ${id}`)]);
    } catch (error) {
      return Buffer.concat([Uint8Array.of(REFUSED), Buffer.from(errorMessage(error))]);
    }
  });
}

/**
 * Sends a request and returns the reply. Returns null if the node is not connected or `signal` is aborted. Throws if either
 * side rejects the other's message.
 */
export async function sendSealed(
  carrier: Pick<NatsRequests, 'request'>,
  seal: MessageSeal,
  { name, session }: NodeInfo,
  request: string,
  signal: AbortSignal,
): Promise<string | null> {
  const id = randomUUID();
  const sealed = await seal.seal(Buffer.from(request), `request ${session} ${id}`);
  const answer = await carrier.request(session, id, sealed, signal);
  if (answer === null) return null;
  const body = answer.subarray(1);
  if (answer[0] !== ANSWERED) throw new SkeinError('unreachable', `the node ${name} refused the request: ${decodeUtf8(body)}`);
  return decodeUtf8(await seal.open(body, `answer ${session} ${id}`));
}

export function decodeUtf8({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString();
}
