/**
 * Parses and merges the OAuth login files of agent CLIs, without any I/O. Such a file is a JSON
 * object with one entry per account. A sandboxed agent works on a copy of the user's file, and
 * either side may refresh a login. A refresh token can be redeemed only once, so the login survives
 * only if the newest token is kept.
 */
import { parseJsonObject } from '../../core/kernel/parse-json.ts';

export type Entries = Readonly<Record<string, unknown>>;

const REFRESH_TOKEN = /^refresh(?:_?token)?$/i;
const EXPIRY = /^(?:expires|expiresAt|expiry_date)$/;
/** The fields that a refresh replaces. URLs such as `token_uri` are excluded. */
const RENEWED = /^(?:access|refresh|id)(?:_?token)?$|^token$|^expir/i;
const DEPTH_MAX = 4;
/** Agent CLIs refresh an access token this long before it expires. */
const EARLY_MS = 5 * 60_000;
/** The Codex CLI also refreshes a login whose `last_refresh` is this long ago. */
const AGE_MS_MAX = 8 * 24 * 3_600_000;

/** Returns null unless the text is a complete JSON object. */
export function parseEntries(text: string): Entries | null {
  return parseJsonObject(text);
}

export function containsLogin(entries: Entries | null): entries is Entries {
  return entries !== null && refreshTokens(entries).length > 0;
}

/** Returns the refresh tokens that an agent CLI would redeem if it started at `now`. */
export function dueTokens(entries: Entries, now: number): string[] {
  const isOld =
    typeof entries.last_refresh === 'string' &&
    Date.parse(entries.last_refresh) + AGE_MS_MAX <= now;
  // A login can be at the top level of the file or in one of its entries.
  return [entries, ...Object.values(entries)].flatMap((entry) => {
    const entryFields = fields(entry, 1);
    const isDue =
      isOld || entryFields.some(([name, value]) => expiryIn(name, value) <= now + EARLY_MS);
    return isDue ? refreshTokens(entry, 1) : [];
  });
}

/**
 * Reconciles the user's login file with an agent's copy of it, entry by entry, for as long as the
 * agent runs.
 */
export class LoginMerge {
  /** The content that both files had after the last completed merge. */
  #agreed: Entries = {};
  /** Refresh tokens that either side has replaced with newer ones. */
  readonly #replaced = new Set<string>();
  /** The replaced tokens that the agent, rather than the user, redeemed. */
  readonly #redeemed = new Set<string>();

  /**
   * Returns the content that both files should have. The agent can add or renew a login, but not
   * remove one or restore an old token.
   */
  merge(user: Entries, agent: Entries): Entries {
    const names = [...new Set([...Object.keys(user), ...Object.keys(agent)])];
    const chosen = names.map(
      (name) => [name, this.#choose(name, user[name], agent[name])] as const,
    );
    return Object.fromEntries(chosen.filter(([, value]) => value !== undefined));
  }

  /**
   * Records a completed merge. Call it once both files contain `merged`. `user` is the previous
   * content of the user's file.
   */
  agree(merged: Entries, user: Entries): void {
    const mergedTokens = refreshTokens(merged);
    const userTokens = refreshTokens(user);
    for (const token of refreshTokens(this.#agreed).filter(
      (each) => !mergedTokens.includes(each),
    )) {
      this.#replaced.add(token);
      if (userTokens.includes(token)) this.#redeemed.add(token);
    }
    this.#agreed = merged;
  }

  /**
   * Chooses the user's or the agent's version of one entry. The first rule that applies decides:
   *
   * 1. The user's token was already redeemed by the agent: use the agent's entry, or the last
   *    agreed one if it has no token.
   * 2. The agent changed nothing, restored an old token or removed the login: use the user's entry.
   * 3. Only the agent changed the entry, or only the agent has a new token: use the agent's entry.
   * 4. Otherwise use the user's entry.
   */
  #choose(name: string, user: unknown, agent: unknown): unknown {
    const agreed = this.#agreed[name];
    const entryTokens = (value: unknown): string[] => refreshTokens({ [name]: value });
    const agreedTokens = entryTokens(agreed);
    const userTokens = entryTokens(user);
    const agentTokens = entryTokens(agent);
    if (userTokens.some((token) => this.#redeemed.has(token))) {
      return agentTokens.length > 0 ? agent : agreed;
    }
    if (
      isSame(agent, agreed) ||
      agentTokens.some((token) => this.#replaced.has(token) && !userTokens.includes(token))
    ) {
      return user;
    }
    if (userTokens.length > 0 && agentTokens.length === 0) return user;
    const isRenewed = (tokens: readonly string[]): boolean =>
      tokens.some((token) => !agreedTokens.includes(token));
    return isSame(user, agreed) || (isRenewed(agentTokens) && !isRenewed(userTokens))
      ? agent
      : user;
  }
}

/**
 * Returns a copy of `user`, the content of the user's file, with renewed tokens and expiry times
 * taken from `agent`, the content of the agent's copy. An account counts as renewed if the agent
 * has a refresh token for it that is not in `known`. No fields are added.
 */
export function withRenewedTokens(
  user: unknown,
  agent: unknown,
  known: ReadonlySet<string>,
  depth: number = DEPTH_MAX,
): unknown {
  if (
    depth === 0 ||
    typeof user !== 'object' ||
    user === null ||
    typeof agent !== 'object' ||
    agent === null
  ) {
    return user;
  }
  const isRenewed =
    refreshTokens(user, 1).length > 0 && refreshTokens(agent, 1).some((token) => !known.has(token));
  const entries = Object.entries(user).map(([name, value]: [string, unknown]) => {
    const agentValue = (agent as Entries)[name];
    const usesAgentValue =
      isRenewed &&
      RENEWED.test(name) &&
      typeof agentValue === typeof value &&
      typeof value !== 'object';
    return [
      name,
      usesAgentValue ? agentValue : withRenewedTokens(value, agentValue, known, depth - 1),
    ] as const;
  });
  return Array.isArray(user) ? entries.map(([, value]) => value) : Object.fromEntries(entries);
}

export function isSame(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

export function refreshTokens(value: unknown, depth: number = DEPTH_MAX): string[] {
  return fields(value, depth).flatMap(([name, token]) =>
    REFRESH_TOKEN.test(name) && typeof token === 'string' && token !== '' ? [token] : [],
  );
}

/** Lists the name and value of every field, down to `depth` levels of nesting. */
function fields(value: unknown, depth: number): [string, unknown][] {
  if (depth === 0 || typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap((field) => [field, ...fields(field[1], depth - 1)]);
}

/**
 * Returns the expiry in a field, in milliseconds since the epoch, or Infinity if the field has
 * none.
 */
function expiryIn(name: string, value: unknown): number {
  if (EXPIRY.test(name) && typeof value === 'number') return value;
  if (name !== 'access_token' || typeof value !== 'string') return Infinity;
  // The JWT `exp` claim (RFC 7519, 4.1.4).
  const expiry = parseEntries(Buffer.from(value.split('.')[1] ?? '', 'base64url').toString())?.exp;
  return typeof expiry === 'number' ? expiry * 1000 : Infinity;
}
