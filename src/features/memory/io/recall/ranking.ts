/**
 * The activity `memory.recall`: finds memories by words, filters and links, and says of each why it is there and what was asked for
 * and is not known. The index finds words; what counts as a good answer is decided here: how well it fits, then how far its author
 * is believed, as the room said beforehand. It reads committed engrams and writes nothing.
 */
import { memory } from '../../../../contracts/index.ts';
import type { Query, QueryAnswer, QueryRequest, ReadRecord } from '../../../../ports/index.ts';
import { effectiveConfidence, type Word } from '../../../../trust/index.ts';
import { MemoryIndex } from './memory-index.ts';
import { recall as searchIndex } from './search.ts';
import { askSimilar, type Similar } from './similar.ts';

type Engram = memory.EngramRecord;

const FITTING = 100; // looked at for an answer of at most 100
const FITTING_MAX = 1000; // where filters leave too few of them
const LINKED_MAX = 200;
const WORDS_ASKED_MAX = 12; // of which it is said that no memory matches them
const WHY_CHARS_MAX = 512;

const WORD = /[\p{L}\p{N}\p{Co}]+/gu;

/** They ask, and name nothing that could be known. */
const ASKING = new Set(
  'a an and are as at be by can did do does for from how i in is it me my of on or our should that the this to was we were what when where which who whom whose why will with you'.split(
    ' ',
  ),
);

export type { Similar };

/** How an index reads what memory puts; operations are no words. */
export const readEngram: ReadRecord = (room, table, value) => {
  if (room !== memory.MEMORY_ROOM || table !== memory.ENGRAM_TABLE) return null;
  const engram = value as unknown as Engram;
  const { text, subject, relation, object, tags, events, values, links, scope, changed, id } = engram;
  return {
    text: [text, subject, relation, object, ...tags, ...events.map((each) => each.text), ...values].filter(Boolean).join('\n'),
    place: scope,
    time: changed,
    marks: [id, ...links.map(({ to }) => `to ${to}`), ...tags.map((tag) => `tag ${tag}`)],
  };
};

interface Search extends memory.RecallSearch {
  /** By what is said: who says it, and what all of them are worth together, once somebody asked. */
  readonly alike: Map<string, { readonly words: Map<string, Word>; worth: number | null }>;
}

interface Found {
  readonly engram: Engram;
  readonly confidence: number;
  readonly why: readonly string[];
  readonly score: number;
}

export async function recall(query: Query | MemoryIndex, asking: memory.RecallSearch, similar?: Similar): Promise<memory.Recalled> {
  if (query instanceof MemoryIndex) return searchIndex(query, asking, similar);
  const search: Search = { ...asking, alike: new Map() };
  const { request, scopes, now } = search;
  const { text: question = '', limit = 20, hops = 0, tags } = request;
  const text = telling(question);
  const find = async (more: Partial<QueryRequest>): Promise<readonly Engram[]> => {
    const base = { room: memory.MEMORY_ROOM, table: memory.ENGRAM_TABLE, places: scopes, limit: FITTING, order: 'best' } as const;
    const engrams = await asked(query, { ...base, ...more });
    for (const each of engrams) if (!each.archived) hear(each, search);
    return engrams;
  };
  const marks = tags === undefined ? {} : { marks: tags.map((tag) => `tag ${tag}`) };
  const words = [...new Set(text.toLowerCase().match(WORD))];
  const near = similar === undefined || question === '' ? [] : (await askSimilar(similar, question, scopes, limit)).ids;
  let fitting = await find({ text, ...marks });
  let left = fitting.filter((each) => missing(each, search) === null);
  if (left.length < limit && fitting.length === FITTING) {
    fitting = await find({ text, ...marks, limit: FITTING_MAX });
    left = fitting.filter((each) => missing(each, search) === null);
  }
  const meant = near.length === 0 ? [] : (await find({ marks: near })).filter((each) => missing(each, search) === null);
  const found = new Map<string, Found>();
  for (const [i, engram] of left.entries()) {
    const said = wordsOf(engram);
    const has = words.filter((word) => said.has(word));
    const confidence = effective(engram, search);
    // How well it fits decides; of two that fit alike, the one that is believed more.
    const fits = words.length === 0 ? 0 : has.length / words.length;
    const score = fits + (1 - i / left.length) / 2 + confidence / 4000;
    const alike = search.alike.get(saidBy(engram))?.words.size ?? 1;
    const why = [words.length === 0 ? 'newest' : `matches ${listed(has)}`, ...(alike > 1 ? [`${alike} agents agree`] : [])];
    found.set(engram.id, { engram, confidence, score, why });
  }
  for (const engram of meant) {
    const at = near.indexOf(engram.id);
    const known = found.get(engram.id);
    const confidence = effective(engram, search);
    const score = (known?.score ?? confidence / 4000) + (1 - at / near.length) / 2;
    found.set(engram.id, { engram, confidence, score, why: [...(known?.why ?? []), 'semantically similar'] });
  }
  const best = [...found.values()].toSorted((a, b) => b.score - a.score || b.engram.changed - a.engram.changed).slice(0, limit);
  const linked = await follow(best, hops, search, (ids) => find({ marks: ids, limit: LINKED_MAX }));
  const all = [...best, ...linked.slice(0, Math.max(limit - best.length, Math.ceil(limit / 4)))].slice(0, 100);
  return {
    found: all.map((each) => remembered(each, now)),
    gaps: [...(await gaps({ search, words, fitting, left, all }, find))],
  };
}

/** Of a question what it is about; all of it where it has nothing else. */
function telling(text: string): string {
  const left = text.replaceAll(WORD, (word) => (ASKING.has(word.toLowerCase()) ? ' ' : word));
  return left.search(WORD) === -1 ? text : left;
}

/** Along links in both directions, nearest first. */
async function follow(
  from: readonly Found[],
  hops: number,
  search: Search,
  byMarks: (marks: readonly string[]) => Promise<readonly Engram[]>,
): Promise<readonly Found[]> {
  const seen = new Set(from.map(({ engram }) => engram.id));
  const linked: Found[] = [];
  let edge = from;
  for (let hop = 1; hop <= hops && edge.length > 0; hop++) {
    const ids = edge.flatMap(({ engram }) => [...engram.links.map(({ to }) => to), `to ${engram.id}`]);
    const reached = ids.length === 0 ? [] : await byMarks(ids.slice(0, 1000));
    const next: Found[] = [];
    for (const engram of reached) {
      if (seen.has(engram.id) || missing(engram, search) !== null) continue;
      seen.add(engram.id);
      const out = edge.find(({ engram: one }) => one.links.some(({ to }) => to === engram.id));
      const back = edge.find(({ engram: one }) => engram.links.some(({ to }) => to === one.id));
      const [kind, other] =
        out === undefined
          ? [engram.links.find(({ to }) => to === back?.engram.id)?.kind, back]
          : [out.engram.links.find(({ to }) => to === engram.id)?.kind, out];
      if (other === undefined) continue;
      const way = out === undefined ? `points to` : 'is pointed to by';
      const why = `${way} "${clipped(other.engram.text, 60)}" (${kind})`;
      next.push({ engram, confidence: effective(engram, search), score: other.score / 2, why: [why] });
    }
    linked.push(...next);
    edge = next;
  }
  return linked;
}

/** Why an engram is no answer, or null. */
function missing(engram: Engram, search: Search): string | null {
  const { request, now } = search;
  const { validAt = now, confidenceMin = 0, since = 0, until = Infinity } = request;
  if (engram.archived && request.archived !== true) return 'archived';
  if (engram.expires !== null && engram.expires <= now) return 'expired';
  if (request.types?.includes(engram.type) === false) return 'of another type';
  if (request.status?.includes(engram.status) === false) return `not ${request.status.join(' or ')}`;
  if (request.authors?.includes(engram.author) === false) return 'by another author';
  if (engram.at < since || engram.at > until) return 'outside the time range';
  if ((engram.validFrom ?? 0) > validAt || (engram.validTo ?? Infinity) < validAt) return 'not valid at that time';
  return effective(engram, search) < confidenceMin ? `below a confidence of ${confidenceMin}` : null;
}

/** What it is worth to who asks: as asserted, never above the authority of its sources, weighed by the trust in its author; more where
 *  others say the same. */
function effective(engram: Engram, search: Search): number {
  const alike = search.alike.get(saidBy(engram));
  if (alike === undefined) return effectiveConfidence([wordOf(engram, search)]);
  return (alike.worth ??= effectiveConfidence([...alike.words.values()]));
}

function wordOf({ author, confidence, authority }: Engram, { trust }: Search): Word {
  return { author, confidence: Math.min(confidence, authority), authority, trust: trust[author] ?? trust['*'] ?? 1000 };
}

function hear(engram: Engram, search: Search): void {
  const said = saidBy(engram);
  const alike = search.alike.get(said) ?? { words: new Map<string, Word>(), worth: null };
  search.alike.set(said, alike);
  const word = wordOf(engram, search);
  const before = alike.words.get(word.author)?.confidence ?? -1;
  if (before >= word.confidence) return;
  alike.words.set(word.author, word);
  alike.worth = null;
}

function saidBy({ text, subject, relation, object }: Engram): string {
  return [text.toLowerCase().trim(), subject, relation, object].join('\n');
}

async function gaps(
  seen: {
    readonly search: Search;
    readonly words: readonly string[];
    readonly fitting: readonly Engram[];
    readonly left: readonly Engram[];
    readonly all: readonly Found[];
  },
  find: (more: Partial<QueryRequest>) => Promise<readonly Engram[]>,
): Promise<readonly string[]> {
  const said: string[] = [];
  const known = new Set(seen.all.flatMap(({ engram }) => [...wordsOf(engram)]));
  const isKnown = (word: string): boolean => known.has(word) || [...known].some((each) => each.startsWith(word)); // need, needs
  const unknown: string[] = [];
  for (const word of seen.words.filter((each) => !isKnown(each) && !ASKING.has(each)).slice(0, WORDS_ASKED_MAX)) {
    if ((await find({ text: word, limit: 1 })).length === 0) unknown.push(word);
  }
  if (unknown.length > 0) said.push(`no memory matches ${listed(unknown)}`);
  const reasons = new Map<string, number>();
  for (const each of seen.fitting) {
    const reason = missing(each, seen.search);
    if (reason !== null) reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
  }
  for (const [reason, count] of reasons) said.push(`${count} more ${count === 1 ? 'matches but is' : 'match but are'} ${reason}`);
  if (seen.fitting.length === FITTING_MAX) said.push(`more than ${FITTING_MAX} memories match: add a more specific word`);
  if (said.length === 0 && seen.all.length === 0) {
    const { request, scopes } = seen.search;
    const where = scopes.join(', ');
    const tags = listed(request.tags ?? []);
    said.push(tags === '' ? `there are no memories in ${where}` : `no memory in ${where} with the tag ${tags} matches`);
  }
  return said.slice(0, 16).map((each) => clipped(each, WHY_CHARS_MAX));
}

function remembered({ engram, confidence, why }: Found, now: number): memory.Remembered {
  const { id, scope, type, author, status, origin, at, contested, values } = engram;
  // Who took over somebody's word is its author here.
  const [, from, whose] = /^(agent:[^/]*\/([^#]*))/.exec(status === 'reported' ? (origin ?? '') : '') ?? [];
  const more = [
    whose === undefined ? status : `reported by ${whose}`,
    ...(contested ? [`contested: ${values.length} answers`] : []),
    ago(now - at),
  ];
  return {
    id,
    scope,
    type,
    text: clipped(told(engram), memory.TEXT_CHARS_MAX), // others write of any length
    author,
    ...(from === undefined || from.length > memory.WHO_CHARS_MAX ? {} : { from }),
    status,
    confidence,
    at,
    contested,
    why: clipped([...why, ...more].join(' · '), WHY_CHARS_MAX),
  };
}

/** "As the file says" answers nothing: where the words do not hold what is said to be, that comes first. Other relations are made for
 *  programs, which write words of their own beside them. */
function told({ text, subject, relation, object }: Engram): string {
  if (relation !== 'is' || object === null || text.toLowerCase().includes(object.toLowerCase())) return text;
  return `${subject ?? 'it'} is ${object}: ${text}`;
}

function asked(query: Query, request: QueryRequest): Promise<readonly Engram[]> {
  return new Promise((resolve, reject) =>
    query.find(request, (error, answer: QueryAnswer | null) => {
      if (answer === null) reject(error ?? new Error('the search index returned no result'));
      else resolve(answer.records.map(({ value }) => value as unknown as Engram));
    }),
  );
}

function wordsOf({ text, subject, object, tags }: Engram): ReadonlySet<string> {
  return new Set([text, subject, object, ...tags].join(' ').toLowerCase().match(WORD));
}

function listed(words: readonly string[]): string {
  const quoted = words.map((word) => `"${word}"`);
  return quoted.length < 2 ? quoted.join('') : `${quoted.slice(0, -1).join(', ')} and ${quoted.at(-1)}`;
}

function clipped(text: string, charsMax: number): string {
  return text.length <= charsMax ? text : `${text.slice(0, charsMax - 1)}…`;
}

function ago(ms: number): string {
  const minutes = Math.max(0, Math.round(ms / 60_000));
  if (minutes < 2) return 'just now';
  if (minutes < 120) return `${minutes} minutes ago`;
  return minutes < 2880 ? `${Math.round(minutes / 60)} hours ago` : `${Math.round(minutes / 1440)} days ago`;
}
