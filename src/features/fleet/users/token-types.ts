/** The types of user tokens, with which one end user's browser uses the HTTP API. */
import type { Contract } from '../../../core/protocol/index.ts';

/** The argument of `createUserToken`. */
export interface UserTokenOptions {
  /** The end user, as your application has authenticated them. */
  readonly user: string;
  /** The contracts, or their names, whose messages the user may send, read and cancel. */
  readonly contracts: readonly (Contract | string)[];
  /** The signals that the user may send to those messages, by contract or name. Default: none. */
  readonly signals?: readonly (Contract | string)[] | undefined;
  /** The tools whose own request for approval is addressed to the user. Never covers what a policy requires. Default: none. */
  readonly confirms?: readonly string[] | undefined;
  /** The token's lifetime in milliseconds, at most a day. Default: 15 minutes. */
  readonly ttlMs?: number | undefined;
}

/** The result of `createUserToken`. */
export interface UserToken {
  /** The bearer token. It does not reveal the user's id. */
  readonly token: string;
  /** When it expires, in milliseconds since the epoch. */
  readonly expiresAt: number;
}

/** Creates tokens for end users. */
export interface UserTokenMethods {
  /**
   * Creates a short-lived token with which a browser reaches one user's messages and memories over the HTTP API. Nothing is stored.
   *
   * @throws InvalidOptionError for a contract that the fleet does not accept, or that belongs to a chat agent.
   * @example
   * const { token } = await app.createUserToken({ user: session.userId, contracts: [Ask] });
   */
  createUserToken(options: UserTokenOptions): Promise<UserToken>;
}

/** What a token allows. */
export interface UserGrant {
  readonly user: string;
  /** Contract types. */
  readonly contracts: readonly string[];
  readonly signals: readonly string[];
  readonly confirms: readonly string[];
  readonly expiresAt: number;
}

/** `check-token` is answered with a `UserGrant`, `'expired'` or `'invalid'`. */
export type TokenRequest =
  | { readonly op: 'create-token'; readonly options: UserTokenOptions }
  | { readonly op: 'check-token'; readonly token: string }
  | ({ readonly op: 'user-memories'; readonly user: string } & MemoryQuery);

/** Selects some of a user's own memories. */
export interface MemoryQuery {
  /** The text to search for. Default: all are listed, the newest first. */
  readonly q?: string | undefined;
  /** 1 to 100. Default: 50. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page. A search has only one page. */
  readonly cursor?: string | undefined;
}

/** A page of a user's own memories. */
export interface MemoryPage {
  /** The memories. Times are ISO 8601. */
  readonly items: readonly {
    readonly id: string;
    readonly text: string;
    readonly createdAt: string;
    readonly updatedAt: string;
  }[];
  /** The cursor of the next page, or null on the last page. */
  readonly next: string | null;
}
