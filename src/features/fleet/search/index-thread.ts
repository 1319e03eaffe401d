/** Entry of the thread that indexes the messages of an embedded fleet. It ends when the fleet has become quiet. */
import { setTimeout as sleep } from 'node:timers/promises';
import { workerData } from 'node:worker_threads';
import { embeddedSource } from '../inspect/source.ts';
import { indexInBackground } from './indexer.ts';

const PAUSE_MS = 2000;
const ENTRIES_MIN = 500; // in one pause

const { home, name } = workerData as { readonly home: string; readonly name: string };
const partition = embeddedSource(home, name)!.partitions[0]!;
/* oxlint-disable no-await-in-loop -- polling */
for (let length = 0; (await partition.ledgerLength()) - length >= ENTRIES_MIN; await sleep(PAUSE_MS)) {
  length = await partition.ledgerLength();
  await indexInBackground(partition);
}
