/**
 * The hidden HTML comments (markers) by which Skein recognises its own text in the descriptions and
 * comments of pull requests and issues.
 */
import { createHash } from 'node:crypto';
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { splitTemplate, withoutRepeatedHeading } from './template.ts';

/**
 * Gitea truncates titles at 255 characters, and GitHub rejects longer ones. The lower limit leaves
 * room for a prefix that a person adds.
 */
const TITLE_CHARACTERS_MAX = 220;
/** GitHub rejects a longer description. */
const BODY_CHARACTERS_MAX = 65_536;
/**
 * Matches Skein's block in a description. It captures:
 * 1. The hash of the text as Skein wrote it, which shows whether a person has edited the block.
 * 2. Skein's title in base64url, so that it can be found in the current title.
 * 3. The current text between the markers.
 */
const BLOCK =
  /<!-- skein:begin ([0-9a-f]+) ([\w-]*) -->((?:(?!<!-- skein:begin ).)*?)<!-- skein:end -->/s;
/** Matches only at the very start, so that a quotation of the comment does not match. */
const COMMENT_MARKER = /^<!-- skein:comment ([A-Za-z0-9-]+) -->/;

export interface Description {
  readonly title: string;
  readonly body: string;
}

/**
 * Merges a new draft into a pull request's title and body, and keeps what people have changed.
 * - Body: only the block between Skein's markers is replaced. If people edited the block, their
 *   version is kept below the new one.
 * - Title: only Skein's previous title is replaced. Additions stay, and a completely rewritten
 *   title is left alone.
 *
 * A new pull request, for which `existing` is null, starts from the draft's `template`.
 */
export function mergeDescription(
  existing: Description | null,
  draft: Description & { readonly template?: string },
): Description {
  const characters = Array.from(draft.title.toWellFormed().replace(/\s+/g, ' ').trim());
  const isLong = characters.length > TITLE_CHARACTERS_MAX;
  const title = isLong
    ? `${characters.slice(0, TITLE_CHARACTERS_MAX - 1).join('')}…`
    : characters.join('');
  const found = BLOCK.exec(existing?.body ?? '');
  const [before, after] =
    existing === null
      ? splitTemplate(withoutMarkers(draft.template ?? ''))
      : [existing.body.slice(0, found?.index ?? 0), ''];
  const text = withoutRepeatedHeading(
    withoutMarkers(isLong ? `${characters.join('')}\n\n${draft.body}` : draft.body),
    before,
  );
  const begin = `<!-- skein:begin ${digest(text)} ${Buffer.from(title).toString('base64url')} -->`;
  const block = `${begin}\n\n${text}\n\n<!-- skein:end -->`;
  if (existing === null) {
    const body = `${before}\n\n${block}\n\n${after}`.trim();
    if (body.length <= BODY_CHARACTERS_MAX || draft.template === undefined) return { title, body };
    const alone = mergeDescription(null, { title: draft.title, body: draft.body }).body;
    return {
      title,
      body: `${alone}\n\nThe pull request template is left out, because the description would be too long.`,
    };
  }

  if (found === null) {
    const existingBody = normalize(existing.body);
    return {
      title: existing.title,
      body: existingBody === '' || existingBody === text ? block : `${existing.body}\n\n${block}`,
    };
  }
  const [whole, writtenHash, encodedTitle, inside] = found as unknown as [
    string,
    string,
    string,
    string,
  ];
  const isEdited = digest(normalize(inside)) !== writtenHash;
  let replacement = block;
  if (writtenHash === digest(text)) {
    replacement = `${begin}${inside}<!-- skein:end -->`;
  } else if (isEdited && normalize(inside) !== '') {
    replacement += `\n\n---\n\nAn earlier description, as edited:\n\n${inside.trim()}`;
  }
  const previousTitle = Buffer.from(encodedTitle, 'base64url').toString();
  return {
    title:
      previousTitle === '' ? existing.title : existing.title.replace(previousTitle, () => title),
    body:
      existing.body.slice(0, found.index) +
      replacement +
      existing.body.slice(found.index + whole.length),
  };
}

function withoutMarkers(text: string): string {
  return normalize(text).replaceAll('<!-- skein:', '<!-- skein ');
}

export function markComment(key: string, markdown: string): string {
  return `<!-- skein:comment ${checkKey(key)} -->\n\n${normalize(markdown)}`;
}

/** The text that `markComment` was given. */
export function unmarkComment(body: string): string {
  return normalize(body.replace(COMMENT_MARKER, ''));
}

/**
 * Whether a comment has Skein's marker. Its author does not matter, because Skein may have used
 * another account before.
 */
export function isMarked({ body }: { readonly body: string }): boolean {
  return COMMENT_MARKER.test(body);
}

/**
 * The key in a comment's marker. Anyone can copy a marker, so the caller checks the author before
 * it updates the comment.
 */
export function commentKey(body: string): string | undefined {
  return COMMENT_MARKER.exec(body)?.[1];
}

export function checkKey(key: string): string {
  if (/^[A-Za-z0-9-]+$/.test(key)) return key;
  throw new ForgeError(
    'refused',
    `${JSON.stringify(key)} is not a comment key: use letters, digits and hyphens`,
  );
}

/**
 * Normalizes line endings and surrounding white space, which a service or a browser's form may
 * change.
 */
export function normalize(text: string): string {
  return text.toWellFormed().replaceAll('\r\n', '\n').trim();
}

/** 64 bits of a hash, in hexadecimal. */
export function digest(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16);
}
