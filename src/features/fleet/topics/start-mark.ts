/**
 * A fleet without a position is either new to its source, or was restored from before the source
 * first connected. The broker's offset is right for the first, but would make the second skip
 * records. So a source leaves a *mark* beside that offset, which says where it first started.
 */
import type { SourceStart } from '../core/index.ts';
import type { SourceSession } from './source-session.ts';

export function formatMark({ offset, isInherited }: SourceStart): string {
  return `skein ${isInherited ? 'inherited' : 'start'}=${offset}`;
}

export function parseMark(text: string | null | undefined): SourceStart | undefined {
  const match = /^skein (start|inherited)=(\d{1,15})$/.exec(text ?? '');
  return match === null
    ? undefined
    : { offset: Number(match[2]), isInherited: match[1] === 'inherited' };
}

/**
 * Describes the gap of a fleet whose backup is older than an inherited start. `place` names that
 * start.
 */
export function describeInheritedGap(place: string): string {
  return `the fleet was restored from before it stored this position, and continues at ${place}. Earlier records that it read after the backup are missing`;
}

/**
 * Call before a source that has neither a position nor a mark skips to the latest record. Only in a
 * fleet's first run is it certain that the source is new: a restore can undo a position, and a mark
 * can expire.
 */
export async function reportSkipToLatest({ positions, reportGap }: SourceSession): Promise<void> {
  if (await positions.hasRunBefore()) {
    await reportGap(
      'it has no position, and starts at the latest record. If the fleet was restored from before this source first connected, the records since then are missing. If the source is new, drop this dead letter',
    );
  }
}
