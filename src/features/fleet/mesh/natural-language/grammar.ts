/**
 * Parses an operator's natural-language sentence to a mesh into tool calls. Every word must belong
 * to a clause (a command that rules.ts recognizes), a connector such as "and then", or a courtesy
 * such as "please". Anything else rejects the whole sentence, so a negation, a condition or an
 * unknown qualifier is never dropped.
 */
import { type Call, checkCalls, GRAMMAR_TOOLS, isChange } from './calls.ts';
import { matchClause, matchUnquoted } from './rules.ts';

/**
 * The meaning of a sentence. `yes` and `no` answer the pending plan, which is a change that waits
 * for the operator's confirmation.
 */
export type Reading =
  | { readonly kind: 'no' }
  /**
   * A `yes` may come with calls, as in "yes, heal it". They either repeat the pending plan or ask
   * for something else.
   */
  | { readonly kind: 'yes' | 'calls'; readonly calls: readonly Call[] }
  | { readonly kind: 'refused'; readonly why: string };

export const LENGTH_MAX = 2_000;
const AGREE = '(?:do it|do that|go ahead|go on|please do|confirm(?:ed)?|yes|yeah|yep|sure|ok|okay)';
const YES = new RegExp(
  `^(?:please )?${AGREE}(?:[,.!]? (?:${AGREE}|please|now|for now|thanks))*(?:$|[,.!]? (?:and )?)`,
  'i',
);
const NO =
  /^(?:(?:no|nope|never mind|forget it|cancel(?: it| that)?|not (?:now|yet)|(?:don['\u2019]t|do not)(?: do (?:it|that))?)(?:,? thanks)?(?:$|[,.]? ))+$/i;
const DONT = /^(?:no, |please )?(?:don['\u2019]t|do not|never) (.+)$/i;
const CONNECTOR = /[,;.]? (?:and then|and|then) |[,;.] /gi;
const POLITE_QUESTION = /^(?:please )?(?:can|could|would|will) you /i;
/**
 * Words that may restrict a broadcast, as in "tell everyone to stop unless they are busy". A
 * message without quotation marks is rejected if it has one, because it is unclear whether the word
 * is part of the message.
 */
const QUALIFIER =
  /\b(?:if|unless|except|excluding|but|when(?:ever)?|once|until|only|after|before|then|provided|(?:apart from|other than|as soon as)|(?:sector|cluster|agent)s?\W*\d+|class\W[a-f])\b/i;

/** Explanations for a sentence that does not parse. The first whose pattern matches is shown. */
const REASONS: readonly (readonly [RegExp, string])[] = [
  [
    /\b(?:tell|inform|notify|announce|broadcast) (?!me\b)/i,
    'name one target, and put the message in quotation marks',
  ],
  [
    /\b(?:if|unless|when|once|until|after|before|tomorrow|later|(?:at|in|for) \d+)\b/i,
    'conditions and times are not supported',
  ],
  [
    /\b(?:except|but|other than|apart from|excluding)\b/i,
    'an exception works only for freeze and heal',
  ],
  [/\b(?:not|never|no)\b|n['\u2019]t\b/i, 'say what to do, without a negation'],
];

export function parseSentence(sentence: string): Reading {
  if (sentence.length > LENGTH_MAX) {
    return { kind: 'refused', why: `a sentence can have at most ${LENGTH_MAX} characters` };
  }
  // Collapse whitespace, except inside quotation marks.
  const spaced = sentence
    .trim()
    .replaceAll(/"[^"]*"|\u201c[^\u201d]*\u201d|\B'[^']*'\B|\s+/g, (part) => part.trim() || ' ');
  const text = spaced.replace(/[\s.!?]+$/, '');
  const isQuestion = spaced.slice(text.length).includes('?');
  // "Don't" followed by a command counts as a no.
  const forbidden = DONT.exec(text)?.[1];
  if (NO.test(text) || (forbidden !== undefined && matchClause(forbidden) !== null)) {
    return { kind: 'no' };
  }
  const yes = isQuestion ? undefined : YES.exec(text)?.[0];
  // Healing a target also resends the broadcasts that it missed, so "yes, tell them again" is read
  // as "yes, heal it".
  const rest =
    yes === undefined ? text : text.slice(yes.length).replace(/^tell them again$/i, 'heal it');
  const found = yes !== undefined && rest === '' ? [] : parseClauses(rest, new Set());
  if (found === null) {
    return { kind: 'refused', why: REASONS.find(([words]) => words.test(text))?.[1] ?? '' };
  }
  if (isQuestion && found.some(isChange) && !POLITE_QUESTION.test(text)) {
    return { kind: 'refused', why: 'a question changes nothing; say it as an order' };
  }
  const calls = checkCalls(found, GRAMMAR_TOOLS);
  if (typeof calls === 'string') return { kind: 'refused', why: calls };
  return { kind: yes === undefined ? 'calls' : 'yes', calls };
}

/**
 * Parses clauses joined by connectors, trying each connector as the split point. Returns null if
 * `text` does not parse. `text` is always a suffix of the sentence, so its length identifies it.
 * `failed` has the lengths of those that did not parse, so that none is tried twice.
 */
function parseClauses(text: string, failed: Set<number>): readonly Call[] | null {
  if (failed.has(text.length)) return null;
  const single = matchClause(text);
  if (single !== null) return [single];
  const splits = [...text.matchAll(CONNECTOR)].map(
    ({ index, 0: connector }) => [index, index + connector.length] as const,
  );
  for (const [end, start] of splits) {
    const first = matchClause(text.slice(0, end));
    const others = first === null ? null : parseClauses(text.slice(start), failed);
    if (others !== null) return [first!, ...others];
  }
  // Last, try a broadcast without quotation marks. It is rejected if the text after a connector
  // could be a further command.
  const broadcast = matchUnquoted(text);
  if (
    broadcast !== null &&
    !QUALIFIER.test(broadcast.input.text) &&
    splits.every(([, start]) => !parseClauses(text.slice(start), failed))
  ) {
    return [broadcast];
  }
  failed.add(text.length);
  return null;
}

const NEAREST: readonly (readonly [RegExp, string])[] = [
  [
    /\b(?:tell|inform|notify|announce|broadcast) (?!me\b)/,
    'skein broadcast "TEXT" [--to TARGET] [--at TIME]',
  ],
  [/\bask\b/, 'skein ask "QUESTION"'],
  [/\b(?:delegate|assign)/, 'skein delegate "TASK"'],
  [/\bfreez/, 'skein mesh freeze TARGET'],
  [/\b(?:halt|paus|stop|suspend|shut|kill)/, 'skein halt fleet/NAME'],
  [/\b(?:thaw|unfreez|resum|continu)/, 'skein mesh thaw TARGET'],
  [/\b(?:heal|fix|repair|restart|reboot|restor)/, 'skein heal TARGET'],
  [/\b(?:exclud|includ)/, 'skein mesh exclude CLASS CAPABILITY'],
  [/\bon.call/, 'skein mesh on-call'],
  [/\b(?:re)?calibrat/, 'skein mesh calibrate'],
  [/\b(?:kpi|key figure)/, 'skein mesh kpis'],
  [/\bdaily/, 'skein mesh daily'],
  [/\b(?:stuck|waiting|busy|running)/, 'skein top'],
  [/\bconflict/, 'skein mesh conflicts'],
  [/\b(?:incident|fail|crash|happen)/, 'skein mesh incidents'],
  [/\b(?:status|show|what|how|why)/, 'skein status TARGET'],
];

/**
 * Returns commands to suggest for a rejected sentence. Their arguments stay placeholders, because
 * the sentence was not understood.
 */
export function nearestCommands(sentence: string): readonly string[] {
  const text = sentence.slice(0, LENGTH_MAX).toLowerCase();
  return NEAREST.flatMap(([words, command]) => (words.test(text) ? [command] : [])).slice(0, 3);
}
