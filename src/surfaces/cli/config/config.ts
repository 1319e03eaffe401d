/**
 * Re-exports the functions that combine flags, environment variables and `skein.yaml` into the
 * settings of a run.
 */
export {
  definedAgents,
  parseReadingOptions,
  buildRunRequest,
  type Settings,
  resolveSettings,
} from '../../../features/runs/config/request.ts';
