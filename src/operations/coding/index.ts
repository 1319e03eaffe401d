/** Coding agents as agents of a fleet. */
export { type CodingAgent, codingAgent } from './agent.ts';
export type { CodingAgentOptions } from './options.ts';
export type { CodingRequest, CodingVerdict } from './contract.ts';
