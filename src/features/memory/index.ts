/** Shared agent memory: learning, recall, sharing and sync. */
export { AUTHOR, type MemoryIdentity, memoryIdentity } from './keys.ts';
export { Memory, type MemoryStats, type Placing } from './client.ts';
export { openMemory } from './open.ts';
export { type Sharing, sharing } from './sharing.ts';
export { dropScope, forgetMemory, rekeyMemory, committedRecords } from './maintenance.ts';
export { isOfAnother, personAgent } from './names.ts';
export { MemoryRefused } from './errors.ts';
export type { MemoryOptions, MemoryPlan } from './options.ts';
export { hasMemory, MEMORY_REALM } from './location.ts';
export { type Card, readCard } from './card.ts';
export { compareWithCheckpoint, memoryCheckpoint } from './checkpoint.ts';
export { type StreamSync, syncOverStream } from './stream-sync.ts';
export { connectMemory, type MemoryAccess } from './remote.ts';
export { hostNames, listMemories, type StoredMemory } from './stored.ts';
