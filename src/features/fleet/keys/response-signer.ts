/**
 * Signs the responses of an agent that a fleet calls with `http()`. It needs only web-standard
 * APIs.
 */
import { MemberKey } from './member-key.ts';
import type { KeyStorage } from './key-storage.ts';
import { saltedHash, SigningKey } from './signing-key.ts';

/** The headers of a request: those of `fetch`, or those of Node's `http`. */
export type RequestHeaders =
  | Pick<Headers, 'get'>
  | Readonly<Record<string, string | readonly string[] | undefined>>;

/** The result of `openResponseSigner`. */
export interface ResponseSigner {
  /** The current public key, in base 64. */
  readonly publicKey: string;
  /**
   * Returns the headers to send with exactly this `body`. There are none if the request does not
   * ask for a signature.
   */
  sign(request: RequestHeaders, body: string): Promise<Record<string, string>>;
}

/**
 * Loads or generates the key of an HTTP agent, which is rotated after 30 days. Without `key`, it is
 * temporary. Sign only requests that you have authenticated, because the signature covers what
 * their headers say.
 *
 * @throws InvalidDataError if the stored key is damaged.
 * @example
 * const signer = await openResponseSigner('quote.key');
 * return new Response(body, { headers: await signer.sign(request.headers, body) });
 */
export async function openResponseSigner(key?: KeyStorage): Promise<ResponseSigner> {
  const memberKey = new MemberKey(await SigningKey.open(key), (error) =>
    console.warn(`skein: ${error.message}`),
  );
  return {
    get publicKey() {
      return memberKey.current.publicKey;
    },
    async sign(request, body): Promise<Record<string, string>> {
      const read = (name: string): string =>
        (typeof request.get === 'function'
          ? request.get(name)
          : (request as Record<string, string | undefined>)[name]) ?? '';
      const salt = read('skein-salt');
      if (salt === '') return {};
      memberKey.rotateIfDue();
      await memberKey.reload();
      const context = {
        fleet: read('skein-fleet'),
        id: read('skein-message-id'),
        contract: read('skein-contract'),
        salt,
        digest: read('skein-digest'),
      };
      const answers = [[0, read('skein-agent'), await saltedHash(salt, body)] as const];
      return {
        'skein-signature': btoa(
          JSON.stringify(await memberKey.current.present({ type: 'answers', ...context, answers })),
        ),
      };
    },
  };
}
