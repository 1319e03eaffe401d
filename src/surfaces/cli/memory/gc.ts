/** `skein memory gc`: erases memories that were archived long ago. */
import { plural } from '../../../core/kernel/plural.ts';
import type { KeptMemory, MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../core/contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { PrintResult } from './output.ts';
import { bytes } from '../../shared/terminal.ts';
import { notErasedLine } from './forget.ts';
import { DAY_MS, done } from './outcomes.ts';

/**
 * Copies of the erased memories are kept (`copies: false`). A memory that consolidates several
 * archived ones counts as their copy, and must outlive them.
 */
export async function gc(
  opened: MemoryAccess,
  _words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const days = Number(flags.text('days') ?? 90);
  if (!(days >= 0)) {
    return usage(`--days ${flags.text('days')} is not a number of days`, '--days 90');
  }
  const old = await opened.archivedBefore(Math.max(0, Date.now() - days * DAY_MS));
  const notErased: KeptMemory[] = [];
  for (const id of old) {
    const answer = await opened.say(memory.EraseIntent, {
      id,
      reason: `archived for ${days} days`,
      copies: false,
    });
    // An erasure also removes archived duplicates, so this one may be gone already.
    if (!answer.ok && answer.reason !== 'not-found') {
      notErased.push({ id, reason: 'refused', message: answer.message });
    }
  }
  // `cut` compacts the log.
  await opened.settled({ cut: true });
  const { bytes: left } = await opened.stats();
  const erased = old.length - notErased.length;
  print({ schema: 'skein.memory-gc.v1', erased, days, bytes: left, notErased }, () => [
    old.length === 0
      ? `nothing was archived for more than ${plural(days, 'day')}; ${bytes(left)} in use`
      : `${plural(erased, 'memory', 'memories')} archived for more than ${plural(days, 'day')} erased; ${bytes(left)} in use`,
    ...notErased.map(notErasedLine),
  ]);
  return done(notErased.length === 0 ? 0 : 1);
}
