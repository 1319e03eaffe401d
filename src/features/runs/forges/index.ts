/** Clients for the services that host tickets and pull requests. */
export { ForgeError } from '../../../core/ports/forge-error.ts';
export { logExcerpt } from './log-excerpt.ts';
export { mergeDescription } from './markers.ts';
export { FORGE_SECRET_VARIABLES, openForge, openLinear } from './open.ts';
export type {
  AccessNeeds,
  AccessReport,
  Authored,
  Comment,
  CommitCheck,
  Forge,
  ForgeClient,
  ForgePullRequest,
  ServiceClient,
  Ticket,
  Tracker,
  Upload,
} from './types.ts';
