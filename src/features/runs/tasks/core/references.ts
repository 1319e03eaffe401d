/**
 * Finds the dependencies that a task states in prose: `(depends on T001, T002)`, `Blocked by #12`,
 * `(after step 2)`.
 */
import type { Reference } from './draft.ts';

/**
 * Matches the words that introduce dependencies. Group 1 is a phrase such as `depends on`, group 2
 * a label such as `Dependencies:`, and group 3 an ambiguous word such as `after`.
 */
const PHRASE =
  /\b(depends (?:up)?on|depending on|blocked by)[*_:\s]{1,8}|(?:\(|^[\s*_+-]{0,40})(depends|dependencies|prerequisites?)[*_]{0,2}:[*_\s]{0,8}|(?:\(|^[\s*_+-]{0,40}|\b(?=\w+ (?:#\d|T\d{3}|(?:task|step) \d)))(after|requires|needs)[*_:\s]{1,8}/gim;
const NAME =
  /^(?:(?:tasks?|steps?|issues?|items?|story|stories) )?[`*[]{0,2}(#?[\w-]+(?:\.[\w-]+)*)[`*\]]{0,2}/i;
const SEPARATOR = /^(?: ?, ?(?:and )?| and | ?[&+] ?| (?=#))/;
const RANGE = /^T(\d{3,4}) ?(?:[-–]|to|through) ?T(\d{3,4})/;
const NAMES_MAX = 256; // the most dependencies that a task can have

/**
 * Returns the names that follow each such phrase. A name that may not be a task at all is marked
 * `tentative`, so that the user is not told if no task has that name.
 */
export function referencesIn(text: string): Reference[] {
  const found: Reference[] = [];
  for (const phrase of text.matchAll(PHRASE)) {
    const start = phrase.index + phrase[0].length;
    const before = text.slice(Math.max(0, phrase.index - 12), phrase.index);
    if (/\b(?:not|longer|never) $/i.test(before)) continue;
    const isLabel = phrase[0].includes(':') || phrase[0].startsWith('(') || before.endsWith('(');
    const isCertain = phrase[3] === undefined && isLabel;
    let rest = text.slice(start, start + 4_000).split('\n', 1)[0]!;
    for (let count = 0; count < NAMES_MAX; count++) {
      const range = RANGE.exec(rest);
      const name = range ?? NAME.exec(rest);
      if (name === null || /^(?:none|nothing|n|-)$/i.test(name[1]!)) break;
      rest = rest.slice(name[0].length);
      if (range !== null) {
        found.push(...expandRange(range[1]!, range[2]!));
      } else {
        const isId =
          /^(?:#\d+|T\d{3,4}[a-z]?|[A-Z][A-Z0-9]+-\d+)$/.test(name[1]!) ||
          /^(?:tasks?|steps?|story|stories) \d/i.test(name[0]);
        // Accept a name that does not look like an id only if a separator or the end of the line
        // follows. In `after 3 retries` and `depends on parser speed`, the first word is not a
        // task.
        if (isId || /^ ?(?:[,;.)&+_*]|and |$)/.test(rest)) {
          if (isId || isLabel || phrase[1] !== undefined) {
            found.push({ name: name[1]!, tentative: !isId && !isCertain });
          }
        } else if (isCertain) {
          found.push({ name: `${name[0]}${rest.split(/[,;)]/, 1)[0]!}`.trim() });
        }
      }
      const separator = SEPARATOR.exec(rest);
      if (separator === null) break;
      rest = rest.slice(separator[0].length);
    }
  }
  return found;
}

function expandRange(first: string, last: string): Reference[] {
  const length = Math.max(1, Number(last) - Number(first) + 1);
  return Array.from({ length }, (_, i) => ({
    name: `T${String(Number(first) + i).padStart(first.length, '0')}`,
  }));
}
