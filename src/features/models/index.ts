/** One address in front of several model servers. */
export { type ModelServer, type ModelServers, type ModelsOptions, openModels } from './open.ts';
