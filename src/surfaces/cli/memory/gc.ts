/** `skein memory gc`: erases memories that were archived long ago. */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { Say } from './output.ts';
import { bytes, plural } from '../../shared/terminal.ts';
import { DAY_MS, done, refused } from './outcomes.ts';

/** What was put away long enough ago is erased everywhere: its words go, that there was something stays provable. */
export async function gc(opened: MemoryAccess, _words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const days = Number(flags.text('days') ?? 90);
  if (!(days >= 0)) return usage(`--days ${flags.text('days')} is not a number of days`, '--days 90');
  const old = await opened.archivedBefore(Math.max(0, Date.now() - days * DAY_MS));
  for (const id of old) {
    // oxlint-disable-next-line no-await-in-loop -- each is an operation of its own
    const answer = await opened.say(memory.EraseIntent, { id, reason: `archived for ${days} days` });
    if (!answer.ok && answer.reason !== 'not-found') return refused(answer); // an erasure takes the duplicates with it
  }
  await opened.settled({ cut: true });
  const { bytes: left } = await opened.stats();
  return done(
    say({ schema: 'skein.memory-gc.v1', erased: old.length, days, bytes: left }, () => [
      old.length === 0
        ? `nothing was archived for more than ${plural(days, 'day')}; ${bytes(left)} in use`
        : `${plural(old.length, 'memory', 'memories')} archived for more than ${plural(days, 'day')} erased; ${bytes(left)} in use`,
    ]),
  );
}
