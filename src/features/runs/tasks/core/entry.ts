/**
 * Reads one task that is written as text: a title line with optional attributes in parentheses, and
 * the lines below it.
 */
import {
  hasOpenAttributes,
  mentionsAttribute,
  takeAttributes,
  UNREAD_ATTRIBUTE,
} from './attributes.ts';
import {
  Diagnostics,
  type Draft,
  type Fields,
  newDraft,
  type State,
  withoutControls,
} from './draft.ts';
import { outdent } from './outline.ts';
import { referencesIn } from './references.ts';

export interface Line {
  readonly number: number;
  readonly text: string;
  readonly isCode: boolean;
}

type EntryForm = 'item' | 'section' | 'text';

// The most lines that a title, or attributes in one pair of parentheses, may span.
const WRAPPED_LINES_MAX = 40;
const BULLET = /^\s*(?:[-*+]|\d{1,9}[.)])\s/;

export const WRAP_COLUMN_MIN = 60; // a shorter line is assumed not to be wrapped by an editor
const TITLE_LINE_MAX = 200; // a longer line is assumed not to be wrapped either
const MARKER_WIDTH = '- [ ] '.length;
/** Matches a line that ends in mid-sentence. */
const UNFINISHED =
  /(?:,|\b(?:an|the|and|or|but|of|to|in|on|for|with|from|by|that|which|except|unless|not))$/;
/** Matches a line that explicitly states a dependency, such as "Depends on: ...". */
const DEPENDENCY_LINE =
  /^[\s*_>+-]{0,40}(?:depends|dependencies|blocked by|prerequisites?)\b|\b(?:depends on|blocked by) task/i;

/**
 * Reads a task into a draft (a task whose id and dependencies are not yet resolved). It moves the
 * attributes into fields, splits the remaining lines into title and text, and finds dependencies in
 * the prose.
 *
 * `form` says how the task is written:
 * - `item`: a list item, whose title may wrap onto the following lines.
 * - `section`: a heading with steps below it.
 * - `text`: anything else.
 */
export function readEntry(
  head: Line,
  body: readonly Line[],
  state: State,
  sharedDiagnostics: Diagnostics,
  form: EntryForm = 'text',
): Draft {
  // Only the id of a finished task matters, so discard its diagnostics.
  const diagnostics = state === 'open' ? sharedDiagnostics : new Diagnostics();
  return diagnostics.readTask(() => parseEntry(head, body, state, diagnostics, form));
}

function parseEntry(
  head: Line,
  body: readonly Line[],
  state: State,
  diagnostics: Diagnostics,
  form: EntryForm,
): Draft {
  const fields: Fields = {};
  const lines = [head, ...body];

  // The lines without their attributes. Attributes are read only in the first paragraph and on
  // lines that start with `(`.
  const kept: Line[] = [];
  let isFirstParagraph = true;
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i]!;
    if (i > 0 && (line.isCode || line.text.trim() === '' || BULLET.test(line.text))) {
      isFirstParagraph = false;
    }
    const standsAlone = /^\s*(?:[-*+]\s+)?\(/.test(line.text);
    if (line.isCode || !(isFirstParagraph || standsAlone)) {
      kept.push(line);
      continue;
    }

    let text = line.text;
    let last = i;
    while (
      last - i < WRAPPED_LINES_MAX &&
      (lines[last + 1]?.text.trim() ?? '') !== '' &&
      hasOpenAttributes(text)
    ) {
      text += ` ${lines[++last]!.text.trim()}`;
    }

    // Below the title, `(id: 5)` within a sentence or a signature is far more likely prose than an
    // attribute.
    const mayHaveAttributes =
      i === 0 ||
      standsAlone ||
      /\s\((?:[^()]*[\s,])?(?:claims|checks|needs|allow|repairs|capabilities):/i.test(text);
    const rest = mayHaveAttributes ? takeAttributes(text, fields, line.number, diagnostics) : text;
    if (rest === text) {
      kept.push(line);
    } else {
      if (i === 0 || !/^[-*+]?$/.test(rest)) {
        kept.push({ ...line, text: /^\s*/.exec(text)![0] + rest });
      }
      i = last;
    }
  }

  const prose = kept.filter((line) => !line.isCode);
  for (const line of prose) {
    if (mentionsAttribute(line.text)) diagnostics.note(line.number, UNREAD_ATTRIBUTE);
  }

  const firstLine = kept[0]?.text.trim() ?? '';
  // `titleLines` counts the lines of the title, and `paragraph` those of the first paragraph, which
  // may be longer.
  let titleLines = 1;
  let paragraph = 1;
  const isProse = (line: Line | undefined): boolean =>
    line?.isCode === false && line.text.trim() !== '' && !BULLET.test(line.text);
  if (form === 'item') while (isProse(kept[paragraph])) paragraph++;
  // Returns the source line above `kept[i]`, with its attributes still in it.
  const originalLineAbove = (i: number): string =>
    lines.find(({ number }) => number === kept[i]!.number - 1)?.text ?? '';
  while (
    titleLines < Math.min(paragraph, WRAPPED_LINES_MAX) &&
    continuesSentence(originalLineAbove(titleLines), kept[titleLines]!.text)
  ) {
    titleLines++;
  }

  // Attributes at the end of the title close it, so the rest of the paragraph does not continue it.
  const endsInAttributes =
    paragraph > titleLines &&
    /\)\W?$/.test(originalLineAbove(titleLines).slice(-2)) &&
    originalLineAbove(titleLines) !== kept[titleLines - 1]!.text;

  const texts = kept.map((line) => line.text);
  fields.title = texts
    .slice(0, titleLines)
    .map((text) => text.trim())
    .join(' ')
    .trim();
  fields.text = outdent(texts.slice(titleLines));

  const draft = newDraft(head.number, fields, state);
  draft.slugSource = firstLine;
  // If the title's paragraph continues in the text, record how far. The headings and prose above
  // the task are later inserted into its text, and must not split that paragraph.
  if (paragraph > titleLines && !endsInAttributes) {
    draft.leadLength = withoutControls(
      String(fields.text)
        .split('\n', paragraph - titleLines)
        .join('\n'),
    ).length;
  }

  // In a section with steps, "after step 2" refers to the task's own steps. So search only its
  // title and its explicit dependency lines.
  const dependencyLines =
    form === 'section'
      ? prose.filter((line, i) => i === 0 || DEPENDENCY_LINE.test(line.text))
      : prose;
  for (const reference of referencesIn(dependencyLines.map((line) => line.text).join('\n'))) {
    draft.dependsOn.push(reference);
  }
  return draft;
}

/** Whether `line` continues the sentence of the line above it. */
function continuesSentence(above: string, line: string): boolean {
  if (/^\p{Ll}/u.test(line)) return true;
  if (line.length > TITLE_LINE_MAX) return false;
  const end = above.trimEnd().slice(-40);
  if (
    /[.!?:。]\W{0,2}$|\*\*$/.test(end) ||
    hasAttributes(above) ||
    /^\s*[*_]{0,2}[\w ]{1,30}[*_]{0,2}:/.test(line)
  ) {
    return false;
  }
  return (
    UNFINISHED.test(end) ||
    (above.trim().length >= WRAP_COLUMN_MIN - MARKER_WIDTH && /^\s*[\p{Ll}\d`(]/u.test(line))
  );
}

/** Reads a task that is given as one string, whose first line is its title. */
export function readMessage(text: string, position: number, diagnostics: Diagnostics): Draft {
  let isFenced = false;
  const [head, ...body] = text.split('\n').map((line) => {
    const isFence = /^\s*(?:```|~~~)/.test(line);
    if (isFence) isFenced = !isFenced;
    return { number: position, text: line, isCode: isFenced || isFence };
  });
  return readEntry(head!, body, 'open', diagnostics);
}

/** Whether a line carries valid or mistyped attributes. */
export function hasAttributes(text: string): boolean {
  return takeAttributes(text, {}, 0, new Diagnostics()) !== text || hasOpenAttributes(text);
}
