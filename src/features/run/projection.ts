/** The latest value of every committed record of a run, for surfaces: fed only after a commit is durable, read without asking the room. */
import type { RecordWrite } from '../../core/ports/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import * as work from '../../core/contracts/work.ts';
import type { RunView } from './types.ts';

export class RunProjection {
  #run: work.RunRecord | null = null;
  #tasks = new Map<string, work.TaskRecord>();
  #probes = new Map<string, work.ProbeRecord>();
  /** Grows with every change; equal numbers mean equal views. */
  changes = 0;

  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) {
      this.#run = null;
      this.#tasks.clear();
      this.#probes.clear();
    }
    for (const write of writes) {
      if (write.room !== work.WORK_ROOM) continue;
      this.changes += 1;
      const record = write.value === null ? null : recordOf(write.table, write.key, write.value);
      if (write.table === 'run') this.#run = record as work.RunRecord | null;
      else if (write.table === 'probe') put(this.#probes, write.key, record as work.ProbeRecord | null);
      else put(this.#tasks, write.key, record as work.TaskRecord | null);
    }
  }

  get phase(): work.RunPhase | undefined {
    return this.#run?.phase;
  }

  /** null until a run was begun. */
  view(): RunView | null {
    if (this.#run === null) return null;
    const inOrder = <T extends { readonly order: number }>(rows: Map<string, T>): T[] =>
      [...rows.values()].toSorted((a, b) => a.order - b.order);
    return { run: this.#run, tasks: inOrder(this.#tasks), probes: inOrder(this.#probes) };
  }
}

/** What these records come to; null where no run began. Throws `StoreError` where one of them is damaged. */
export function viewOf(records: readonly RecordWrite[]): RunView | null {
  const projection = new RunProjection();
  projection.apply(records, true);
  return projection.view();
}

function put<T>(rows: Map<string, T>, key: string, record: T | null): void {
  if (record === null) rows.delete(key);
  else rows.set(key, record);
}

/** Whoever has the file can write anything in it: what is not even the record of this name is damage, and said so. */
function recordOf(table: string, key: string, value: string): unknown {
  try {
    const record = JSON.parse(value) as Partial<work.TaskRecord> & { readonly spec: Record<string, unknown> };
    const { id, run, name } = record.spec;
    if ((id ?? run ?? name) === key && (table !== 'task' || Array.isArray(record.attempts))) return record;
  } catch {
    // it is none
  }
  throw new StoreError('corrupt', `the record of ${table} ${key} is damaged`);
}
