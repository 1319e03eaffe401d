/** The settings of a run, as the commands import them. */
export { definedAgents, readingsOf, requestOf, type Settings, settingsOf } from '../../../features/run/config/request.ts';
