/**
 * Until 0.3.0, a host loaded all its dead letters, kept no index of them, and noted a requested
 * retry only in the letter. This reads the letters in pages, and writes their index entries and
 * marks. The index counts as complete only with the last page, so a migration that is killed starts
 * again.
 */
import { host } from '../../../core/contracts/index.ts';
import { HOST_RECORD_VERSION } from '../../../core/host/batch.ts';
import { type DeadLetters, LETTERS, parseLetter } from '../../../core/host/dead-letters.ts';
import type { OnRecords } from '../../../core/host/dedupe.ts';
import type { StoreQuery } from '../../../core/ports/index.ts';

const PAGE = 200;

interface Indexing {
  readonly letters: DeadLetters;
  read(query: StoreQuery, onRecords: OnRecords): void;
  onRetryRequested(key: string): void;
  onComplete(): void;
}

/** Calls `onComplete` at once if the store has an index. */
export function indexLetters(indexing: Indexing): void {
  if (indexing.letters.index.exists) return indexing.onComplete();
  indexing.letters.isIndexing = true;
  indexPage(indexing, undefined);
}

function indexPage(indexing: Indexing, after: string | undefined): void {
  const { letters } = indexing;
  indexing.read(
    { ...LETTERS, prefix: '', limit: PAGE, ...(after === undefined ? {} : { after }) },
    (records, _, batch) => {
      for (const record of records) {
        const letter = parseLetter(record);
        letters.index.add(letter, batch);
        if (letter.retry !== true || letters.marked.has(letter.key)) continue;
        indexing.onRetryRequested(letter.key);
        batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, host.DEAD_MARK_TABLE, letter.key, 'retry');
      }
      if (records.length === PAGE) return indexPage(indexing, records.at(-1)!.key);

      letters.isIndexing = false;
      if (after !== undefined || records.length > 0) letters.index.markComplete(batch);
      indexing.onComplete();
    },
  );
}
