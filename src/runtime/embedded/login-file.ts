/**
 * OAuth logins as agent programs store them: a JSON object with one entry for each account. A refresh token works once, so a login
 * survives only if the newest token is kept. Pure.
 */
type Entries = Readonly<Record<string, unknown>>;

const REFRESH_TOKEN = /^refresh(?:_?token)?$/i;
const EXPIRY = /^(?:expires|expiresAt|expiry_date)$/;
/** What a refresh replaces. An address, such as `token_uri`, is not among it. */
const RENEWED = /^(?:access|refresh|id)(?:_?token)?$|^token$|^expir/i;
const DEPTH_MAX = 4;
/** The programs refresh an access token this long before it expires. */
const EARLY_MS = 5 * 60_000;
/** Codex also refreshes a login of this age. */
const AGE_MS_MAX = 8 * 24 * 3_600_000;

/** Null unless the text is a complete JSON object. */
export function parseEntries(text: string): Entries | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && !Array.isArray(value) ? (value as Entries | null) : null;
  } catch {
    return null;
  }
}

export function holdsLogin(entries: Entries | null): entries is Entries {
  return entries !== null && refreshTokens(entries).length > 0;
}

/** The refresh tokens that a program would redeem if it started at `now`. */
export function dueTokens(entries: Entries, now: number): string[] {
  const isOld = typeof entries.last_refresh === 'string' && Date.parse(entries.last_refresh) + AGE_MS_MAX <= now;
  return [entries, ...Object.values(entries)].flatMap((entry) => {
    const own = fields(entry, 1);
    const isDue = isOld || own.some(([name, value]) => expiryIn(name, value) <= now + EARLY_MS);
    return isDue ? refreshTokens(entry, 1) : [];
  });
}

/** Reconciles the user's login file with an agent's copy of it, entry by entry, for as long as the agent runs. */
export class LoginMerge {
  #agreed: Entries = {};
  /** Tokens that either side has replaced, and those of them that the agent redeemed. */
  readonly #replaced = new Set<string>();
  readonly #redeemed = new Set<string>();

  /** What both sides should hold. The agent can add and renew a login, but cannot remove one or bring back an older token. */
  merge(user: Entries, agent: Entries): Entries {
    const names = [...new Set([...Object.keys(user), ...Object.keys(agent)])];
    const chosen = names.map((name) => [name, this.#choose(name, user[name], agent[name])] as const);
    return Object.fromEntries(chosen.filter(([, value]) => value !== undefined));
  }

  /** Call it once both sides hold `merged`. `user` is what the user's side held before. */
  agree(merged: Entries, user: Entries): void {
    const [kept, users] = [refreshTokens(merged), refreshTokens(user)];
    for (const token of refreshTokens(this.#agreed).filter((each) => !kept.includes(each))) {
      this.#replaced.add(token);
      if (users.includes(token)) this.#redeemed.add(token);
    }
    this.#agreed = merged;
  }

  #choose(name: string, user: unknown, agent: unknown): unknown {
    const agreed = this.#agreed[name];
    const tokensOf = (value: unknown): string[] => refreshTokens({ [name]: value });
    const [before, users, agents] = [tokensOf(agreed), tokensOf(user), tokensOf(agent)];
    if (users.some((token) => this.#redeemed.has(token))) return agents.length > 0 ? agent : agreed;
    if (isSame(agent, agreed) || agents.some((token) => this.#replaced.has(token) && !users.includes(token))) return user;
    if (users.length > 0 && agents.length === 0) return user;
    const isRenewed = (tokens: readonly string[]): boolean => tokens.some((token) => !before.includes(token));
    return isSame(user, agreed) || (isRenewed(agents) && !isRenewed(users)) ? agent : user;
  }
}

/** `user` with the tokens and expiry of each account for which `agent` holds a refresh token that is not in `known`. Adds no field. */
export function withRenewedTokens(user: unknown, agent: unknown, known: ReadonlySet<string>, depth: number = DEPTH_MAX): unknown {
  if (depth === 0 || typeof user !== 'object' || user === null || typeof agent !== 'object' || agent === null) return user;
  const isRenewed = refreshTokens(user, 1).length > 0 && refreshTokens(agent, 1).some((token) => !known.has(token));
  const entries = Object.entries(user).map(([name, value]: [string, unknown]) => {
    const theirs = (agent as Entries)[name];
    const isTaken = isRenewed && RENEWED.test(name) && typeof theirs === typeof value && typeof value !== 'object';
    return [name, isTaken ? theirs : withRenewedTokens(value, theirs, known, depth - 1)] as const;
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

function fields(value: unknown, depth: number): [string, unknown][] {
  if (depth === 0 || typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap((field) => [field, ...fields(field[1], depth - 1)]);
}

/** In milliseconds since the epoch; Infinity for a field that names no expiry. */
function expiryIn(name: string, value: unknown): number {
  if (EXPIRY.test(name) && typeof value === 'number') return value;
  if (name !== 'access_token' || typeof value !== 'string') return Infinity;
  const expiry = parseEntries(Buffer.from(value.split('.')[1] ?? '', 'base64url').toString())?.exp; // RFC 7519, 4.1.4
  return typeof expiry === 'number' ? expiry * 1000 : Infinity;
}
