/** Shared agent memory: learning, recall, sharing and sync. */
export {
  AUTHOR,
  Memory,
  dropScope,
  forgetMemory,
  isOfAnother,
  type MemoryIdentity,
  memoryIdentity,
  type MemoryPlan,
  MemoryRefused,
  type MemoryStats,
  openMemory,
  personAgent,
  type Placing,
  rekeyMemory,
  type Sharing,
  sharing,
  committedRecords,
} from './open.ts';
export { hasMemory, MEMORY_REALM } from './location.ts';
export { type Card, readCard } from './card.ts';
export { compareWithCheckpoint, memoryCheckpoint } from './checkpoint.ts';
export { type StreamSync, syncOverStream } from './stream-sync.ts';
