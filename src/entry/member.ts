/**
 * `skein/member`: join a fleet's mesh over WebSocket or as a function, from any runtime. It loads
 * no module of Node and no dependency.
 */

// # Remote members
export { connectMember } from '../features/fleet/remote/connect.ts';
export { functionMember } from '../features/fleet/remote/function-member.ts';
export type {
  ConnectedMember,
  ConnectMemberOptions,
  FunctionMemberOptions,
  MemberContract,
  MemberPayload,
  MemberResult,
} from '../features/fleet/remote/types.ts';
export type { AnswerContext, JoinedMesh } from '../features/fleet/mesh/members/join-types.ts';
export type { ActionContext } from '../features/fleet/engine/index.ts';

// # Keys
export type { KeyStorage } from '../features/fleet/keys/key-storage.ts';
export {
  openResponseSigner,
  type RequestHeaders,
  type ResponseSigner,
} from '../features/fleet/keys/response-signer.ts';

export * from './errors.ts';
