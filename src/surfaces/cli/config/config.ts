/** Re-exports the functions that combine flags, environment variables and `skein.yaml` into the settings of a run. */
export { definedAgents, readingsOf, requestOf, type Settings, settingsOf } from '../../../features/run/config/request.ts';
