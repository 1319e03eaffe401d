/** The model proxy: one address in front of several model servers, with cache-aware routing. */
export { type ModelServers, type ModelsOptions, openModels } from './open.ts';
