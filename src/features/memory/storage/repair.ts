/**
 * Handles damaged records of a memory's store: warns once for each, and asks the actor to derive a
 * damaged memory entry again from its signed log.
 */
import { memory } from '../../../core/contracts/index.ts';
import { warn } from '../../../platform/callbacks.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import type { StoredWrite, Telemetry } from '../../../core/ports/index.ts';
import { LoadIntent } from '../core/scopes/load-requests.ts';
import { askMemory } from '../ask.ts';

const DAMAGED_METRIC = 'skein_memory_damaged_records_total';

export function createDamageHandler(
  home: string,
  opened: Promise<OpenHost>,
  telemetry: Telemetry,
): (record: Pick<StoredWrite, 'table' | 'key'>) => void {
  const reported = new Set<string>();
  return ({ table, key }) => {
    const name = `${table}/${key}`;
    if (reported.has(name)) return;
    reported.add(name);
    telemetry.measure(DAMAGED_METRIC, 1);
    const advice =
      table === 'log' ? 'restore a backup, or sync with a replica' : 'it is rebuilt from the log';
    warn(`the record ${name} of the memory in ${home} is damaged and was not used: ${advice}`);
    if (table !== memory.ENGRAM_TABLE) return;
    // If the memory closes first, the next read reports the record again.
    opened
      .then((host) => host.say(LoadIntent, { damaged: key }, { source: host.address }))
      .catch(() => {});
  };
}

/** Makes recalls say that damaged records were found, because their results may lack a memory. */
export class DamageNotice {
  readonly #home: string;
  readonly #opened: Promise<OpenHost>;
  readonly #metrics: () => Readonly<Record<string, number>>;
  readonly #onDamaged: ReturnType<typeof createDamageHandler>;
  readonly #missing = new Set<string>();
  #hasWarned = false;

  constructor(
    home: string,
    opened: Promise<OpenHost>,
    metrics: () => Readonly<Record<string, number>>,
    onDamaged: ReturnType<typeof createDamageHandler>,
  ) {
    this.#home = home;
    this.#opened = opened;
    this.#metrics = metrics;
    this.#onDamaged = onDamaged;
  }

  /** Notes a memory that the search index has and the store lacks. */
  readonly onMissing = (id: string): void => void this.#missing.add(id);

  /** Returns a note for the `gaps` of a recall that has just run, or null. */
  async gap(): Promise<string | null> {
    const missing = [...this.#missing];
    this.#missing.clear();
    // The index can lag behind an erasure, so only the log tells whether a record should exist.
    for (const id of missing) {
      if ((await askMemory(await this.#opened, { ask: 'engram', id })) !== null) {
        this.#onDamaged({ table: memory.ENGRAM_TABLE, key: id });
      }
    }
    if ((this.#metrics()[DAMAGED_METRIC] ?? 0) === 0) return null;
    const gap =
      'changed or deleted records were found, so a memory may be missing: run skein verify --all';
    // A handler's `ctx.recall` does not return gaps.
    if (!this.#hasWarned) warn(`in the memory in ${this.#home}, ${gap}`);
    this.#hasWarned = true;
    return gap;
  }
}
