/**
 * The types of user tokens, with which one end user's browser uses the HTTP API, and of member
 * tokens, which admit remote members.
 */
import type { Contract } from '../../../core/protocol/index.ts';

/** The argument of `createUserToken`. */
export interface UserTokenOptions {
  /** The end user, as your application has authenticated them. */
  readonly user: string;
  /** The contracts, or their names, whose messages the user may send, read and cancel. */
  readonly contracts: readonly (Contract | string)[];
  /** The signals that the user may send to those messages, by contract or name. Default: none. */
  readonly signals?: readonly (Contract | string)[] | undefined;
  /**
   * The tools whose own request for approval is addressed to the user. Never covers what a policy
   * requires. Default: none.
   */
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

/** The argument of `createMemberToken`. */
export interface MemberTokenOptions {
  /** The names that may join. A name that ends in `*` is a prefix, as in `sensor-*`. */
  readonly members: readonly string[];
  /**
   * The contracts, or their types or names, that the members may act on or answer. Default: any.
   */
  readonly contracts?: readonly (Contract | string)[] | undefined;
  /** The members get these labels, and may claim no others. Default: they choose their own. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /**
   * How long the token enrols keys, in milliseconds, at most 366 days. Default: a day, or `grantMs`
   * if that is shorter.
   */
  readonly ttlMs?: number | undefined;
  /**
   * How long the keys that it enrols are admitted, in milliseconds from now: from `ttlMs`, the
   * default, to 3,660 days.
   */
  readonly grantMs?: number | undefined;
  /**
   * How long a member may go on working without hearing from its node, from 1,000 to 60,000
   * milliseconds. Default: 5,000.
   */
  readonly leaseMs?: number | undefined;
}

/** The result of `createMemberToken`. */
export interface MemberToken {
  /** Names the token for `mesh.revoke`. It is no secret. */
  readonly id: string;
  /** The secret to pass to `connectMember`. */
  readonly token: string;
  /** When it expires, in milliseconds since the epoch. */
  readonly expiresAt: number;
  /** When the keys that it enrols are no longer admitted. Present if `grantMs` was given. */
  readonly grantExpiresAt?: number;
}

/** What a member token allows. */
export interface MemberGrant {
  readonly id: string;
  readonly members: readonly string[];
  readonly contracts?: readonly string[] | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly leaseMs: number;
  readonly issuedAt: number;
  readonly expiresAt: number;
  /** Default: `expiresAt`. */
  readonly grantExpiresAt?: number;
}

/**
 * `ticketKey` is a secret of the fleet's nodes, with which they recognize each other's spending
 * tickets.
 */
export interface MemberTokenCheck {
  readonly grant: MemberGrant | 'expired' | 'invalid';
  readonly ticketKey: Uint8Array;
}

/** Made only within the fleet's process, because the answer holds a secret. */
export interface LocalTokenRequests extends TokenRequests {
  'check-member-token'(request: { token: string }): MemberTokenCheck;
  'approval-seed'(request: object): Uint8Array;
}

/** Creates tokens for end users and remote members. */
export interface UserTokenMethods {
  /**
   * Creates a short-lived token with which a browser reaches one user's messages and memories over
   * the HTTP API. Nothing is stored.
   *
   * @throws InvalidOptionError for a contract that the fleet does not accept, or that belongs to a
   *   chat agent.
   * @example
   * const { token } = await app.createUserToken({ user: session.userId, contracts: [Ask] });
   */
  createUserToken(options: UserTokenOptions): Promise<UserToken>;
  /**
   * Creates a token with which `connectMember` enrols its key in the mesh, through any node. It
   * reaches nothing else.
   *
   * @example
   * const { token } = await app.createMemberToken({ members: ['sensor-*'], contracts: [Switch] });
   */
  createMemberToken(options: MemberTokenOptions): Promise<MemberToken>;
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
export interface TokenRequests {
  'create-token'(request: { options: UserTokenOptions }): UserToken;
  'create-member-token'(request: { options: MemberTokenOptions }): MemberToken;
  'check-token'(request: { token: string }): UserGrant | 'expired' | 'invalid';
  'user-memories'(request: { user: string } & MemoryQuery): MemoryPage;
}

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
