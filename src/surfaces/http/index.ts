/** The HTTP API, which also serves the console's page. */
export { openAccess } from './access/index.ts';
export { monitoringMount } from './monitoring.ts';
export { type ApiServer, serveApi, type ServeOptions } from './server.ts';
