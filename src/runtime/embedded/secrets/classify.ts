/**
 * Decides, by name and value, which environment variables contain secrets to mask, as opposed to
 * settings such as a region.
 */
import { existsSync } from 'node:fs';

export interface Secret {
  /** The name of the environment variable. */
  readonly name: string;
  /** The variable's value or a part of it, such as the password of a URL. */
  readonly value: string;
}

/** Shorter values are not masked, because they would match ordinary text. */
const LENGTH_MIN = 6;
const TOKEN_LENGTH_MIN = 16;
/** Variable names that suggest a secret. */
const SECRET_NAME =
  /(?:^|_)(?:KEYS?|PASS|PW|PWD|CREDS?|AUTH|AUTHORIZATION|BEARER|COOKIES?|PRIVATE|DSN|PAT|JWT|SALT|SIG|SIGNATURE|WEBHOOK|HEADERS?)(?:$|_)|SECRET|PASSW(?:OR)?D|PASSPHRASE|CREDENTIAL|(?:API|ACCESS|PRIVATE|LICENSE|MASTER)KEY|TOKEN(?:$|_)/;
/**
 * Name endings that mark a setting, or a description of a secret (such as its file) rather than the
 * secret itself.
 */
const SETTING_NAME =
  /(?:^|_)(?:FILE|PATH|DIR|HOME|SOCK|TTL|MS|TIMEOUT|TYPE|MODE|METHOD|NAME|USER|USERNAME|EMAIL|URL|URI|ENDPOINT|BASE|HOST|DOMAIN|PORT|PROXY|REGION|LOCATION|MODEL|DEPLOYMENT|PROJECT|PROFILE|ENV|VERSION|SHA|COMMIT|REF|BRANCH|TAG|ARN|BUCKET|(?<!KEY_|SESSION_|SECRET_)ID)$|(?:^|_)(?:PUBLIC|PUBLISHABLE)_KEY$/;
/** Dummy keys for local services that ignore them, and common values of switches. */
const PLACEHOLDER =
  /^(?:password|secret|postgres|changeme|example|testing|default|ollama|lm-?studio|unused|not[-_]?needed|placeholder|enabled|disabled|required|optional|\d{1,7})$/i;
/** Matches tokens by the well-known prefixes of providers such as GitHub and AWS, and JWTs. */
export const KNOWN_TOKEN: RegExp =
  /^(?:sk-|[sr]k_(?:live|test)_|gh[pousr]_|github_pat_|glpat-|xox[abprs]-|npm_|hf_|AKIA|ASIA|AIza|eyJ)[\w.+/=-]{12,}$/;

/** Returns the secrets in the named variables of `env`. */
export function secretsIn(
  names: Iterable<string>,
  env: Readonly<Record<string, string | undefined>>,
): Secret[] {
  return [...new Set(names)].flatMap((name) => {
    const values = new Set(secretParts(name, env[name]?.trim() ?? ''));
    return [...values]
      .filter((value) => value.length >= LENGTH_MIN && !PLACEHOLDER.test(value))
      .map((value) => ({ name, value }));
  });
}

function secretParts(name: string, value: string): string[] {
  const parts = embeddedSecrets(value);
  if (!isSecret(name, value)) return parts;
  // Mask the random-looking pieces of the value too, because programs print a key file line by line
  // and a list of keys one at a time. JSON is not split here, since `embeddedSecrets` has searched
  // it.
  const pieces = value.split(/[\s,;"]+|\\n/).filter((piece) => isRandom(piece));
  return [value, ...parts, ...(/^[[{]/.test(value) ? [] : pieces)];
}

/**
 * Whether the whole value is a secret. A known token format decides first, then the name, and last
 * whether the value looks random.
 */
function isSecret(name: string, value: string): boolean {
  if (KNOWN_TOKEN.test(value) || value.includes('PRIVATE KEY-----')) return true;
  if (value.startsWith('/') && existsSync(value)) return false;
  const words = name
    .replace(/([a-z])([A-Z])/g, '$1_$2')
    .replaceAll(/\W/g, '_')
    .toUpperCase();
  if (/WEBHOOK(?:_URL)?$/.test(words)) return true;
  if (SETTING_NAME.test(words)) return false;
  return SECRET_NAME.test(words) || (!/^[.~]?\/|:\/\//.test(value) && isRandom(value));
}

/**
 * Whether the value looks like a generated token: one long word with several digits or frequent
 * changes of case.
 */
function isRandom(value: string): boolean {
  if (value.length < TOKEN_LENGTH_MIN || !/^[\w+/=-]+$/.test(value)) return false;
  const count = (pattern: RegExp): number => value.match(pattern)?.length ?? 0;
  return count(/[a-z]/gi) > 0 && (count(/\d/g) >= 4 || count(/[a-z][A-Z]|\d[A-Za-z]/g) >= 4);
}

/** Finds secrets inside a URL, a connection string, a list of headers or JSON. */
function embeddedSecrets(value: string): string[] {
  const found: string[] = [];
  // Credentials in the form `user:password@`. If the user name looks random and has no real
  // password, the name is itself a token.
  for (const [, user = '', password] of value.matchAll(
    /(?::\/\/|^)([^\s:/@]*)(?::(?!\/\/)([^\s/]*))?@/g,
  )) {
    if (
      isRandom(user) &&
      (password === undefined || password.length < LENGTH_MIN || password === 'x-oauth-basic')
    ) {
      found.push(user);
    } else if (password === undefined || password === '' || PLACEHOLDER.test(password)) {
      continue;
    } else if (password.length >= LENGTH_MIN) {
      found.push(password, decoded(password));
    } else if (password !== user) {
      found.push(`${user}:${password}@`);
    } // the password alone is too short to mask everywhere
  }
  // Pairs in the form `key=value` or `key: value` whose key names a secret.
  for (const [, key, quoted, bare] of value.matchAll(
    /([\w-]{1,64})"?\s*[=:]\s*(?:"((?:[^"\\]|\\.)*)"|(?:(?:Bearer|Basic|Token) )?((?!\/\/)[^\s&;,"?]+))/g,
  )) {
    const part = quoted?.replaceAll('\\n', '\n').trim() ?? bare!;
    if (
      part.length >= value.length ||
      !SECRET_NAME.test(key!.replaceAll('-', '_').toUpperCase()) ||
      !isSecret(key!, part)
    ) {
      continue;
    }
    found.push(part, decoded(part), ...part.split('\n').filter((line) => isRandom(line)));
  }
  return found;
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
