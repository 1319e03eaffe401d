/**
 * Builds prompt text from memories within a token budget. Short-lived (`instant`) notes come first,
 * then skills, facts and episodes, each in rank order. Each recalled line shows its author, its
 * status (such as observed or inferred) and its confidence. A memory is included in full or not at
 * all. Only a memory that is larger than the whole budget is shortened to an excerpt.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { utf8Length } from '../../../../core/protocol/limits.ts';

// Prose has four to five bytes per token and code has three, so this errs toward staying under
// budget.
const BYTES_PER_TOKEN = 3;
const EXCERPT_BYTES_MIN = 160; // a shorter excerpt is not useful
const EXCERPTS_PER_BUDGET = 3;
// Only this many characters of a keyword are matched, so that its inflected forms match too.
const KEYWORD_CHARS = 5;

const SECTIONS = [
  { title: 'Now', type: 'instant' },
  { title: 'How to', type: 'procedural' },
  { title: 'Known', type: 'semantic' },
  { title: 'Happened', type: 'episodic' },
] as const;

interface Item {
  readonly id: string;
  readonly type: memory.MemoryType;
  readonly text: string;
  /** Its author, status and confidence. */
  readonly notes: readonly string[];
  /** Why it was found, with the matching words in quotes. */
  readonly why: string;
}

/**
 * Builds the prompt text.
 * - `attended`: the short-lived notes, newest first.
 * - `found`: the search results, best first. A result's `from` is the original author of a copy.
 * - `gaps`: reasons why the results may be incomplete. They are copied to the output.
 *
 * In the output, `engrams` has the ids of the included memories, and `left` counts those that did
 * not fit.
 */
export function buildContext(
  tokens: number,
  attended: readonly memory.EngramRecord[],
  found: readonly memory.Remembered[],
  gaps: readonly string[] = [],
): memory.BuiltContext {
  const budget = tokens * BYTES_PER_TOKEN;
  const linesBySection = new Map<string, { readonly id: string; readonly line: string }[]>();
  let bytes = budget;
  let left = 0;
  for (const item of distinctItems(attended, found)) {
    const { title } = SECTIONS.find(({ type }) => type === item.type)!;
    const heading = linesBySection.has(title) ? 0 : title.length + 1;
    const fullLine = formatLine(item.text, item.notes);
    const line =
      utf8Length(fullLine) + title.length + 1 > budget
        ? excerptLine(item, bytes - heading, budget)
        : fullLine;
    if (line === null || utf8Length(line) + heading > bytes) {
      left += 1;
      continue;
    }
    bytes -= utf8Length(line) + heading;
    linesBySection.set(title, [...(linesBySection.get(title) ?? []), { id: item.id, line }]);
  }
  const sections = SECTIONS.flatMap(({ title }) =>
    linesBySection.has(title) ? [{ title, lines: linesBySection.get(title)! }] : [],
  );
  const text = sections
    .map(({ title, lines }) => `${title}\n${lines.map(({ line }) => line).join('')}`)
    .join('');
  const engrams = sections.flatMap(({ lines }) => lines.map(({ id }) => id));
  const reasons =
    text === '' && left > 0
      ? [`no matching memory fits into ${tokens} tokens`, ...gaps].slice(0, 16)
      : [...gaps];
  const size = Math.ceil(utf8Length(text) / BYTES_PER_TOKEN);
  return { text, tokens: size, engrams, left, ...(reasons.length === 0 ? {} : { gaps: reasons }) };
}

function distinctItems(
  attended: readonly memory.EngramRecord[],
  found: readonly memory.Remembered[],
): readonly Item[] {
  const items: Item[] = attended.map(({ id, type, text }) => ({
    id,
    type,
    text,
    notes: [],
    why: '',
  }));
  for (const {
    id,
    type,
    text,
    author,
    from = author,
    status,
    confidence,
    contested,
    why,
  } of found) {
    const source = `${from}, ${status}, ${Math.round(confidence / 10)} %`;
    items.push({ id, type, text, why, notes: contested ? [source, 'contested'] : [source] });
  }
  const ids = new Set<string>();
  const texts = new Set<string>();
  return items.filter(({ id, text }) => {
    const plain = text.toLowerCase().replaceAll(/\s+/g, ' ').trim();
    if (ids.has(id) || texts.has(plain)) return false;
    ids.add(id);
    texts.add(plain);
    return true;
  });
}

function formatLine(text: string, notes: readonly string[]): string {
  return notes.length === 0 ? `- ${text}\n` : `- ${text} (${notes.join('; ')})\n`;
}

/**
 * Formats the passage with the most matching words, or returns null if the free bytes are too few.
 * An excerpt is capped at a share of the budget, to leave space for other memories.
 */
function excerptLine(
  { id, text, notes, why }: Item,
  freeBytes: number,
  budget: number,
): string | null {
  const all = [...notes, `excerpt of ${id}`];
  const share = Math.max(EXCERPT_BYTES_MIN, Math.floor(budget / EXCERPTS_PER_BUDGET));
  const bytes = Math.min(share, freeBytes - utf8Length(formatLine('……', all)));
  if (bytes < EXCERPT_BYTES_MIN) return null;
  // `span` is the excerpt's length in characters. It starts a little before the best passage, but
  // stays inside the text.
  const span = Math.floor((bytes * text.length) / utf8Length(text));
  const passage = Math.min(
    Math.max(0, text.length - span),
    Math.max(0, bestPassage(text, why, span) - Math.floor(span / 8)),
  );
  // Do not start in the middle of a surrogate pair.
  const start = /[\udc00-\udfff]/.test(text[passage]!) ? passage + 1 : passage;
  let excerpt = '';
  let size = 0;
  for (const character of text.slice(start)) {
    if ((size += utf8Length(character)) > bytes) break;
    excerpt += character;
  }
  return formatLine(
    `${start > 0 ? '…' : ''}${excerpt}${start + excerpt.length < text.length ? '…' : ''}`,
    all,
  );
}

/**
 * Returns the offset at which the most distinct keywords occur within three quarters of `span`
 * characters. The keywords are the quoted words in `why`.
 */
function bestPassage(text: string, why: string, span: number): number {
  const lower = text.toLowerCase();
  const keywords = Array.from(why.matchAll(/"([^"*]+)\*?"/g), ([, word]) =>
    word!.slice(0, KEYWORD_CHARS),
  );
  let best = { at: 0, count: 0 };
  for (const keyword of keywords) {
    for (
      let at = lower.indexOf(keyword);
      at >= 0;
      at = lower.indexOf(keyword, at + Math.ceil(span / 8))
    ) {
      const passage = lower.slice(at, at + Math.floor(span * 0.75));
      const count = keywords.filter((each) => passage.includes(each)).length;
      if (count > best.count) best = { at, count };
    }
  }
  return best.at;
}
