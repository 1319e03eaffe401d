/** Verifying, explaining and forking what the ledgers record. */
export type { Explanation, FleetLedgers, EntryProofReport, ForkReport } from './types.ts';
export {
  verifyNamedLedger,
  findLedgerStores,
  MISSING_LEDGER_TEXT,
  verifyAllLedgers,
  hostStore,
} from './verify-all.ts';
export { explainRun } from './explain.ts';
export { explainMessage } from './explain-message.ts';
export { type PrunedHost, pruneHosts } from './prune.ts';
export { stateAt, writeFork } from './fork.ts';
export { type ClusterLedgers, proveInCluster, verifyCluster } from './verify-cluster.ts';
export { explainInCluster, pruneCluster } from './cluster.ts';
export { clusterLedgers, type LedgerSource, localLedgers, runningLedgers } from './sources.ts';
export { parseEntryBody, type ReadEntry, readEntry, searchLedgers } from './search.ts';
export { parsePolicyDecision } from './policy-decisions.ts';
export { formatEntry } from './entry-text.ts';
export type {
  Citation,
  Counted,
  EventKind,
  HaltAccount,
  Period,
  Postmortem,
} from './postmortem/types.ts';
export { localPostmortem } from './postmortem/local.ts';
export { clusterPostmortem } from './postmortem/in-cluster.ts';
export { verifyMemories, withMemories, withMemoryRecords } from './verify-memory.ts';
export { isUndamaged, keepLocalCheckpoints, keepReported } from './saved-checkpoints.ts';
export type {
  findMeshStores,
  meshStorePath,
} from '../../migrations/operations/ledger/mesh-stores.ts';
export type {
  isMeshBackup,
  MeshRecords,
  readMeshBackup,
  readMeshStore,
  StoredConflict,
} from '../../migrations/operations/ledger/mesh-records.ts';
