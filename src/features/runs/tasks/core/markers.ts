/**
 * Interprets the markers of a Markdown task: checkboxes, strikethrough, and section names such as
 * "Done".
 */
import type { State } from './draft.ts';

export interface Marked {
  /** The text between the brackets of the checkbox, or null if there is no checkbox. */
  readonly box: string | null;
  /** True for `- [ ]*`, which marks an optional task in Kiro's task lists. */
  readonly isOptional: boolean;
  readonly title: string;
  readonly state: State;
}

export function parseMarkers(line: string): Marked {
  const found = /^\[( {0,2}[xX]? {0,2}|.)\](?:(\\?\*)(?=\s)|(?![(:[]))\s*/.exec(line);
  const title = found === null ? line : line.slice(found[0].length);
  const box = found === null ? null : found[1]!.trim() || found[1]!.slice(0, 1);
  let state: State = 'open';
  if (
    box === 'x' ||
    box === 'X' ||
    (box === null && /^(?:✅|✔|\[done\]|done:)|(?:✅|[([]done[)\]])$/i.test(title))
  ) {
    state = 'done';
  } else if (box !== null && box !== ' ' && box !== '') {
    state = 'postponed';
  } else if (/^(?:~~[^~]+~~|<del>[^<]+<\/del>)(?:$|[\s_*]*[(—–-])/.test(title)) {
    state = 'cancelled';
  }
  return { box, isOptional: found?.[2] !== undefined, title, state };
}

/**
 * Classifies a section of a list without checkboxes by its title. Returns null if the title is not
 * recognised.
 */
export function sectionKind(title: string): 'tasks' | 'done' | 'prose' | null {
  const name = title
    .toLowerCase()
    .replace(/[^a-z]+/g, ' ')
    .trim();
  if (
    /^(?:(?:my|open|the) )?(?:tasks?(?: list)?|to ?dos?(?: list)?|plan|backlog|open|next(?: steps)?|steps|in progress)$/.test(
      name,
    )
  ) {
    return 'tasks';
  }
  if (/^(?:done|completed?|finished|closed|shipped)(?: tasks)?$/.test(name)) return 'done';
  return /^(?:notes?|overview|background|context|summary|introduction|goals?|non goals|out of scope|references|links|rules|constraints|conventions|open questions|risks|verification)$/.test(
    name,
  )
    ? 'prose'
    : null;
}
