/**
 * `skein/client`: call a fleet over HTTP, from any runtime that has `fetch`. It loads no module of
 * Node and no dependency.
 */

// # Client
export {
  createClient,
  type HttpClient,
  type PendingApproval,
} from '../features/fleet/client/http-client.ts';
export type { ClientOptions } from '../features/fleet/client/http-transport.ts';
export type { MemoryPage, MemoryQuery } from '../features/fleet/users/token-types.ts';
export type { MessageId, ResultOptions, SendOptions } from '../features/fleet/engine/index.ts';
export type * from './message-types.ts';

export * from './errors.ts';
