/**
 * Redacts given words, personal data and fields from a copy of a memory before it is shared or
 * promoted. The original is not changed.
 */
import { memory } from '../../../../core/contracts/index.ts';

const MARKER = '[redacted]';
/** Used where the long marker would make a field exceed its limit. */
const SHORT_MARKER = '█';
/** Patterns of personal data. All repetitions are bounded, so that matching takes linear time. */
const PERSONAL = [
  /[\p{L}\p{N}._%+-]{1,64}@[\p{L}\p{N}.-]{1,255}/gu, // email addresses
  /\b(?:\d{1,3}\.){3}\d{1,3}\b/g, // IPv4 addresses; the next pattern matches uncompressed IPv6
  /\b(?:[0-9a-f]{1,4}:){3,7}[0-9a-f]{1,4}\b/gi,
  // IPv6 with `::`.
  /(?<![\w:])(?:(?:[0-9a-f]{1,4}:){1,7}(?:(?::[0-9a-f]{1,4}){1,7}|:)|:(?::[0-9a-f]{1,4}){1,7})(?!\w)/gi,
  /(?:\+|\b)\d[\d ()./-]{6,22}\d\b/g, // telephone, card and account numbers
];
const IGNORED = /[\p{M}\p{Default_Ignorable_Code_Point}]/gu;

type Span = readonly [start: number, end: number];

/**
 * Normalized text for matching. `starts` and `ends` map each of its code units to a span of the
 * original.
 */
interface NormalizedText {
  readonly text: string;
  readonly starts: readonly number[];
  readonly ends: readonly number[];
}

/** Returns the fields of a memory that may be shared with another agent. */
export function sharedForm(entry: memory.EngramRecord): memory.SharedEngram {
  const {
    id,
    scope,
    type,
    text,
    subject,
    relation,
    object,
    author,
    status,
    confidence,
    authority,
    document,
  } = entry;
  const { validFrom, validTo, tags, links, events } = entry;
  const content = {
    type,
    text,
    subject,
    relation,
    object,
    author,
    status,
    confidence,
    authority,
    validFrom,
    validTo,
  };
  const more = {
    tags: [...tags],
    links: [...links],
    events: [...events],
    ...(document === null ? {} : { document }),
  };
  return { id, scope: scope.startsWith('instance/') ? 'instance' : scope, ...content, ...more };
}

export function redact(
  entry: memory.SharedEngram,
  { drop = [], redact: words = [], personal = false }: memory.Transform,
): memory.SharedEngram {
  const targetWords = words.map((word) => ({
    word,
    folded: normalizeForMatching(word).text.trim(),
  }));
  const replacesText = words.length > 0 || personal;
  const redactText = (text: string, limit: number): string => {
    const spans = replacesText ? findSpans(text, targetWords, personal) : [];
    const marked = replaceSpans(text, spans, MARKER);
    return marked.length <= limit ? marked : replaceSpans(text, spans, SHORT_MARKER);
  };
  const redactField = (field: 'subject' | 'relation' | 'object', limit: number): string | null => {
    const value = entry[field];
    return value === null || drop.includes(field) ? null : redactText(value, limit);
  };
  // Scope and author names are checked only for the given words, not for personal data. A scope's
  // name can contain part of a public key, whose digits can look like a telephone number.
  const hasRedactedWord = (text: string): boolean => findSpans(text, targetWords, false).length > 0;
  const { document, ...rest } = entry;
  const { scope, author, tags, links = [], events = [] } = entry;
  return {
    ...rest,
    // A binary document cannot be redacted, so it is dropped whenever any text is to be replaced.
    ...(document !== undefined && !replacesText && !drop.includes('document') ? { document } : {}),
    scope: hasRedactedWord(scope) ? /^[a-z]+/.exec(scope)![0] : scope,
    text: redactText(entry.text, memory.TEXT_CHARS_MAX),
    subject: redactField('subject', 200),
    relation: redactField('relation', 128),
    object: redactField('object', 200),
    tags: drop.includes('tags') ? [] : tags.map((tag) => redactText(tag, 128)),
    links: drop.includes('links')
      ? []
      : links.map(({ kind, to }) => ({ kind: redactText(kind, 128), to })),
    events: drop.includes('events')
      ? []
      : events.map(({ id, at, text }) => ({
          id: redactText(id, 128),
          at,
          text: redactText(text, 4096),
        })),
    author: drop.includes('author') || hasRedactedWord(author) ? 'nobody' : author,
  };
}

/**
 * Returns the sorted spans to redact. All are found before any is replaced, so that one replacement
 * cannot hide another match.
 */
function findSpans(
  text: string,
  targetWords: readonly { word: string; folded: string }[],
  personal: boolean,
): readonly Span[] {
  const { text: plain, starts, ends } = normalizeForMatching(text);
  const spans: Span[] = [];
  const add = (at: number, length: number): void =>
    void spans.push([starts[at]!, ends[at + length - 1]!]);
  for (const { word, folded } of targetWords) {
    // A word that normalizes to nothing, such as an invisible character, is matched in the original
    // text.
    if (folded === '') for (const at of positions(text, word)) spans.push([at, at + word.length]);
    else for (const at of positions(plain, folded)) add(at, folded.length);
  }
  for (const pattern of personal ? PERSONAL : []) {
    for (const found of plain.matchAll(pattern)) add(found.index, found[0].length);
  }
  return spans.toSorted((a, b) => a[0] - b[0]);
}

function* positions(text: string, part: string): Iterable<number> {
  if (part === '') return;
  for (let at = text.indexOf(part); at !== -1; at = text.indexOf(part, at + 1)) yield at;
}

function replaceSpans(text: string, spans: readonly Span[], marker: string): string {
  let out = '';
  let at = 0;
  for (const [start, end] of spans) {
    if (start >= at) out += text.slice(at, start) + marker;
    at = Math.max(at, end);
  }
  return out + text.slice(at);
}

/**
 * Normalizes case, accents, compatibility forms, invisible characters, quotes, dashes and
 * whitespace.
 */
function normalizeForMatching(original: string): NormalizedText {
  const units: string[] = [];
  const starts: number[] = [];
  const ends: number[] = [];
  let at = 0;
  for (const character of original) {
    const plain = normalizeCharacter(character);
    const end = at + character.length;
    if (plain === '' || (plain === ' ' && units.at(-1) === ' ')) {
      ends.fill(end, -1);
    } else {
      for (const unit of plain.split('')) {
        units.push(unit);
        starts.push(at);
        ends.push(end);
      }
    }
    at = end;
  }
  return { text: units.join(''), starts, ends };
}

function normalizeCharacter(character: string): string {
  if (character > ' ' && character <= '~') return character.toLowerCase();
  // Convert through upper case, so that ß equals ss and both forms of sigma are equal.
  const plain = character
    .normalize('NFKD')
    .toLowerCase()
    .toUpperCase()
    .toLowerCase()
    .replaceAll(IGNORED, '');
  return plain
    .replaceAll(/\s/g, ' ')
    .replaceAll(/[‘’ʼ]/g, "'")
    .replaceAll(/[“”]/g, '"')
    .replaceAll(/\p{Pd}/gu, '-');
}
