/** Clients for the services that host tickets and pull requests. */
export { ForgeError, type ForgeErrorCode } from './errors.ts';
export type { Authored, Comment, CommitCheck, Forge, ForgePullRequest, PullRequestDraft, Ticket, Tracker } from './types.ts';
