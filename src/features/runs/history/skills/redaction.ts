/**
 * Removes secrets from text before it is stored in a skill or a memory. When in doubt, it masks too
 * much.
 */
import { isSecretName } from '../../workspace/io/environment/env.ts';
import { KNOWN_TOKEN, secretsIn } from '../../../../runtime/embedded/secrets/classify.ts';
import { MASK, Masker } from '../../../../runtime/embedded/secrets/masker.ts';

const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY[^]*?(?:-----END [A-Z ]*-----|$(?![^]))/g;
const SECRET_FILE =
  /(?:^|\/)(?:\.env(?:\..*)?|\.(?:npm|net|pypi)rc|id_\w+|.*(?:secret|credential).*)$|\.(?:env|pem|key|p12|pfx|tfvars)$/i;

/**
 * Masks the values of secret variables in `env`, passwords in URLs and assignments, private keys,
 * and words that look like tokens.
 */
export function redacted(
  text: string,
  env: Readonly<Record<string, string | undefined>> = process.env,
  mayBeToken: (word: string) => boolean = () => true,
): string {
  const plain = text.replaceAll(PRIVATE_KEY, MASK);
  const lines = plain.replaceAll(/['`]/g, '"').split('\n');
  const words = (plain.match(/[\w+=-]{16,}|[\w+/=-]{32,}/g) ?? []).filter(mayBeToken);
  const found = [...lines, ...words].flatMap((value) => secretsIn(['TEXT'], { TEXT: value }));
  const secrets = [...secretsIn(Object.keys(env).filter(isSecretName), env), ...found];
  return secrets.length === 0 ? plain : new Masker(secrets).text(plain);
}

/**
 * Like `redacted`, but for a note about code: long identifiers, paths, flags and commit ids are
 * kept.
 */
export function redactedNote(
  text: string,
  env: Readonly<Record<string, string | undefined>> = process.env,
): string {
  const isOpaque = (part: string): boolean =>
    part.length >= 16 &&
    /\d/.test(part) &&
    !/^[0-9a-f]{40}$/.test(part) &&
    (!part.includes('/') || /(?:[A-Z][^A-Z]*){5}/.test(part));
  return redacted(
    text,
    env,
    (word) =>
      word.split('=').some((part) => KNOWN_TOKEN.test(part)) || word.split(/[_=-]/).some(isOpaque),
  );
}

/** Whether a file's name suggests secrets, so that none of its content may be quoted. */
export function isSecretFile(path: string): boolean {
  return SECRET_FILE.test(path);
}
