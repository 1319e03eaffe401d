/** One task written as text: a title line with attributes, and the lines below it. */
import { hasOpenAttributes, mentionsAttribute, takeAttributes, UNREAD_ATTRIBUTE } from './attributes.ts';
import { Diagnostics, type Draft, type Fields, newDraft, type State } from './draft.ts';
import { outdent } from './outline.ts';
import { referencesIn } from './references.ts';

export interface Line {
  readonly number: number;
  readonly text: string;
  readonly isCode: boolean;
}

const WRAPPED_LINES_MAX = 40; // attributes that are still open after so many lines lack their parenthesis
const BULLET = /^\s*(?:[-*+]|\d{1,9}[.)])\s/;

/** `joinsTitle`: whether an unindented line in lower case directly below the title continues it. */
export function readEntry(head: Line, body: readonly Line[], state: State, shared: Diagnostics, joinsTitle = false): Draft {
  const diagnostics = state === 'open' ? shared : new Diagnostics(); // of a finished task only the id counts
  const fields: Fields = {};
  const lines = [head, ...body];
  const kept: Line[] = [];
  let isFirstParagraph = true;
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i]!;
    if (i > 0 && (line.isCode || line.text.trim() === '' || BULLET.test(line.text))) isFirstParagraph = false;
    const standsAlone = /^\s*(?:[-*+]\s+)?\(/.test(line.text);
    if (line.isCode || !(isFirstParagraph || standsAlone)) {
      kept.push(line);
      continue;
    }
    let text = line.text;
    let last = i;
    while (last - i < WRAPPED_LINES_MAX && (lines[last + 1]?.text.trim() ?? '') !== '' && hasOpenAttributes(text))
      text += ` ${lines[++last]!.text.trim()}`;
    // Below the title, `(id: 5)` within a sentence or a signature is far more likely prose than an attribute.
    const isRead =
      i === 0 || standsAlone || /\s\((?:[^()]*[\s,])?(?:claims|checks|needs|allow|repairs|capabilities):/i.test(text);
    const rest = isRead ? takeAttributes(text, fields, line.number, diagnostics) : text;
    if (rest === text) kept.push(line);
    else {
      if (i === 0 || !/^[-*+]?$/.test(rest)) kept.push({ ...line, text: /^\s*/.exec(text)![0] + rest });
      i = last;
    }
  }
  const prose = kept.filter((line) => !line.isCode);
  for (const line of prose) if (mentionsAttribute(line.text)) diagnostics.note(line.number, UNREAD_ATTRIBUTE);
  const firstLine = kept[0]?.text.trim() ?? '';
  let titleLines = 1;
  if (joinsTitle) while (/^\p{Ll}/u.test(kept[titleLines]?.text ?? '')) titleLines++;
  const texts = kept.map((line) => line.text);
  fields.title = texts.slice(0, titleLines).join(' ').trim();
  fields.text = outdent(texts.slice(titleLines));
  const draft = newDraft(head.number, fields, state);
  draft.slugSource = firstLine;
  for (const reference of referencesIn(prose.map((line) => line.text).join('\n'))) draft.dependsOn.push(reference);
  return draft;
}

/** A task given as one string: the first line is its title. */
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
