/** Halts on one machine: the shared record of halt orders, the operator's key, a host's halt port, and the halt watcher. */
export {
  type AwaitedHaltLevels,
  type HaltAppendResult,
  mayBeAffectedByHalt,
  type HaltAck,
  HaltRecordError,
  HaltRegister,
  type HaltRegisterOptions,
  type HaltParticipant,
} from './register.ts';
export { haltPort, type HaltPortOptions } from './port.ts';
export { followLeases, type FollowOptions, type HaltResult, holdLeases } from './lease-stream.ts';
export { openOperator, type Operator } from './operator.ts';
export { type HaltNotice, type HaltWatch, type HaltWatchCallbacks, type HaltWatchSettings, watchHalts } from './watch.ts';
