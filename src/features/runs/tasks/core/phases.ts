/**
 * Orders the tasks of a list by its phases: a task under "Phase 2" waits for those under "Phase 1".
 * A "draft" is a task as it was read from the list. Its `after` lists the tasks that it waits for,
 * and `given: false` marks it as optional, so that nothing waits for it.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import { type Diagnostics, type Draft, NEEDS_MAX } from './draft.ts';
import { parseMarkers } from './markers.ts';
import type { Block } from './outline.ts';

/** A phase number. `Phase 2.1` is [2, 1], and so is `Week 1` within `Phase 2`. */
export type Phase = readonly number[];

const NUMBER_WORDS = 'zero one two three four five six seven eight nine ten'.split(' ');
const ROMAN = 'I II III IV V VI VII VIII IX X XI XII'.split(' ');
const PHASE = new RegExp(
  String.raw`^[^\p{L}]{0,12}(?:(?:phase|fase|stage|milestone|sprint|wave|iteration|week|阶段)[ #-]{0,2}(?:(\d{1,4}(?:\.\d{1,3}){0,3})([a-z])?|(?<=[ #-])(${[...NUMBER_WORDS, ...ROMAN].join('|')}|[a-h]))(?![\p{L}\d])|第 ?(\d{1,3}|[一二三四五六七八九十]) ?阶段)`,
  'iu',
);
/**
 * Matches what must follow "Phase 2" in a sentence or a task title for it to name a phase:
 * punctuation or the end of the line.
 */
const SEPARATED = /^[*_]{0,2}\s{0,3}(?:$|[:：.(–—-])/;

/** Returns the phase that a heading or label names, or null. */
export function phaseIn(title: string, needsSeparator = false): Phase | null {
  const found = PHASE.exec(title);
  if (found === null || (needsSeparator && !SEPARATED.test(title.slice(found[0].length)))) {
    return null;
  }
  const [, digits, suffix, word, chinese] = found;
  // Numbers the letters from a = 1.
  const letter = (one: string): number => Number.parseInt(one, 36) - 9;
  if (digits !== undefined) {
    return [...digits.split('.').map(Number), ...(suffix === undefined ? [] : [letter(suffix)])];
  }
  if (chinese !== undefined) {
    return [Number(chinese) || '一二三四五六七八九十'.indexOf(chinese) + 1];
  }
  if (NUMBER_WORDS.includes(word!.toLowerCase())) {
    return [NUMBER_WORDS.indexOf(word!.toLowerCase())];
  }
  // A lower-case letter is a word, as in "Stage a release".
  if (word !== word!.toUpperCase()) return null;
  return [ROMAN.indexOf(word) + 1 || letter(word)];
}

/**
 * Maps each line that is in a phase to that phase, as set by headings, labels above a list, and
 * parent bullets.
 */
export function phasesByLine(
  blocks: readonly Block[],
  lines: readonly string[],
): Map<number, Phase> {
  const phases = new Map<number, Phase>();
  const mark = (block: Block, above: Phase): void => {
    const own =
      block.kind === 'item' ? phaseIn(parseMarkers(block.title).title, block.level === 0) : null;
    const phase = own === null ? above : [...above, ...own];
    if (phase.length > 0) {
      for (let line = block.line; line <= block.end; line++) phases.set(line, phase);
    }
    if (own === null) for (const child of block.children) mark(child, phase);
  };
  const headings: { readonly level: number; readonly phase: Phase }[] = [];
  // The phase that a line of text such as "Phase 2:" has set since the last heading.
  let label: Phase = [];
  for (const block of blocks) {
    if (block.level > 0) {
      while ((headings.at(-1)?.level ?? 0) >= block.level) headings.pop();
      label = [];
    }
    const above = headings.at(-1)?.phase ?? [];
    if (block.kind === 'heading') {
      headings.push({ level: block.level, phase: [...above, ...(phaseIn(block.title) ?? [])] });
    } else if (block.kind === 'text') {
      label = phaseIn(lines[block.line - 1]!, true) ?? label;
    }
    mark(block, [...above, ...label]);
  }
  return phases;
}

/**
 * Makes phases run in numeric order, regardless of their position in the file. Returns whether they
 * imposed any order.
 */
export function orderPhases(
  drafts: readonly Draft[],
  getPhase: (draft: Draft) => Phase | undefined,
  diagnostics: Diagnostics,
): boolean {
  const runs = runnable(drafts);
  const groups = [...groupBy(runs, (draft) => getPhase(draft)?.join('.') ?? '')];
  const ordered = groups.flatMap(([name, own]) =>
    name === '' ? [] : { phase: getPhase(own[0]!)!, own },
  );
  if (ordered.length < 2) return false;
  let previous: readonly Draft[] = [];
  for (const { own } of ordered.toSorted((a, b) => compare(a.phase, b.phase))) {
    if (previous.length > NEEDS_MAX) {
      const what = `a phase has ${previous.length} open tasks, and a task can wait for at most ${NEEDS_MAX}`;
      diagnostics.problem(previous[0]!.line, what, 'split the phase, or use --read-as unordered');
      return true;
    }
    for (const draft of own) draft.after = previous;
    const required = own.filter(({ fields }) => fields.given !== false);
    if (required.length > 0) previous = required;
  }
  diagnostics.note(
    0,
    `${ordered.length} phases run one after another, and the tasks of one phase in parallel; --read-as ordered runs one task at a time, and --read-as unordered ignores the phases`,
  );
  for (const draft of runs) {
    if (getPhase(draft) === undefined) {
      diagnostics.note(draft.line, 'in no phase, so it waits for none');
    }
  }
  return true;
}

/** Makes each task wait for the one above it. */
export function orderInSequence(drafts: readonly Draft[]): void {
  const runs = runnable(drafts);
  const subtasks = groupBy(runs, ({ parent }) => parent);
  const placed = new Set<Draft>();
  let previous: Draft[] = [];
  const place = (draft: Draft): void => {
    if (placed.has(draft)) return;
    placed.add(draft);
    // A parent runs after its sub-tasks.
    for (const child of subtasks.get(draft) ?? []) place(child);
    draft.after = previous;
    if (draft.fields.given !== false) previous = [draft];
  };
  for (const draft of runs) place(draft);
}

/**
 * Returns the drafts that become tasks, excluding those that are finished or only group their
 * sub-tasks.
 */
function runnable(drafts: readonly Draft[]): Draft[] {
  const parents = new Set(drafts.map(({ parent }) => parent));
  return drafts.filter(
    (draft) => draft.state === 'open' && (draft.hasOwnWork || !parents.has(draft)),
  );
}

function compare(a: Phase, b: Phase): number {
  const at = a.findIndex((number, i) => number !== b[i]);
  return at < 0 || at >= b.length ? a.length - b.length : a[at]! - b[at]!;
}
