/** The authenticated caller of an HTTP request, and the roles that decide what they may do. */
import { hash } from 'node:crypto';
import type { UserGrant } from '../../features/fleet/index.ts';

export const ROLES = ['viewer', 'operator', 'approver'] as const;
export type Role = (typeof ROLES)[number];

export interface Person {
  /** The name as the ledger records it. See `recordedName`. */
  readonly name: string;
  readonly roles: readonly Role[];
  /** How the person was authenticated. */
  readonly how: 'token' | 'oidc';
  /** When the session ends, in milliseconds since the epoch. A token has none. */
  readonly expiresAt?: number;
  /** Set for the person at this machine who has the token that `skein console` printed. */
  readonly isLocalOwner?: true;
  /** What a user token allows. Its holder has no roles. */
  readonly grant?: UserGrant & { readonly fleet: string };
}

const NAME_MAX = 100;

/** Every role includes `viewer`. `operator` and `approver` do not include each other. */
export function hasRole({ roles }: Person, role: Role): boolean {
  return role === 'viewer' ? roles.length > 0 : roles.includes(role);
}

/** Every scope of a memory but `universal` counts as private. */
export function mayReadScope(person: Person, scope: string): boolean {
  return hasRole(person, 'operator') || scope.startsWith('universal');
}

/**
 * Converts text to a name for the ledger: at most 100 printable ASCII characters, without spaces or
 * parentheses. Other characters are percent-encoded, and a longer name is cut and ends in a hash,
 * so different texts give different names.
 */
export function recordedName(text: string): string {
  const name = text.replaceAll(/[^!-~]|[%()~]/gu, (char) =>
    Buffer.from(char).toString('hex').replaceAll(/../g, '%$&'),
  );
  return name.length <= NAME_MAX
    ? name
    : `${name.slice(0, NAME_MAX - 33)}~${hash('sha256', text).slice(0, 32)}`;
}
