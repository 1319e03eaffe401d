/** The room `flow`: agents that work by contracts, each message done once. */
export { type Decided, decideRelease, type Release, type Tally } from './canary.ts';
export { type AgentPayload, type FlowQuestion, FlowRoom, type FlowRoomOptions, type SaidOutside } from './flow-room.ts';
export { FLOW_ROOM, type FlowAgent, type FlowPlan, misfits, type NextEdition, WHOLE } from './plan.ts';
export { findUnsaid, type FlowMessage, type Said } from './speech.ts';
export { type AgentStatus, type Counts, type FlowStatus, placesLeft, readStatus } from './status.ts';
