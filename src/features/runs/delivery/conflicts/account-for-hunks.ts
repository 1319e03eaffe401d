/**
 * Describes the hunks that a resolution may have lost, each with its agent's answer. This runs off
 * the host's event loop.
 */
import type { work } from '../../contracts/index.ts';
import type { HunkAnswer } from '../../contracts/accounted-hunks.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { truncate, truncateAfter } from '../../../../core/kernel/truncate.ts';
import { findAnswer } from './answers.ts';
import { type FileVersions, findSuspects, parseFile, type Suspect } from './lost-work.ts';
import type { Side } from './side-diff.ts';

export interface AccountInput {
  readonly files: readonly FileVersions[];
  readonly answers?: work.Answers | undefined;
}

const HUNKS_MAX = 20;
const LINES_QUOTED = 12;
const LINE_CHARS_MAX = 200;
const SIDE_NAMES: Readonly<Record<Side, string>> = { own: 'this task', other: 'the other change' };

export function accountForHunks({ files: versions, answers }: AccountInput): work.LostWork[] {
  const files = versions.map(parseFile);
  const suspects = findSuspects(files);
  const described = suspects.slice(0, HUNKS_MAX).map((suspect): work.LostWork => {
    const { side, path } = suspect;
    const id = identify(suspect);
    // The numbers are those that the agent was given, because restoring one hunk would change those
    // of the others.
    const number = (answers?.asked.indexOf(id) ?? -1) + 1;
    const answer = number === 0 ? undefined : findAnswer(files, suspect, number, answers!.messages);
    return {
      summary: `${path}: the resolution undoes an edit of ${SIDE_NAMES[side]}`,
      lines: quoteLines(suspect),
      hunk: { id, side, path },
      ...(answer && { answer: shorten(answer) }),
    };
  });

  const rest = suspects.slice(HUNKS_MAX).map(({ path }) => path);
  if (rest.length === 0) return described;
  const paths = truncate([...new Set(rest)].join(', '), 400, '');
  return [...described, { summary: `it undoes ${rest.length} more edits, in ${paths}`, lines: [] }];
}

function identify({ side, path, added, removed }: Suspect): string {
  const keys = [added, removed].map((lines) => lines.map(({ block, key }) => [block, key]));
  return sha256Hex(JSON.stringify([side, path, keys])).slice(0, 12);
}

/** As in a diff that would restore the hunk. */
function quoteLines({ missing, returned }: Suspect): string[] {
  const quote = (sign: string, lines: Suspect['missing']): string[] =>
    [...new Map(lines.map(({ number, text }) => [number, text])).values()].map((text) =>
      shortLine(sign + text),
    );
  const lines = [...quote('-', returned), ...quote('+', missing)];
  const more = lines.length - LINES_QUOTED;
  return more > 0 ? [...lines.slice(0, LINES_QUOTED), `and ${more} more lines`] : lines;
}

function shorten(answer: HunkAnswer): HunkAnswer {
  return 'dropped' in answer
    ? { dropped: shortLine(answer.dropped) }
    : { replacement: shortLine(answer.replacement) };
}

function shortLine(text: string): string {
  return truncateAfter(text, LINE_CHARS_MAX, '...');
}
