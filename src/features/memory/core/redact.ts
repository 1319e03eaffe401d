/** What leaves with a shared memory, and what does not. The original stays as it is; what goes is a memory of its own. */
import type { memory } from '../../../contracts/index.ts';

const GONE = '[redacted]';
/** Each form is bounded, so that no text takes longer than its length. */
const PERSONAL = [
  /[\p{L}\p{N}._%+-]{1,64}@[\p{L}\p{N}.-]{1,255}/gu, // e-mail
  /\b(?:\d{1,3}\.){3}\d{1,3}\b/g, // addresses of machines
  /\b(?:[0-9a-f]{1,4}:){3,7}[0-9a-f]{1,4}\b/gi,
  /(?:\+|\b)\d[\d ()./-]{6,22}\d\b/g, // telephone, cards, accounts
];

export function redact(
  engram: memory.SharedEngram,
  { drop = [], redact: words = [], personal = false }: memory.Transform,
): memory.SharedEngram {
  const clean = (text: string): string => {
    let out = text;
    for (const word of words) out = without(out, word);
    if (personal) for (const form of PERSONAL) out = out.replace(form, GONE);
    return out;
  };
  const orNull = (field: 'subject' | 'relation' | 'object'): string | null => {
    const value = engram[field];
    return value === null || drop.includes(field) ? null : clean(value).slice(0, 200);
  };
  const { document, ...rest } = engram;
  const whole = words.length === 0 && !personal && !drop.includes('document');
  return {
    ...rest,
    ...(document !== undefined && whole ? { document } : {}),
    text: clean(engram.text).slice(0, 16_384),
    subject: orNull('subject'),
    relation: orNull('relation'),
    object: orNull('object'),
    tags: drop.includes('tags') ? [] : engram.tags.map((tag) => clean(tag).slice(0, 128)),
    links: drop.includes('links') ? [] : (engram.links ?? []),
    events: drop.includes('events')
      ? []
      : (engram.events ?? []).map(({ id, at, text }) => ({ id: clean(id).slice(0, 128), at, text: clean(text).slice(0, 4096) })),
    author: drop.includes('author') ? 'nobody' : engram.author,
  };
}

/** Case aside, wherever it stands. */
function without(text: string, word: string): string {
  const [low, wanted] = [text.toLowerCase(), word.toLowerCase()];
  // Where lower case is longer than the text, positions would not fit: then nothing of the text may stay.
  if (low.length !== text.length) return low.includes(wanted) ? GONE : text;
  let out = '';
  let at = 0;
  for (let next = low.indexOf(wanted); next !== -1; next = low.indexOf(wanted, at)) {
    out += text.slice(at, next) + GONE;
    at = next + wanted.length;
  }
  return out + text.slice(at);
}
