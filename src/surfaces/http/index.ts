/** The HTTP API, which also serves the console's page. */
export { openAccess } from './access/index.ts';
export { monitoringMount } from './monitoring.ts';
export { type ApiServer, serveApi, type ServeOptions } from './server.ts';
export { openContext, type ApiContext } from './context.ts';
export { type ApiRequest } from './route.ts';
export { runReader } from './routes/runs/runs-data.ts';
export { COLUMNS } from './routes/runs/runs-schemas.ts';
export { RUN_ROUTES } from './routes/runs/runs.ts';
