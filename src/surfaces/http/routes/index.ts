/** The route table. Where two paths match a request, the earlier one answers. */
import type { Route } from '../route.ts';
import { MESH_ROUTES } from './mesh.ts';
import { SERVER_ROUTES } from './server.ts';

export const ROUTES: readonly Route[] = [
  // One area on each line.
  ...SERVER_ROUTES,
  ...MESH_ROUTES,
];
