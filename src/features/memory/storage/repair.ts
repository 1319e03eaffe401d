/**
 * Handles damaged records of a memory's store: warns once for each, and asks the actor to derive a damaged memory entry again
 * from its signed log.
 */
import { memory } from '../../../core/contracts/index.ts';
import { warn } from '../../../platform/callbacks.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import type { StoredWrite, Telemetry } from '../../../core/ports/index.ts';
import { LoadIntent } from '../core/load-requests.ts';

export function createDamageHandler(
  home: string,
  opened: Promise<OpenHost>,
  telemetry: Telemetry,
): (record: StoredWrite) => void {
  const reported = new Set<string>();
  return ({ table, key }) => {
    const name = `${table}/${key}`;
    if (reported.has(name)) return;
    reported.add(name);
    telemetry.measure('skein_memory_damaged_records_total', 1);
    const advice = table === 'log' ? 'restore a backup, or sync with a replica' : 'it is rebuilt from the log';
    warn(`the record ${name} of the memory in ${home} is damaged and was not used: ${advice}`);
    if (table !== memory.ENGRAM_TABLE) return;
    // If the memory closes first, the next read reports the record again.
    opened.then((host) => host.say(LoadIntent, { damaged: key }, { source: host.address })).catch(() => {});
  };
}
