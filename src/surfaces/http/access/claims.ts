/** Derives a person's name and roles from the claims of an OpenID Connect provider. Pure. */
import { type Person, recordedName, ROLES } from '../person.ts';
import type { OidcSettings } from './access-file.ts';

type Claims = Readonly<Record<string, unknown>>;

/**
 * The person with the provider's user id `subject`. They get the role of every grant that lists
 * their subject, their verified email address or one of their groups. `sources` are the ID token
 * and the response of the UserInfo endpoint, each of which may contain only some of the claims.
 */
export function personFromClaims(
  subject: string,
  sources: readonly Claims[],
  { grants, groupsClaim }: Pick<OidcSettings, 'grants' | 'groupsClaim'>,
): Person {
  const email = sources.map(verifiedEmail).find((found) => found !== null);
  const groups = new Set(sources.flatMap((claims) => claimAt(claims, groupsClaim)));
  const matchingGrants = grants.filter(
    (grant) =>
      grant.subjects.includes(subject) ||
      grant.emails.some((one) => one === email) ||
      grant.groups.some((group) => groups.has(group)),
  );
  const roles = ROLES.filter((role) => matchingGrants.some((grant) => grant.role === role));
  return { name: recordedName(email ?? `sub:${subject}`), roles, how: 'oidc' };
}

/**
 * The email address in lower case, if the provider has verified it. Microsoft Entra ID sends
 * `xms_edov` in place of the standard claim.
 */
function verifiedEmail({
  email,
  email_verified: standard,
  xms_edov: entraVerified,
}: Claims): string | null {
  const verified = standard ?? (entraVerified === '1' || entraVerified);
  // Some providers send the flag as text. An address with a colon is rejected, because it becomes
  // the person's name and could be mistaken for the name of a program's token, `token:NAME`.
  if (
    (verified !== true && verified !== 'true') ||
    typeof email !== 'string' ||
    !/^[^:]+@[^:]+$/.test(email)
  ) {
    return null;
  }
  // Convert only ASCII letters. Unicode's rules would turn the Kelvin sign into k, so that two
  // addresses could become equal.
  return email.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}

/**
 * Reads a claim by its exact name, or else as a dotted path into nested claims. The exact name is
 * tried first, because it may be a URL that contains dots.
 */
function claimAt(claims: Claims, name: string): unknown {
  return (
    claims[name] ??
    name.split('.').reduce<unknown>((value, key) => (value as Claims | undefined)?.[key], claims)
  );
}
