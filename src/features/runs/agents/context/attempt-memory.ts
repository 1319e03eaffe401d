/**
 * Support for the memory commands that an agent runs inside its clone. They must connect to the
 * run's memory instead of creating a new one there.
 */
import { realPath, within } from '../../../../runtime/embedded/paths.ts';

export { serveMemoryTools } from '../io/memory/mcp-server.ts';
export { callMemoryTool } from '../io/memory/tools.ts';

/**
 * Returns the memory socket of the attempt whose clone contains `cwd`. Returns '' if the attempt
 * has none, and null outside a clone.
 */
export function attemptSocket(
  env: Readonly<Record<string, string | undefined>>,
  cwd: string,
): string | null {
  const { SKEIN_MEMORY_SOCKET: socket = '', SKEIN_WORKSPACE: clone = '' } = env;
  return clone !== '' && within(realPath(cwd) ?? cwd, realPath(clone) ?? clone) ? socket : null;
}
