/** Adapters between programs written for `openShard` and fleets, one for each direction. */
export { capabilityContract, shardFromDefinition } from './from-definition.ts';
export { offerFromFleet } from './from-fleet.ts';
