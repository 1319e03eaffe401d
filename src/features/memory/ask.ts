/** Sends typed queries to the memory actor. */
import { memory } from '../../core/contracts/index.ts';
import { type ActorAsker, actorAsker } from '../../platform/ask.ts';
import type { MemoryQueries } from './core/index.ts';

export const askMemory: ActorAsker<MemoryQueries> = actorAsker(memory.MEMORY_ACTOR);
