/**
 * Keeps a view of memories current. Such a view cannot simply poll, because reading a memory that
 * no process has open writes to its ledger. It polls the memory's version instead.
 */
import type { Resource } from '../resources.ts';
import { endpoint, type Page, type Schema, useAllPages, useEffect, useRef } from '../ui.ts';

const VERSION_POLL_MS = 3000;

/** Lists the memories of the state directory, with their present versions. */
export function useMemories(): Resource<Page<Schema<'Memory'>>> {
  return useAllPages(endpoint('/memories', { limit: 500 }), VERSION_POLL_MS);
}

/**
 * Calls `reload` whenever the version changes. The first known version counts too, because it may
 * be newer than the data.
 */
export function useReloadOnChange(version: string | null | undefined, reload: () => void): void {
  const seen = useRef(version);
  useEffect(() => {
    if (version !== seen.current) reload();
    seen.current = version;
  }, [version]);
}
