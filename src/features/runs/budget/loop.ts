/**
 * Detects an agent that is stuck in a loop, by finding a repeating sequence of output lines. A
 * *round* is one repetition of that sequence. The caller pushes the lines and decides what to do.
 *
 * Each line is first normalized by masking what varies between rounds: times, durations, ids, token
 * counts, and turn and attempt numbers. Other numbers are kept, because `37 of 500` or `epoch 12`
 * shows progress. A single repeated line, such as a spinner, is not a loop and is left to the time
 * and output limits. The detector would rather miss a loop than stop useful work.
 *
 * It keeps hashes and short samples of the last 512 lines in ring buffers. A new line costs O(1),
 * and a repeated line up to 512 integer comparisons.
 */
export interface Loop {
  /** The number of lines in one round. */
  readonly period: number;
  readonly repeats: number;
  /** Up to five lines of the round, shortened. */
  readonly sample: readonly string[];
}

// The longest round: enough for an agent's turn with the output of a test run.
const PERIOD_MAX = 512;
const REPEATS = 12; // polling a starting server can take ten rounds, so the threshold is above that
// A round of only two distinct lines is often a normal request and reply, so it needs this many
// times `REPEATS`.
const SHORT_FACTOR = 4;
const LINE_MAX = 2_048; // a long line is reduced to this many characters from each end
const SAMPLE_MAX = 160;

// These patterns use only bounded repetition, because the output may be hostile.
const escapeSequence =
  // oxlint-disable-next-line no-control-regex -- escape sequences of terminals begin with a control character
  /\u001b(?:\[[0-9;?]{0,32}[ -/]{0,4}[@-~]|\][^\u0007\u001b]{0,256}(?:\u0007|\u001b\\)|[@-Z\\-_])/g;
const varying: readonly RegExp[] = [
  /\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:[.,]\d{1,9})?)?(?:Z|[+-]\d\d:?\d\d)?)?/g,
  /\b1[5-9]\d{8}(?:\d{3})?\b/g,
  /\b\d{1,2}:\d\d(?::\d\d(?:[.,]\d{1,9})?)?(?:\s?[AP]M)?\b/gi,
  /\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b/gi,
  /\b(?:0x[0-9a-f]{1,64}|(?=[0-9a-f]{0,64}\d)(?=\d{0,64}[a-f])[0-9a-f]{7,64})\b/gi,
  /(?<![A-Za-z0-9])(?=[A-Za-z]{0,64}\d{1,64}[A-Za-z]{1,64}\d)(?=[a-z0-9]{0,64}[A-Z])[A-Za-z0-9]{18,128}\b/g,
  /"[a-z_]{0,40}(?:tokens?|cost|usd|duration|time|timestamp|_ms|_at|seq|index|turns?|count)[a-z_]{0,40}"\s?:\s?-?\d{1,20}(?:\.\d{1,20})?/gi,
  /\b\d{1,9}(?:[.,]\d{1,9})?[ ]?(?:ns|µs|us|ms|s|sec|secs|seconds?|m|min|mins|minutes?|h|hours?)\b/gi,
  /\b[\d.,]{1,12}\s?k?\s?(?:input |output |total )?tokens?\b/gi,
  /\$\s?\d{1,9}(?:\.\d{1,9})?/g,
  /\b(?:turn|attempt|try|retry|pid|call|message)\s?[:#]?\s?\d{1,9}\b(?!\s?(?:\/|of)\s?\d)/gi,
];
const spinner = /[\u2800-\u28ff|/\\\-–—.…·•●○◐◓◑◒◴◷◶◵]{1,200}\s{0,8}/y;

export class LoopDetector {
  readonly #repeats: number;
  readonly #hash = new Int32Array(PERIOD_MAX);
  readonly #sample: string[] = [];
  /**
   * Indexed by period p: how many lines in a row have each been equal to the line p positions
   * earlier.
   */
  readonly #streaks = new Int32Array(PERIOD_MAX + 1);
  /**
   * How often each hash occurs in the last 512 lines. A line with an unseen hash ends all streaks,
   * without any comparison.
   */
  readonly #hashCounts = new Map<number, number>();
  #hasStreaks = false;
  #count = 0;

  /** `repeats` is the number of rounds that count as a loop, at least 2. */
  constructor(options: { readonly repeats?: number } = {}) {
    this.#repeats = Math.max(2, options.repeats ?? REPEATS);
  }

  /** Returns the loop that this line completes, or null. Blank lines are ignored. */
  push(line: string): Loop | null {
    const key = normalizeLine(line);
    if (key === '') return null;
    const hash = hashLine(key);
    const at = this.#count;
    let found: Loop | null = null;
    const furthest = this.#hashCounts.has(hash) ? Math.min(PERIOD_MAX, at) : 0;
    if (furthest === 0 && this.#hasStreaks) this.#streaks.fill(0);
    this.#hasStreaks = furthest > 0;
    for (let period = 1; period <= furthest; period++) {
      if (this.#hash[(at - period) & (PERIOD_MAX - 1)] !== hash) {
        this.#streaks[period] = 0;
        continue;
      }
      const streak = ++this.#streaks[period]!;
      // The first round has nothing to match, so n complete rounds give a streak of
      // `period * (n - 1)`.
      if (found === null && streak % period === 0 && streak >= period * (this.#repeats - 1)) {
        found = this.#confirmLoop(at, period, streak, hash);
      }
    }
    this.#remember(at, hash);
    this.#sample[at & (PERIOD_MAX - 1)] = key.slice(0, SAMPLE_MAX);
    this.#count = at + 1;
    return found;
  }

  #remember(at: number, hash: number): void {
    const place = at & (PERIOD_MAX - 1);
    if (at >= PERIOD_MAX) {
      const old = this.#hash[place]!;
      const left = this.#hashCounts.get(old)! - 1;
      if (left === 0) this.#hashCounts.delete(old);
      else this.#hashCounts.set(old, left);
    }
    this.#hashCounts.set(hash, (this.#hashCounts.get(hash) ?? 0) + 1);
    this.#hash[place] = hash;
  }

  #confirmLoop(at: number, period: number, streak: number, hash: number): Loop | null {
    const different = new Set([hash]);
    for (let back = 1; back < period; back++) {
      different.add(this.#hash[(at - back) & (PERIOD_MAX - 1)]!);
    }
    if (different.size < 2) return null;
    if (different.size === 2 && streak < period * (this.#repeats * SHORT_FACTOR - 1)) return null;
    const sample = Array.from(
      { length: Math.min(period, 5) },
      (_, i) => this.#sample[(at - period + i) & (PERIOD_MAX - 1)]!,
    );
    return { period, repeats: streak / period + 1, sample };
  }
}

/** Masks the parts of a line that vary between rounds. Returns '' if no content remains. */
function normalizeLine(line: string): string {
  let text =
    line.length <= 2 * LINE_MAX ? line : `${line.slice(0, LINE_MAX)} ${line.slice(-LINE_MAX)}`;
  text = text.replace(escapeSequence, '');
  const redrawn = text.trimEnd().lastIndexOf('\r');
  if (redrawn >= 0) text = text.slice(redrawn + 1); // keep only what a terminal would show
  text = text.trim();
  spinner.lastIndex = 0;
  if (spinner.test(text)) text = text.slice(spinner.lastIndex);
  for (const pattern of varying) text = text.replace(pattern, '~');
  text = text.replace(/\s+/g, ' ').trim();
  return /[\p{L}\p{N}~]/u.test(text) ? text : '';
}

/** FNV-1a. A collision would have to recur for a dozen rounds to matter. */
function hashLine(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash | 0;
}
