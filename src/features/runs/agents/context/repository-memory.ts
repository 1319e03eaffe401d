/**
 * Gives coding agents access to the repository's memory. It is opened lazily, only when it may have
 * something to recall or there is something to store.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { readStore } from '../../../../runtime/embedded/store/reading.ts';
import { hasMemory, MEMORY_REALM } from '../../../memory/location.ts';
import type { MemoryAccess } from '../../../memory/remote.ts';
import { listMemories } from '../../../memory/list-memories.ts';
import type { AgentMemory } from '../../types.ts';

/** If this process opened the memory store, it closes the store after this long without a call. */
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
    async recall(request, reader, accepts) {
      if (!hasSharedScope(home)) return { found: [], gaps: [] };
      const { found, gaps } = await (
        await connect()
      ).recall(request, { agent: `agent:${MEMORY_REALM}/${reader}` });
      return { found: found.filter(({ why }) => accepts?.(why) !== false), gaps };
    },
    async learn(request, author, key) {
      const answer = await (
        await connect()
      ).say(memory.LearnIntent, request, `agent:${MEMORY_REALM}/${author}`, key);
      if (!answer.ok) throw new Error(answer.message);
      return answer.id!;
    },
    close: async () => (await connection)?.close(),
  };
}

/**
 * Whether the store has a scope that coding agents can read: any scope but the private one of an
 * `agent/...` that is not a coding agent. Most stores have only the timings of runs and a person's
 * private notes.
 */
function hasSharedScope(home: string): boolean {
  if (!hasMemory(home)) return false;
  const stored = listMemories(home).find(({ host }) => host === null);
  // An encrypted store must be opened to tell, and opening also reports any error.
  if (stored === undefined || stored.isEncrypted) return true;
  return readStore(stored.store, [[memory.MEMORY_ACTOR, 'scope']]).records.some(
    ({ key }) => !/^agent\/(?!coding\/)/.test(key),
  );
}
