/** The server, and the person who is signed in. */
import { Store, useStore } from './store.ts';
import type { Schema } from './routes.ts';

export type Role = Session['person']['roles'][number];
export type Session = Schema<'Server'>;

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
