/** Fleets: one definition that composes a flow, a memory and a shard, and the clients of a running one. */
export { describeFleetApi } from './asyncapi.ts';
export { isFleet } from './brand.ts';
export { connectFleet, type ConnectOptions, type FleetClient } from './client.ts';
export type { ComposedFleet, FleetServices } from './types.ts';
export type { ClusterEvent, ClusterOptions, Labels } from './cluster/options.ts';
export { fleet } from './definition.ts';
export { type HealthServer, type Readiness, serveFleetHealth } from './health.ts';
export type { Caller, RecallStore } from './recall.ts';
export type { RemoteCalls } from './remote-calls.ts';
export { ClockReport, type Schedule, type Timetable } from './schedules.ts';
export { consume, type SubscribeOptions, type Subscriber } from './subscriptions.ts';
export type { FleetDefinition, FleetEvent, FleetOptions, OpenFleetOptions, RunningFleet } from './types.ts';
export { compareUnderFaults, type Comparison, generateInputs, type SimulatedInput } from './testing/compare.ts';
export type { SignalState } from './wire.ts';
