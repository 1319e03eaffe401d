/** Who makes a request, and what they may do. */

export const ROLES = ['viewer', 'operator', 'approver'] as const;
export type Role = (typeof ROLES)[number];

export interface Person {
  /** As the ledger records it. */
  readonly name: string;
  readonly roles: readonly Role[];
  /** How the person was authenticated. */
  readonly how: 'token' | 'oidc';
}

/** Every role includes `viewer`. `operator` and `approver` do not include each other. */
export function hasRole({ roles }: Person, role: Role): boolean {
  return role === 'viewer' ? roles.length > 0 : roles.includes(role);
}
