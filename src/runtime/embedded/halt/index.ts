/** Halts on one machine: the shared record of halt orders, the operator's key, a host's halt port, and the halt watcher. */
export {
  type Answers,
  type Appended,
  concerns,
  type HaltAck,
  HaltRecordError,
  HaltRegister,
  type HaltRegisterOptions,
  type Present,
} from './register.ts';
export { haltPort, type HaltPortOptions } from './port.ts';
export { followLeases, type FollowOptions, type Halted, holdLeases } from './lease-stream.ts';
export { openOperator, type Operator } from './operator.ts';
export { type HaltNotice, type HaltWatch, type HaltWatchActs, type HaltWatchSettings, watchHalts } from './watch.ts';
