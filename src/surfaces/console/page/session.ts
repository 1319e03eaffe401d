/** The server, and the person who is signed in. */
import { Store, useStore } from './store.ts';

export type Role = 'viewer' | 'operator' | 'approver';

export interface Session {
  readonly version: string;
  readonly home: string;
  readonly repository: string | null;
  readonly cluster: readonly string[];
  readonly person: { readonly name: string; readonly roles: readonly Role[]; readonly how: string };
}

export const session = new Store<Session | null>(null);

/** Views are drawn only after the sign-in. */
export function useSession(): Session {
  return useStore(session)!;
}

/** Why the person may not act in this role; empty if they may. */
export function useRefusal(role: Role): string {
  const { roles } = useSession().person;
  return role === 'viewer' || roles.includes(role) ? '' : `This needs the ${role} role. You have: ${roles.join(', ')}.`;
}
