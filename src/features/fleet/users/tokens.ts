/**
 * Creates and checks user tokens and member tokens. A token is `skein_<kind>.<fleet>.<grant>`,
 * where the grant is encrypted with AES-256-GCM under a key that all nodes of the fleet share. So
 * nothing is stored for a token, and a log that has one does not have the user's id.
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { checkArgument, InvalidOptionError, is, SkeinError } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import { syncPathSync, writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { someLabels } from '../engine/definition/member-rules.ts';
import { newTokenId } from '../keys/token-ids.ts';
import type { FleetDefinition } from '../types.ts';
import { acceptMemberTokenOptions, acceptTokenOptions } from './token-options.ts';
import { ERASURES_FILE, readErasures, type UserMemory } from './node-data.ts';
import type {
  MemberGrant,
  MemberToken,
  MemberTokenCheck,
  MemberTokenOptions,
  LocalTokenRequests,
  MemoryPage,
  MemoryQuery,
  UserGrant,
  UserToken,
  UserTokenOptions,
} from './token-types.ts';
import type { ErasureNote } from './types.ts';
import type { AsyncHandlers } from '../../../platform/ask.ts';

const KEY_FILE = 'user-tokens.key';
const KEY_BYTES = 32;
const SALT_BYTES = 16;
const TAG_BYTES = 16;
const NONCE = Buffer.alloc(12); // constant, because each token has a key of its own
const TTL_MS = 15 * 60_000;
const MEMBER_TTL_MS = 86_400_000;
const LEASE_MS = 5_000;
const TOKEN_CHARS_MAX = 6_000; // proxies limit a header or a URL to 8 kB
const TOKENS = {
  user: /^skein_user\.([a-z0-9-]{1,100})\.([\w-]+)$/,
  member: /^skein_member\.([a-z0-9-]{1,100})\.([\w-]+)$/,
};

type Kind = keyof typeof TOKENS;

/**
 * The name of the fleet that a user token is for, or null if the text does not have the form of
 * one.
 */
export function fleetOfUserToken(token: string): string | null {
  return TOKENS.user.exec(token)?.[1] ?? null;
}

/** Like `fleetOfUserToken`, for a member token. */
export function fleetOfMemberToken(token: string): string | null {
  return TOKENS.member.exec(token)?.[1] ?? null;
}

export interface TokenSource {
  readonly definition: FleetDefinition;
  /** The fleet's directory on this node, which has its list of erasures. */
  readonly directory: string;
  readonly memory: Pick<UserMemory, 'settled'>;
  /**
   * In a cluster: the secret that the nodes share, and the erasures that this node may have missed.
   */
  readonly cluster?: { secret(): Promise<Uint8Array>; erasures(): Promise<readonly ErasureNote[]> };
}

/**
 * `erasedAt` is the user's last erasure before the token was created, or 0. Comparing that needs no
 * agreement between clocks.
 */
type SealedGrant = UserGrant & { readonly erasedAt: number };

export class UserTokens {
  readonly #source: TokenSource;
  readonly #erasureTimes = new WeakMap<readonly ErasureNote[], ReadonlyMap<string, number>>();
  #listed: { readonly bytes: number; readonly notes: readonly ErasureNote[] } = {
    bytes: 0,
    notes: [],
  };

  constructor(source: TokenSource) {
    this.#source = source;
  }

  readonly handlers: AsyncHandlers<LocalTokenRequests> = {
    'create-token': ({ options }) => this.#create(options),
    'check-token': ({ token }) => this.#check(token),
    'create-member-token': ({ options }) => this.#createForMembers(options),
    'check-member-token': ({ token }) => this.#checkForMembers(token),
    'approval-seed': async () =>
      this.#deriveKey('order approval', await this.#secret(), new Uint8Array()),
    'user-memories': (query) => this.#memories(query.user, query),
  };

  async #create(options: UserTokenOptions): Promise<UserToken> {
    const { definition } = this.#source;
    const {
      user,
      contracts,
      signals = [],
      confirms = [],
      ttlMs = TTL_MS,
    } = acceptTokenOptions(options);
    const types = [...new Set(contracts.map((name) => resolveContract(definition, name)))];
    const [secret, erasedAt] = await Promise.all([this.#secret(), this.#lastErasure(user)]);
    const grant: SealedGrant = {
      user,
      contracts: types,
      signals,
      confirms,
      expiresAt: Date.now() + ttlMs,
      erasedAt,
    };
    return this.#seal('user', grant, secret);
  }

  async #check(token: string): Promise<UserGrant | 'expired' | 'invalid'> {
    const sealed = await this.#open<SealedGrant>('user', token);
    if (typeof sealed === 'string') return sealed;
    const { erasedAt, ...grant } = sealed;
    return (await this.#lastErasure(grant.user)) > erasedAt ? 'invalid' : grant;
  }

  async #createForMembers(options: MemberTokenOptions): Promise<MemberToken> {
    const {
      grantMs,
      ttlMs = Math.min(MEMBER_TTL_MS, grantMs ?? Infinity),
      leaseMs = LEASE_MS,
      ...scope
    } = acceptMemberTokenOptions(options);
    checkArgument('createMemberToken', 'labels', scope.labels, is.optional(someLabels));
    const id = newTokenId(this.#source.definition.name);
    const issuedAt = Date.now();
    const longer = grantMs !== undefined && { grantExpiresAt: issuedAt + grantMs };
    const grant: MemberGrant = {
      ...scope,
      id,
      leaseMs,
      issuedAt,
      expiresAt: issuedAt + ttlMs,
      ...longer,
    };
    return { id, ...this.#seal('member', grant, await this.#secret()), ...longer };
  }

  async #checkForMembers(token: string): Promise<MemberTokenCheck> {
    const grant = await this.#open<MemberGrant>('member', token);
    return {
      grant,
      ticketKey: this.#deriveKey('member ticket', await this.#secret(), new Uint8Array()),
    };
  }

  #seal(kind: Kind, grant: { readonly expiresAt: number }, secret: Uint8Array): UserToken {
    const salt = randomBytes(SALT_BYTES);
    const cipher = createCipheriv(
      'aes-256-gcm',
      this.#deriveKey(`${kind} token`, secret, salt),
      NONCE,
    );
    const sealed = Buffer.concat([
      salt,
      cipher.update(JSON.stringify(grant)),
      cipher.final(),
      cipher.getAuthTag(),
    ]);
    const token = `skein_${kind}.${this.#source.definition.name}.${sealed.toString('base64url')}`;
    if (token.length <= TOKEN_CHARS_MAX) return { token, expiresAt: grant.expiresAt };
    const [method, next] =
      kind === 'user'
        ? ['createUserToken', "shorten the user's id or the lists"]
        : ['createMemberToken', 'use a prefix, or shorten the lists'];
    throw new InvalidOptionError(
      `${method}: the token would have ${token.length} characters, and the limit is ${TOKEN_CHARS_MAX}: ${next}`,
    );
  }

  async #open<Grant extends { readonly expiresAt: number }>(
    kind: Kind,
    token: string,
  ): Promise<Grant | 'expired' | 'invalid'> {
    const [, fleet, text = ''] = TOKENS[kind].exec(token) ?? [];
    const sealed = Buffer.from(text, 'base64url');
    if (fleet !== this.#source.definition.name || sealed.length <= SALT_BYTES + TAG_BYTES) {
      return 'invalid';
    }
    const key = this.#deriveKey(
      `${kind} token`,
      await this.#secret(),
      sealed.subarray(0, SALT_BYTES),
    );
    const decipher = createDecipheriv('aes-256-gcm', key, NONCE);
    const json = decipher
      .setAuthTag(sealed.subarray(-TAG_BYTES))
      .update(sealed.subarray(SALT_BYTES, -TAG_BYTES));
    try {
      decipher.final();
    } catch {
      return 'invalid';
    }
    const grant = JSON.parse(json.toString()) as Grant;
    return Date.now() >= grant.expiresAt ? 'expired' : grant;
  }

  /** Leaves out the metadata, which is the application's. */
  async #memories(user: string, { q, limit = 50, cursor }: MemoryQuery): Promise<MemoryPage> {
    if (q !== undefined && cursor !== undefined) {
      throw new InvalidOptionError('a search has only one page: pass "q" or "cursor"');
    }
    const own = (await this.#source.memory.settled())?.forUser(user);
    if (own === undefined) return { items: [], next: null };
    const { memories, next } =
      q === undefined
        ? await own.list({ limit, cursor })
        : { ...(await own.search(q, { limit })), next: null };
    return {
      items: memories.map(({ id, text, createdAt, updatedAt }) => ({
        id,
        text,
        createdAt,
        updatedAt,
      })),
      next,
    };
  }

  /** Each purpose has its own keys, so that one kind of token cannot pass as another. */
  #deriveKey(purpose: string, secret: Uint8Array, salt: Uint8Array): Buffer {
    return Buffer.from(
      hkdfSync(
        'sha256',
        secret,
        salt,
        `skein ${purpose} ${this.#source.definition.name}`,
        KEY_BYTES,
      ),
    );
  }

  /**
   * An embedded fleet reads its file each time, so that deleting the file ends all tokens at once.
   */
  async #secret(): Promise<Uint8Array> {
    const { cluster, directory } = this.#source;
    if (cluster !== undefined) return cluster.secret();
    const path = join(directory, KEY_FILE);
    if (!existsSync(path)) {
      writeAtomicSync(path, randomBytes(KEY_BYTES), { mode: 0o600, flush: true });
      syncPathSync(directory);
    }
    const secret = readFileSync(path);
    if (secret.length === KEY_BYTES) return secret;
    throw new SkeinError(
      'corrupt',
      `${path} is damaged: delete it, which ends all user tokens and member tokens`,
    );
  }

  async #lastErasure(user: string): Promise<number> {
    const { cluster, directory } = this.#source;
    const missed = (await cluster?.erasures()) ?? [];
    // The list only grows, so its size tells whether it has changed.
    const bytes = statSync(join(directory, ERASURES_FILE), { throwIfNoEntry: false })?.size ?? 0;
    if (bytes !== this.#listed.bytes) this.#listed = { bytes, notes: readErasures(directory) };
    const hash = userHash(userKey(user));
    return Math.max(
      ...[missed, this.#listed.notes].map((notes) => this.#timesByUser(notes).get(hash) ?? 0),
    );
  }

  #timesByUser(notes: readonly ErasureNote[]): ReadonlyMap<string, number> {
    if (!this.#erasureTimes.has(notes)) {
      this.#erasureTimes.set(
        notes,
        new Map(notes.toSorted((a, b) => a.at - b.at).map(({ user, at }) => [user, at])),
      );
    }
    return this.#erasureTimes.get(notes)!;
  }
}

/** Returns the type of the one contract that has this type or short name. */
function resolveContract({ name: fleet, inputs, offers }: FleetDefinition, name: string): string {
  const accepted = new Map<string, Contract>([...inputs, ...offers].map((one) => [one.type, one]));
  const types = [...accepted.keys()].filter((type) => type === name || type.split('.')[2] === name);
  if (types.length !== 1) {
    throw new InvalidOptionError(
      `createUserToken: "${name}" ${types.length === 0 ? 'is not an input of' : 'is ambiguous in'} the fleet ${fleet}, which accepts ${[...accepted.keys()].join(', ')}`,
    );
  }
  // The message of a chat has fields that only `chatHandler` may fill in: the key of the
  // conversation, and earlier turns.
  const { orderingKey, schema } = accepted.get(types[0]!)!;
  if (
    orderingKey === 'chat' &&
    (schema as { readonly properties?: { unfinished?: object } }).properties?.unfinished !==
      undefined
  ) {
    throw new InvalidOptionError(
      `createUserToken: "${name}" is a chat: serve it to a browser with chatHandler`,
    );
  }
  return types[0]!;
}
