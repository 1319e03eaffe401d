/** For the commands that an agent runs in its clone, where they must use the run's memory instead of creating one. */
import { realPath, within } from '../../../runtime/embedded/paths.ts';

export { serveMemoryTools } from '../adapters/agents/memory/mcp-server.ts';
export { callMemoryTool } from '../adapters/agents/memory/tools.ts';

/** The memory socket of the attempt whose clone contains `cwd`: empty if it has none, and null outside a clone. */
export function attemptSocket(env: Readonly<Record<string, string | undefined>>, cwd: string): string | null {
  const { SKEIN_MEMORY_SOCKET: socket = '', SKEIN_WORKSPACE: clone = '' } = env;
  return clone !== '' && within(realPath(cwd) ?? cwd, realPath(clone) ?? clone) ? socket : null;
}
