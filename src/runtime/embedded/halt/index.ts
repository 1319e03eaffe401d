/**
 * Halts on one machine: the shared record of halt orders, the operator's key, a host's halt port,
 * and the halt watcher.
 */
export {
  type HaltAppendResult,
  mayBeAffectedByHalt,
  type HaltAck,
  HaltRecordError,
  HaltRegister,
  type HaltParticipant,
} from './register.ts';
export { haltPort } from './port.ts';
export { followLeases, type HaltResult, holdLeases } from './lease-stream.ts';
export { openOperator, type Operator } from './operator.ts';
export { type HaltWatch, watchHalts } from './watch.ts';
