/** Learns the pending memories whose attempt has been decided, and deletes those that will never be learned. */
import { existsSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type Places, placesOf } from '../../../runtime/embedded/places.ts';
import { readStore } from '../../../runtime/embedded/store/reading.ts';
import { viewOf } from '../projection.ts';
import type { AgentMemory, RememberedMemory, RunView } from '../types.ts';
import { fateOf, noteUse, readPending, runsWithPending } from './pending-memories.ts';
import { repositoryMemory } from './repository-memory.ts';

/** What fails stays pending and does not stop the others; the first error is thrown at the end. */
export async function learnPending(
  places: Places,
  run: string,
  memory: AgentMemory,
  view: () => RunView | null = () => endedView(places, run),
  onLearned: (learned: RememberedMemory) => void = () => {},
): Promise<void> {
  const all = readPending(places, run);
  const tasks = all.length === 0 ? [] : (view()?.tasks ?? []);
  const failures: unknown[] = [];
  for (const pending of all) {
    const { path, kind, task, author, text } = pending;
    const fate = fateOf(
      pending,
      tasks.find(({ spec }) => spec.id === task),
    );
    if (fate === 'wait' || !existsSync(path)) continue;
    try {
      if (fate === 'learn') {
        // An idempotency key expires after a day, and a run that crashed may be opened later than that.
        const same = await memory.recall({ text, scopes: ['universal'], archived: true }, author).catch(() => null);
        const id =
          same?.found.find((one) => one.text === text)?.id ??
          (await memory.learn({ text, scope: 'universal', tags: [kind] }, author, basename(path, '.json')));
        noteUse(places, run, [id]);
        onLearned({ id, task, author, text });
      }
      rmSync(path, { force: true });
    } catch (error) {
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
}

/** Catches up on the runs, other than `except`, that died or found the memory unavailable. Never fails: the next call tries again. */
export async function learnLeftovers(repository: string, except: string | null = null): Promise<void> {
  const places = placesOf(repository);
  const memory = repositoryMemory(places.home);
  for (const run of runsWithPending(places))
    if (run !== except && !existsSync(suppliedMark(places, run))) await learnPending(places, run, memory).catch(() => {});
  await memory.close().catch(() => {});
}

/** Null for a live run, which learns by itself and shows the result in its summary. */
function endedView(places: Places, run: string): RunView | null {
  const { records, owner } = readStore(places.store(run));
  return owner === null ? viewOf(records) : null;
}

/** The file that marks a run whose memories belong to another memory than the repository's. */
export function suppliedMark(places: Places, run: string): string {
  return join(places.runDirectory(run), 'memory-supplied');
}
