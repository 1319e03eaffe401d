/** `skein/member`: join a fleet's mesh over WebSocket, from any runtime. It loads no module of Node and no dependency. */

// # Remote members
export { connectMember } from './features/fleet/remote/connect.ts';
export type { ConnectMemberOptions, MemberContract, MemberPayload, MemberResult } from './features/fleet/remote/types.ts';
export type { AnswerContext, JoinedMesh } from './features/fleet/mesh/join-types.ts';
export type { ActionContext } from './features/flow/index.ts';

export * from './errors.ts';
