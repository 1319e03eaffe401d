/** Derives a person's name and roles from the claims of an OpenID Connect provider. Pure. */
import { type Person, recordedName, ROLES } from '../person.ts';
import type { OidcSettings } from './access-file.ts';

type Claims = Readonly<Record<string, unknown>>;

/** `sources` are the ID token and the response of the UserInfo endpoint, which may each have part of the claims. */
export function personFromClaims(
  subject: string,
  sources: readonly Claims[],
  { grants, groupsClaim }: Pick<OidcSettings, 'grants' | 'groupsClaim'>,
): Person {
  const email = sources.map(verifiedEmail).find((found) => found !== null);
  const groups = new Set(sources.flatMap((claims) => claimAt(claims, groupsClaim)));
  const held = grants.filter(
    (grant) =>
      grant.subjects.includes(subject) ||
      grant.emails.some((one) => one === email) ||
      grant.groups.some((group) => groups.has(group)),
  );
  const roles = ROLES.filter((role) => held.some((grant) => grant.role === role));
  return { name: recordedName(email ?? `sub:${subject}`), roles, how: 'oidc' };
}

/**
 * The email address in lower case, if the provider has verified it. Microsoft Entra ID sends `xms_edov` in place of the standard
 * claim.
 */
function verifiedEmail({ email, email_verified: standard, xms_edov: entraVerified }: Claims): string | null {
  const verified = standard ?? (entraVerified === '1' || entraVerified);
  // Some providers send the flag as text. Colons are rejected, because such an address could pass for `token:NAME`.
  if ((verified !== true && verified !== 'true') || typeof email !== 'string' || !/^[^:]+@[^:]+$/.test(email)) return null;
  // ASCII only: Unicode's rules would turn the Kelvin sign into k.
  return email.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}

/** A claim's name may be a URL, so it counts as a dotted path only if there is no such claim. */
function claimAt(claims: Claims, name: string): unknown {
  return claims[name] ?? name.split('.').reduce<unknown>((value, key) => (value as Claims | undefined)?.[key], claims);
}
