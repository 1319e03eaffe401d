/** The route `GET /me`, which describes the authenticated caller. */
import { Type } from '../../../core/protocol/index.ts';
import { ROLES } from '../person.ts';
import { type Route, route } from '../route.ts';

export const ME_ROUTES: readonly Route[] = [
  route({
    id: 'getMe',
    method: 'GET',
    path: '/me',
    summary: 'Describe the caller',
    role: 'viewer',
    response: Type.Object({
      name: Type.String({ description: 'As the ledger records it' }),
      roles: Type.Array(Type.Enum([...ROLES])),
      how: Type.Enum(['token', 'oidc']),
      expiresAt: Type.Union([Type.Integer(), Type.Null()], {
        description: 'End of the session, in epoch milliseconds',
      }),
    }),
    handle: ({ person: { name, roles, how, expiresAt = null } }) => ({
      name,
      roles,
      how,
      expiresAt,
    }),
  }),
];
