/** `skein memory forget ID`: erases one memory. */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../contracts/index.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { Say } from './output.ts';
import type { Target } from './targets.ts';
import { plural } from '../../shared/terminal.ts';
import { done, ID, noId, noMemory, refused, tryWith } from './outcomes.ts';

/** Erases it in every memory that has it. One that cannot be asked fails the command, because it may have it. */
export async function forget(targets: readonly Target[], id: string, say: Say): Promise<Outcome<ExitCode>> {
  if (!ID.test(id)) return noId(id);
  const erase = async (opened: MemoryAccess): Promise<Outcome<readonly string[] | null>> => {
    const answer = await opened.say(memory.EraseIntent, { id, reason: 'forgotten by a person' });
    if (!answer.ok) return answer.reason === 'not-found' ? { ok: true, value: null } : refused(answer);
    await opened.settled(); // what it was consolidated from goes too
    return { ok: true, value: answer.kept ?? [] };
  };
  const results = await Promise.all(targets.map((target) => tryWith(target, erase)));
  const erased = results.flatMap((result) => (result.ok && result.value !== null ? [result.value] : []));
  const failed = results.find((result) => !result.ok);
  if (failed !== undefined) {
    const details =
      erased.length === 0 ? [] : [`${id} was erased from ${plural(erased.length, 'other memory', 'other memories')}`];
    return { ok: false, problem: { ...failed.problem, details } };
  }
  if (erased.length === 0) return noMemory(id);
  const kept = [...new Set(erased.flat())];
  return done(
    say({ schema: 'skein.memory-forgotten.v1', id, kept }, () => [
      `forgot ${id}; other replicas of its scope forget it at the next sync`,
      ...kept.map(
        (each) => `${each} has the same text and was kept because other memories depend on it: skein memory forget ${each}`,
      ),
    ]),
  );
}
