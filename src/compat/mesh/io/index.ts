/** The exports of the mesh's I/O layer: the worker threads that run its agents, and the types of the user's `work` module. */
export { meshHostName, MESH_REALM, meshAddress } from './membership.ts';
export { nextContext, type ReplayPayload, contextText } from './context.ts';
export type { WorkInProgress } from './module-calls.ts';
export { usualMs, type WorkName, type AgentActions, type AgentCall, type AgentProgram } from './work.ts';
export { AgentHosts } from './agent-hosts.ts';
export type { HostFigures } from './host-thread.ts';
export type { Mix, Traffic, TrafficActor } from './traffic.ts';
