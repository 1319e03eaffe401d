/**
 * Merges the lines of a file in which git found a conflict. It works from each side's edits instead
 * of its text, so a line that neither side added is never added. Git's `union` driver lacks that
 * property: in a cherry-pick, it also copies the neighbouring lines of commits that were left out.
 */

/**
 * Replaces the base's lines from `start` up to but excluding `end`. Every line ends with a line
 * feed.
 */
export interface LineEdit {
  readonly start: number;
  readonly end: number;
  readonly lines: readonly string[];
}

export interface LineMerge {
  readonly base: readonly string[];
  readonly ours: readonly LineEdit[];
  readonly theirs: readonly LineEdit[];
  /**
   * The lines of `base` that come from commits which our side does not have. Our side lacks them,
   * but did not remove them.
   */
  readonly unshared: ReadonlySet<string>;
  /**
   * Which edits at one place are both kept:
   * - `union`: all;
   * - `prose` and `code`: insertions;
   * - `own`: only their insertion beside unshared lines, where our side has added nothing;
   * - `none`: none.
   */
  readonly keeps: 'union' | 'prose' | 'code' | 'own' | 'none';
  readonly labels: { readonly ours: string; readonly theirs: string; readonly base: string };
}

export interface MergedLines {
  readonly lines: readonly string[];
  /**
   * `combined` if the insertions of both sides were kept somewhere, and `conflict` if `lines` has
   * markers.
   */
  readonly status: 'merged' | 'combined' | 'conflict';
}

/** A range of the base in which edits overlap or touch. */
interface Region {
  readonly start: number;
  end: number;
  readonly ours: LineEdit[];
  readonly theirs: LineEdit[];
}

const HEADING = /^(?:#{1,6} |={1,6} |([=~^*-])\1{2,}\s*$)/;
const FENCE = /^\s*(?:```|~~~\w|~~~$)/m;
const LIST_ITEM = /^ {0,3}[-*+] /;

export function mergeLines(merge: LineMerge): MergedLines {
  const parts: (readonly string[])[] = [];
  const statuses = new Set<MergedLines['status']>();
  let at = 0;
  for (const region of findRegions(merge)) {
    const { lines, status } = mergeRegion(merge, region);
    parts.push(merge.base.slice(at, region.start), lines);
    statuses.add(status);
    at = region.end;
  }

  const status =
    (['conflict', 'combined'] as const).find((candidate) => statuses.has(candidate)) ?? 'merged';
  return { lines: [...parts, merge.base.slice(at)].flat(), status };
}

function findRegions({ base, ours, theirs }: LineMerge): Region[] {
  const ourEdits = ours.map((edit, at) =>
    alignDeletion(base, edit, ours[at - 1]?.end ?? 0, theirs),
  );
  const theirEdits = theirs.map((edit, at) =>
    alignInsertion(base, edit, theirs[at - 1]?.end ?? 0, ourEdits),
  );
  const edits = [
    ...ourEdits.map((edit) => ['ours', edit] as const),
    ...theirEdits.map((edit) => ['theirs', edit] as const),
  ];
  const regions: Region[] = [];
  for (const [side, edit] of edits.toSorted(([, a], [, b]) => a.start - b.start)) {
    let region = regions.at(-1);
    if (region === undefined || edit.start > region.end) {
      region = { start: edit.start, end: edit.end, ours: [], theirs: [] };
      regions.push(region);
    }
    region.end = Math.max(region.end, edit.end);
    region[side].push(edit);
  }
  return regions;
}

/**
 * A deletion between equal lines has several valid positions. Prefers the one that does not
 * surround an edit of the other side.
 */
function alignDeletion(
  base: readonly string[],
  edit: LineEdit,
  startMin: number,
  others: readonly LineEdit[],
): LineEdit {
  const inner = others.find(({ start }) => edit.start < start && start < edit.end);
  if (edit.lines.length > 0 || inner === undefined) return edit;
  const start = edit.start - (edit.end - inner.start);
  const isEquivalent =
    start >= startMin && isSame(base.slice(start, edit.start), base.slice(inner.start, edit.end));
  return isEquivalent ? { start, end: inner.start, lines: [] } : edit;
}

/**
 * Likewise, moves an insertion from within an edit of the other side to its start, if that gives
 * the same text.
 */
function alignInsertion(
  base: readonly string[],
  edit: LineEdit,
  startMin: number,
  others: readonly LineEdit[],
): LineEdit {
  const outer = others.find(({ start, end }) => start < edit.start && edit.start < end);
  if (edit.start < edit.end || outer === undefined || outer.start < startMin) return edit;
  const skipped = base.slice(outer.start, edit.start);
  const text = [...skipped, ...edit.lines];
  const isEquivalent = isSame(text.slice(edit.lines.length), skipped);
  return isEquivalent
    ? { start: outer.start, end: outer.start, lines: text.slice(0, edit.lines.length) }
    : edit;
}

function mergeRegion({ base, unshared, keeps, labels }: LineMerge, region: Region): MergedLines {
  const ours = applyEdits(base, region, region.ours);
  const theirs = applyEdits(base, region, region.theirs);
  if (region.theirs.length === 0 || isSame(ours, theirs)) return { lines: ours, status: 'merged' };
  if (region.ours.length === 0) return { lines: theirs, status: 'merged' };

  const ourAdded = region.ours.flatMap(({ lines }) => lines);
  const theirAdded = region.theirs.flatMap(({ lines }) => lines);
  const isInsertion = region.theirs.every(({ start, end }) => start === end);
  const onlyInserted =
    isInsertion &&
    base.slice(region.start, region.end).every((line) => isBlank(line) || unshared.has(line));
  const isBeside = region.theirs.every(
    ({ start }) => start === region.start || start === region.end,
  );
  const areTheirsFirst = region.theirs.every(({ end }) =>
    region.ours.every((edit) => end <= edit.start && end < edit.end),
  );
  const [first, second] = areTheirsFirst ? [theirAdded, ourAdded] : [ourAdded, theirAdded];

  // An edited line of a commit that is left out is still that commit's line.
  const isLeftOut = (line: string): boolean =>
    !isBlank(line) && unshared.has(line) && !ours.includes(line);
  const editsLeftOut = region.theirs.some(({ start, end }) =>
    base.slice(start, end).some(isLeftOut),
  );
  if (keeps === 'union' && !editsLeftOut) return { lines: union(first, second), status: 'merged' };
  if (onlyInserted && ourAdded.length === 0 && isBeside && keeps !== 'none') {
    return { lines: theirAdded, status: 'merged' };
  }
  const prose = onlyInserted && keeps === 'prose' ? joinProse(first, second) : null;
  if (prose !== null) return { lines: prose, status: 'combined' };
  if (onlyInserted && keeps === 'code') return { lines: join(first, second), status: 'combined' };

  const ending = [...ours, ...theirs][0]?.endsWith('\r\n') === true ? '\r\n' : '\n';
  const own = theirs.filter(
    (line) => !unshared.has(line) || theirAdded.includes(line) || ours.includes(line),
  );
  const incoming = onlyInserted ? theirAdded : own;
  // Two new files often begin alike, for example with their imports.
  const shared = base.length === 0 ? commonLength(ours, incoming) : 0;
  const original = base.slice(region.start, region.end).filter((line) => !isLeftOut(line));
  const marked = [
    [`<<<<<<< ${labels.ours}${ending}`, ...ours.slice(shared)],
    [`||||||| ${labels.base}${ending}`, ...original],
    [`=======${ending}`, ...incoming.slice(shared)],
  ];
  return {
    lines: [ours.slice(0, shared), ...marked, `>>>>>>> ${labels.theirs}${ending}`].flat(),
    status: 'conflict',
  };
}

function applyEdits(base: readonly string[], region: Region, edits: readonly LineEdit[]): string[] {
  const edited = edits.flatMap(({ start, lines }, at) => [
    ...base.slice(edits[at - 1]?.end ?? region.start, start),
    ...lines,
  ]);
  return [...edited, ...base.slice(edits.at(-1)?.end ?? region.start, region.end)];
}

/**
 * Keeps each insertion whole, because two functions that end alike still need an ending each. One
 * within the other is kept once.
 */
function join(first: readonly string[], second: readonly string[]): readonly string[] {
  const includes = (outer: readonly string[], inner: readonly string[]): boolean =>
    `\n${outer.join('')}`.includes(`\n${inner.join('')}`);
  if (includes(first, second)) return first;
  return includes(second, first) ? second : [...first, ...second];
}

/** As in git, lines with which both sides begin or end are kept once. */
function union(first: readonly string[], second: readonly string[]): readonly string[] {
  const leading = commonLength(first, second);
  const trailing = commonLength(
    first.slice(leading).toReversed(),
    second.slice(leading).toReversed(),
  );
  const middle = (lines: readonly string[]): readonly string[] =>
    lines.slice(leading, lines.length - trailing);
  return [
    ...first.slice(0, leading),
    ...join(middle(first), middle(second)),
    ...first.slice(first.length - trailing),
  ];
}

/**
 * Two changelog entries that each begin the section "Unreleased" become one section with one list.
 * Returns null for two versions of the same text, most of which would be doubled.
 */
function joinProse(first: readonly string[], second: readonly string[]): readonly string[] | null {
  const common = first.slice(0, commonLength(first, second));
  const fence = common.findIndex((line) => FENCE.test(line));
  const headingEnd =
    common.findLastIndex((line, at) => HEADING.test(line) && (fence < 0 || at < fence)) + 1;
  let shared = headingEnd;
  while (shared < common.length && isBlank(common[shared]!)) shared += 1;

  const firstItems = listItems(first.slice(shared));
  const secondItems = listItems(second.slice(shared));
  if (firstItems !== null && secondItems !== null) {
    const known = new Set(firstItems.map((item) => item.join('')));
    const items = [...firstItems, ...secondItems.filter((item) => !known.has(item.join('')))];
    return [
      ...first.slice(0, shared),
      ...items.flat(),
      ...second.slice(second.findLastIndex((line) => !isBlank(line)) + 1),
    ];
  }
  const restStart = headingEnd > 0 && isBlank(first.at(-1)!) ? shared : headingEnd;
  const joined = join(first.slice(restStart), second.slice(restStart));
  const areBothKept = restStart + joined.length > Math.max(first.length, second.length);
  return areBothKept && areMostlySame(first.slice(restStart), second.slice(restStart))
    ? null
    : [...first.slice(0, restStart), ...joined];
}

function areMostlySame(first: readonly string[], second: readonly string[]): boolean {
  const withWords = (lines: readonly string[]): Set<string> =>
    new Set(lines.filter((line) => /\S +\S/.test(line)));
  const ours = withWords(first);
  const theirs = withWords(second);
  const shared = [...ours].filter((line) => theirs.has(line)).length;
  return shared > 1 && 2 * shared > Math.min(ours.size, theirs.size);
}

/**
 * Splits a list into its items, each with its indented continuation. Returns null for any other
 * text.
 */
function listItems(lines: readonly string[]): string[][] | null {
  const indentation = (line: string): number => line.search(/\S/);
  const items: string[][] = [];
  for (const line of lines.slice(0, lines.findLastIndex((candidate) => !isBlank(candidate)) + 1)) {
    const item = items.at(-1);
    if (item !== undefined && indentation(line) > indentation(item[0]!)) item.push(line);
    else if (LIST_ITEM.test(line)) items.push([line]);
    else return null;
  }
  return items.length === 0 ? null : items;
}

function commonLength(first: readonly string[], second: readonly string[]): number {
  const different = first.findIndex((line, at) => line !== second[at]);
  return different < 0 ? first.length : different;
}

function isSame(first: readonly string[], second: readonly string[]): boolean {
  return first.length === second.length && commonLength(first, second) === first.length;
}

function isBlank(line: string): boolean {
  return line.trim() === '';
}
