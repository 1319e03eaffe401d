/** Clients for the services that host tickets and pull requests. */
export { ForgeError, type ForgeErrorCode } from './errors.ts';
export { mergeDescription } from './markers.ts';
export { FORGE_SECRET_VARIABLES, openForge, openLinear } from './open.ts';
export type {
  Authored,
  Comment,
  CommitCheck,
  Forge,
  ForgeClient,
  ForgeKind,
  ForgePullRequest,
  PullRequestDraft,
  ServiceClient,
  Ticket,
  Tracker,
} from './types.ts';
