/**
 * The id of a member token, by which it is revoked. Tokens are not stored, so an id ends in check
 * digits: a mistyped one, or that of another fleet, is refused instead of revoking nothing.
 */
import { hash, randomBytes } from 'node:crypto';
import { SkeinError } from '../../../core/kernel/index.ts';
import type { MemberTokenCheck } from '../users/token-types.ts';

/** No name and no public key has a colon. */
const PREFIX = 'token:';
const CHECK_DIGITS = 4;

export function newTokenId(fleet: string): string {
  return withCheckDigits(fleet, PREFIX + randomBytes(8).toString('hex'));
}

export function isTokenId(target: string): boolean {
  return target.startsWith(PREFIX);
}

/**
 * Whether this is the id of a function member's registration, which the registry has in place of a
 * key.
 */
export function isFunctionId(key: string): boolean {
  return key.startsWith('function:');
}

export function isToken(target: string): boolean {
  return /^skein_member\.[^.]+\.[\w-]{100}/.test(target);
}

/**
 * Replaces a valid token by its id, and leaves any other target of a revocation as it is.
 *
 * @throws SkeinError with the code `not-found` for an id that is not valid in this fleet.
 */
export async function resolveTarget(
  fleet: string,
  target: string,
  check: (token: string) => Promise<MemberTokenCheck>,
): Promise<string> {
  if (isTokenId(target) && withCheckDigits(fleet, target.slice(0, -CHECK_DIGITS)) !== target) {
    throw new SkeinError(
      'not-found',
      `nothing was revoked: ${target} is not the id of a token of the fleet ${fleet}`,
    );
  }
  if (!isToken(target)) return target;
  const { grant } = await check(target);
  return typeof grant === 'string' ? target : grant.id;
}

function withCheckDigits(fleet: string, text: string): string {
  return text + hash('sha256', `${fleet} ${text}`).slice(0, CHECK_DIGITS);
}
