/** The protocol of named members, as three deterministic state machines: the root, a sector coordinator and a member host. */
export type * from './machines.ts';
export type { Frame, MeshFailure } from './messages.ts';
export type * from './types.ts';
