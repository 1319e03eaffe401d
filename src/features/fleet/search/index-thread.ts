/**
 * The entry point of the worker thread that updates the message search index of an embedded fleet.
 * The thread exits once the fleet is quiet.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { workerData } from 'node:worker_threads';
import { embeddedSource } from '../inspect/source.ts';
import { indexInBackground } from './indexer.ts';

const PAUSE_MS = 2000;
const ENTRIES_MIN = 500; // the thread exits if the ledger grew by fewer entries during one pause

const { home, name } = workerData as { readonly home: string; readonly name: string };
const partition = embeddedSource(home, name)!.partitions[0]!;
for (
  let length = 0;
  (await partition.ledgerLength()) - length >= ENTRIES_MIN;
  await sleep(PAUSE_MS)
) {
  length = await partition.ledgerLength();
  await indexInBackground(partition);
}
