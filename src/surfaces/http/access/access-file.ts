/**
 * Reads the YAML file of the server's `--access` option: the identity provider, the assignment of
 * roles, the tokens of programs, whether passkeys are required, and the origins of pages that use
 * user tokens.
 */
import { dirname, resolve } from 'node:path';
import { InvalidOptionError, errorMessage } from '../../../core/kernel/index.ts';
import { hint } from '../../shared/nearest.ts';
import { type Role, ROLES } from '../person.ts';
import { readSetting, secureUrl } from './transport.ts';

const SESSION_HOURS_MAX = 8;
const CLIENT_SECRET_VARIABLE = 'SKEIN_OIDC_CLIENT_SECRET';

export interface OidcSettings {
  readonly issuer: URL;
  readonly clientId: string;
  readonly clientSecret: string;
  /**
   * How the client secret is sent to the provider: in the request body, or by HTTP Basic
   * authentication.
   */
  readonly clientAuth: 'post' | 'basic';
  readonly scopes: readonly string[];
  /** The name of the OpenID Connect claim that lists a person's groups. */
  readonly groupsClaim: string;
  readonly sessionMs: number;
  readonly grants: readonly Grant[];
}

/**
 * Gives a role to everyone who matches one of the groups, email addresses or subjects (the
 * provider's user ids).
 */
export interface Grant {
  readonly role: Role;
  readonly groups: readonly string[];
  readonly emails: readonly string[];
  readonly subjects: readonly string[];
}

export interface AccessSettings {
  readonly oidc: OidcSettings | null;
  readonly tokens: readonly {
    readonly name: string;
    readonly token: string;
    readonly roles: readonly Role[];
  }[];
  readonly requirePasskey: boolean;
  readonly origins: readonly string[];
}

export const NO_SETTINGS: AccessSettings = {
  oidc: null,
  tokens: [],
  requirePasskey: false,
  origins: [],
};

type Env = Readonly<Record<string, string | undefined>>;
type Fields = Readonly<Record<string, unknown>>;

/**
 * Reads and validates the file. Throws `InvalidOptionError`. In the helpers below, `at` is the path
 * of a setting, such as `oidc.issuer`, for use in error messages.
 */
export async function readAccessFile(path: string, env: Env): Promise<AccessSettings> {
  const source = readSetting(path, '--access');
  const { parse } = await import('yaml');
  const readSecret = (file: unknown, at: string): string =>
    readSetting(resolve(dirname(path), expectText(file, at)), at).trim();
  try {
    // The `failsafe` schema parses every scalar as text. A subject (a user id) is often a number of
    // more than 20 digits, which would lose precision.
    const document: unknown = parse(source, { schema: 'failsafe', prettyErrors: true });
    const file = expectMapping(document, 'the file', [
      'oidc',
      'roles',
      'tokens',
      'require-passkey',
      'origins',
    ]);
    if (file['oidc'] === undefined && file['roles'] !== undefined) {
      throw new Error('roles needs oidc');
    }
    return {
      oidc: file['oidc'] === undefined ? null : parseOidc(file, env, readSecret),
      tokens: parseTokens(file['tokens'] ?? {}, readSecret),
      requirePasskey:
        expectOneOf(file['require-passkey'] ?? 'false', 'require-passkey', ['true', 'false']) ===
        'true',
      origins: expectTextList(file['origins'] ?? [], 'origins').map(parseOrigin),
    };
  } catch (error) {
    throw new InvalidOptionError(`${path}: ${errorMessage(error).split(/:?\n/)[0]}`);
  }
}

function parseOidc(
  file: Fields,
  env: Env,
  readSecret: (file: unknown, at: string) => string,
): OidcSettings {
  const keys = [
    'issuer',
    'client-id',
    'client-secret-file',
    'client-auth',
    'scopes',
    'groups-claim',
    'session-hours',
  ];
  const oidc = expectMapping(file['oidc'], 'oidc', keys);
  const secretFile = oidc['client-secret-file'];
  const clientSecret =
    secretFile === undefined
      ? (env[CLIENT_SECRET_VARIABLE] ?? '')
      : readSecret(secretFile, 'oidc.client-secret-file');
  if (clientSecret === '') {
    throw new Error(
      `oidc needs a client secret, in ${CLIENT_SECRET_VARIABLE} or in the file of oidc.client-secret-file`,
    );
  }
  const hours = Number(
    expectText(oidc['session-hours'] ?? String(SESSION_HOURS_MAX), 'oidc.session-hours'),
  );
  if (!(hours > 0 && hours <= SESSION_HOURS_MAX)) {
    throw new Error(`oidc.session-hours must be above 0 and at most ${SESSION_HOURS_MAX}`);
  }
  const grants = Object.entries(expectMapping(file['roles'] ?? {}, 'roles', ROLES)).map(
    ([role, value]): Grant => {
      const holders = expectMapping(value, `roles.${role}`, ['groups', 'emails', 'subjects']);
      const listAt = (key: string): string[] =>
        expectTextList(holders[key] ?? [], `roles.${role}.${key}`);
      const emails = listAt('emails').map((email) => email.toLowerCase());
      return { role: role as Role, groups: listAt('groups'), emails, subjects: listAt('subjects') };
    },
  );
  if (
    grants.every(
      ({ groups, emails, subjects }) => groups.length + emails.length + subjects.length === 0,
    )
  ) {
    throw new Error('roles names no group, email or subject, so nobody could sign in');
  }
  return {
    issuer: secureUrl(expectText(oidc['issuer'], 'oidc.issuer'), 'oidc.issuer'),
    clientId: expectText(oidc['client-id'], 'oidc.client-id'),
    clientSecret,
    clientAuth: expectOneOf(oidc['client-auth'] ?? 'post', 'oidc.client-auth', ['post', 'basic']),
    scopes: [...new Set(['openid', ...expectTextList(oidc['scopes'] ?? ['email'], 'oidc.scopes')])],
    groupsClaim: expectText(oidc['groups-claim'] ?? 'groups', 'oidc.groups-claim'),
    sessionMs: Math.ceil(hours * 3_600_000),
    grants,
  };
}

function parseTokens(
  value: unknown,
  readSecret: (file: unknown, at: string) => string,
): AccessSettings['tokens'] {
  return Object.entries(expectMapping(value, 'tokens', null)).map(([name, entry]) => {
    const at = `tokens.${name}`;
    if (!/^[\w.-]{1,64}$/.test(name) || name === 'api') {
      throw new Error(
        `${at}: a name has up to 64 letters, digits, dots and dashes, and is not "api"`,
      );
    }
    const given = expectMapping(entry, at, ['file', 'roles']);
    const roles = expectTextList(given['roles'], `${at}.roles`).map((role) =>
      expectOneOf(role, `${at}.roles`, ROLES),
    );
    if (roles.length === 0) throw new Error(`${at}.roles is empty`);
    const token = readSecret(given['file'], `${at}.file`);
    if (!/^[!-~]{16,}$/.test(token)) {
      throw new Error(
        `the token in ${at}.file must have at least 16 ASCII characters and no spaces`,
      );
    }
    return { name, token, roles };
  });
}

function parseOrigin(text: string): string {
  const url = /^https?:\/\/[^*]+$/i.test(text) ? URL.parse(text) : null;
  if (url !== null && url.href === `${url.origin}/`) return url.origin;
  throw new Error(
    `origins takes exact origins without a path or a wildcard, such as https://app.example.com, not "${text}"`,
  );
}

/** Checks that `value` is a mapping with no other keys than `keys`. Null allows any key. */
function expectMapping(value: unknown, at: string, keys: readonly string[] | null): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new Error(`${at} must be a mapping`);
  }
  for (const key of Object.keys(value)) {
    if (keys?.includes(key) === false) {
      throw new Error(
        `${at} has the unknown key "${key}"${hint(key, keys) || `; its keys are ${keys.join(', ')}`}`,
      );
    }
  }
  return value as Fields;
}

function expectText(value: unknown, at: string): string {
  if (typeof value === 'string' && value !== '') return value;
  throw new Error(
    `${at} ${value === undefined || value === '' ? 'is missing' : 'must be a single value'}`,
  );
}

function expectTextList(value: unknown, at: string): string[] {
  if (Array.isArray(value)) return value.map((item, i) => expectText(item, `${at}[${i}]`));
  throw new Error(`${at} must be a list, such as [a, b]`);
}

function expectOneOf<const T extends string>(value: unknown, at: string, choices: readonly T[]): T {
  if (choices.includes(value as T)) return value as T;
  throw new Error(`${at} takes ${choices.join(' or ')}, not ${JSON.stringify(value)}`);
}
