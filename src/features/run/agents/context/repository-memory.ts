/**
 * Gives coding agents access to the repository's memory. It is opened lazily, only when it may have something to recall or there
 * is something to store.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { readStore } from '../../../../runtime/embedded/store/reading.ts';
import { hasMemory, MEMORY_REALM } from '../../../memory/location.ts';
import type { MemoryAccess } from '../../../memory/remote.ts';
import { listMemories } from '../../../memory/list-memories.ts';
import type { AgentMemory } from '../../types.ts';

const IDLE_MS = 1000;

export function repositoryMemory(home: string): AgentMemory & { close(): Promise<void> } {
  let connection: Promise<MemoryAccess> | null = null;
  const connect = (): Promise<MemoryAccess> =>
    (connection ??= import('../../../memory/connection.ts')
      .then(({ reachMemory }) => reachMemory({ home }, IDLE_MS))
      .catch((error: unknown) => {
        connection = null;
        throw error;
      }));
  return {
    async recall(request, reader) {
      if (!hasSharedScope(home)) return { found: [], gaps: [] };
      return (await connect()).recall(request, { agent: `agent:${MEMORY_REALM}/${reader}` });
    },
    async learn(request, author, key) {
      const answer = await (await connect()).say(memory.LearnIntent, request, `agent:${MEMORY_REALM}/${author}`, key);
      if (!answer.ok) throw new Error(answer.message);
      return answer.id!;
    },
    close: async () => (await connection)?.close(),
  };
}

/**
 * Whether the memory has a scope that coding agents can read. Most have only the timings of runs and a person's private notes.
 */
function hasSharedScope(home: string): boolean {
  if (!hasMemory(home)) return false;
  const stored = listMemories(home).find(({ host }) => host === null);
  if (stored === undefined || stored.isEncrypted) return true; // cannot tell without opening it, which also reports any error
  return readStore(stored.store, [[memory.MEMORY_ROOM, 'scope']]).records.some(({ key }) => !/^agent\/(?!coding\/)/.test(key));
}
