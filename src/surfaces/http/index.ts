/** The HTTP API, which also serves the console's page. */
export { type Access, openAccess } from './access/index.ts';
export { monitoringMount } from './monitoring.ts';
export type { Person, Role } from './person.ts';
export type { ApiContext } from './context.ts';
export { type ApiServer, type Mount, serveApi, type ServeOptions } from './server.ts';
