/** The room `fleet`: one shard of a fleet, as a state machine. */
export { type FleetRoomOptions, FleetRoom, type FleetView } from './fleet-room.ts';
export { GROWTH, type GrowthRules } from './meta-loop.ts';
export { FLEET_TIMING, type FleetTiming, type Turn } from './turn.ts';
