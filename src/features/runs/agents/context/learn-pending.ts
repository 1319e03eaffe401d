/**
 * Moves pending entries into the shared memory store. An entry is a note that an agent proposed for
 * later tasks, or a reviewer's reason for objecting to a change. It waits in a file until the
 * outcome of its attempt is known, and is then either stored ("learned") or deleted.
 */
import { existsSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type Places, repositoryPlaces } from '../../../../runtime/embedded/places.ts';
import { readStore } from '../../../../runtime/embedded/store/reading.ts';
import { viewFromRecords } from '../../projection.ts';
import type { AgentMemory, RememberedMemory, RunView } from '../../types.ts';
import { pendingMemoryAction, noteUse, readPending, runsWithPending } from './pending-memories.ts';
import { repositoryMemory } from './repository-memory.ts';

/**
 * Processes the pending entries of a run. `view` returns the run's state, with the outcomes of its
 * attempts. An entry that fails stays pending and does not stop the others. The first error is
 * thrown at the end.
 */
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
    const { path, kind, task, author, text, tags = [] } = pending;
    const action = pendingMemoryAction(
      pending,
      tasks.find(({ spec }) => spec.id === task),
    );
    if (action === 'wait' || !existsSync(path)) continue;
    try {
      if (action === 'learn') {
        // Look for an entry with the same text first. The file name is passed to `learn` as an
        // idempotency key, but such a key expires after a day, and a crashed run may be reopened
        // later than that.
        const recalled = await memory
          .recall({ text, scopes: ['universal'], archived: true }, author)
          .catch(() => null);
        const id =
          recalled?.found.find((one) => one.text === text)?.id ??
          (await memory.learn(
            { text, scope: 'universal', tags: [kind, ...tags] },
            author,
            basename(path, '.json'),
          ));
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

/**
 * Processes the pending entries that a crash or an unavailable store left behind, in all runs but
 * `except`. Never rejects, because the next call retries.
 */
export async function learnLeftovers(
  repository: string,
  except: string | null = null,
): Promise<void> {
  const places = repositoryPlaces(repository);
  const memory = repositoryMemory(places.home);
  for (const run of runsWithPending(places)) {
    if (run !== except && !existsSync(suppliedMemoryMarker(places, run))) {
      await learnPending(places, run, memory).catch(() => {});
    }
  }
  await memory.close().catch(() => {});
}

/**
 * Returns the stored state of a run, or null if a process is still running it (`owner`). That
 * process stores the run's entries itself, and shows them in its summary.
 */
function endedView(places: Places, run: string): RunView | null {
  const { records, owner } = readStore(places.store(run));
  return owner === null ? viewFromRecords(records) : null;
}

/**
 * Returns the path of the marker file of a run that uses a caller-supplied memory store instead of
 * the repository's.
 */
export function suppliedMemoryMarker(places: Places, run: string): string {
  return join(places.runDirectory(run), 'memory-supplied');
}
