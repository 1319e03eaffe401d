/**
 * Lets indexes that are derived from the memories tell whether they are current. Each commit that
 * changes a memory also stores a position: a token that no other commit has, in any copy of the
 * store. An index that saved the same position is up to date.
 */
import { randomBytes } from 'node:crypto';
import { memory } from '../../../../core/contracts/index.ts';
import type { RecordWrite, Store, StoredWrite } from '../../../../core/ports/index.ts';

const POSITION = {
  actor: 'memory-index',
  table: 'position',
  key: memory.ENGRAM_TABLE,
  version: 1,
} as const;

/** Derived data that is notified of the store's commits. Its methods must not throw. */
export interface Follower {
  /** Called when the store is opened or reloaded. `position` is null if it has none yet. */
  opened(position: string | null): void;
  /**
   * Called with the writes to the table of memories, once they are durable and before the host is
   * told.
   */
  committed(writes: readonly RecordWrite[], position: string): void;
}

/** The position among a store's records, or null if it has none yet. */
export function findPosition(records: readonly StoredWrite[]): string | null {
  const stored = records.find(({ actor }) => actor === POSITION.actor);
  return stored === undefined ? null : String(JSON.parse(stored.value));
}

/** Wraps a store so that it records positions and notifies the followers. */
export function trackPosition(store: Store, followers: readonly Follower[]): Store {
  // A random prefix, new each time the store is opened, which makes positions unique across copies
  // of the store.
  let session = '';
  let hasPosition = false;
  return {
    survives: store.survives,
    open(done, cold) {
      store.open((error, opened) => {
        if (opened === null) return done(error, null);
        const position = findPosition(opened.records);
        session = randomBytes(9).toString('base64url');
        hasPosition = position !== null;
        for (const each of followers) each.opened(position);
        done(error, {
          ...opened,
          records: opened.records.filter(({ actor }) => actor !== POSITION.actor),
        });
      }, cold);
    },
    commit(commit, done) {
      const writes = commit.writes.filter(
        ({ actor, table }) => actor === memory.MEMORY_ACTOR && table === memory.ENGRAM_TABLE,
      );
      if (writes.length === 0 && hasPosition) return store.commit(commit, done);
      hasPosition = true;
      const position = `${session}.${commit.sequence}`;
      store.commit(
        { ...commit, writes: [...commit.writes, { ...POSITION, value: `"${position}"` }] },
        (error, sequence) => {
          if (error === null) for (const each of followers) each.committed(writes, position);
          done(error, sequence);
        },
      );
    },
    readRecords: (queries, done) => store.readRecords(queries, done),
    close: (done) => store.close(done),
  };
}
