/** `skein/client`: call a fleet that runs in another process. */

// # Client
export { connectFleet, type ConnectOptions, type FleetClient } from './features/fleet/client.ts';
export type { Receipt, MessageId, ResultOptions, SendOptions, SignalOptions } from './features/flow/index.ts';
export type * from './message-types.ts';

export * from './contracts-and-errors.ts';
