/** The console's session: the server's description of itself, and of the user who is signed in. */
import { Store, useStore } from './store.ts';
import type { Schema } from './routes.ts';

export type Role = ServerInfo['person']['roles'][number];
export type ServerInfo = Schema<'Server'>;

export const session = new Store<ServerInfo | null>(null);

/** The current session. It is never null, because views are rendered only after the sign-in. */
export function useSession(): ServerInfo {
  return useStore(session)!;
}

/** Why the user may not act in this role, or an empty string if they may. */
export function useMissingRoleReason(role: Role): string {
  const { roles } = useSession().person;
  return role === 'viewer' || roles.includes(role)
    ? ''
    : `This needs the ${role} role. You have: ${roles.join(', ')}.`;
}
