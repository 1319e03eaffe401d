/**
 * Reads the status that the text of a Markdown task states: `Status: Done`, or a heading `Status`
 * with the value below it.
 */
import { clip, type Diagnostics, type Draft, type ReadOptions } from './draft.ts';
import type { Block, Outline } from './outline.ts';
import { reportUnknownStatus, stateNamed } from './status.ts';
import { isStory } from './task-sections.ts';

export interface Status {
  readonly name: string;
  readonly line: number;
}

/**
 * How far below its heading a `Status:` line may stand. Further down, it is more likely to be about
 * something else.
 */
const LINES_BELOW_MAX = 12;
/**
 * Captures the value in `Status: Done`, also as a heading, a table row, or one of several fields on
 * a line.
 */
const STATUS_LINE =
  /(?:^|[|·•])[^\p{L}\d|]{0,12}(?:(?:story|task|current) )?status[*_]{0,2} ?[:：|](.*)/iu;
const STATUS_HEADING = /^[^\p{L}\d]{0,12}(?:\d\. )?(?:(?:story|task|current) )?status[*_:\s]*$/iu;
/** Matches the line below a table's header, such as `|---|---|`. */
const TABLE_DELIMITER = /^\s*\|[\s:|-]+$/;
/** Matches what may follow the name of a status: a remark, a date or another field. */
const REMARK = /[(,;|·•]|\s[-–]\s|—|[.:!]\s|\s(?:on |as of )?\d/;

/** Returns the status in the section of a task's heading, which ends at `end`. */
export function sectionStatus(
  { lines, code }: Outline,
  { line: start, end, level }: Pick<Block, 'line' | 'end' | 'level'>,
): Status | null {
  for (let line = start + 1; line <= end; line++) {
    const text = lines[line - 1]!.slice(0, 300);
    const isSubheading = text.startsWith(`${'#'.repeat(level + 1)} `);
    if (code.has(line) || (line - start > LINES_BELOW_MAX && !isSubheading)) continue;

    let value = STATUS_LINE.exec(text)?.[1];
    if (STATUS_HEADING.test(text)) value = valueBelow(lines.slice(line, Math.min(end, line + 10)));
    // In the header row of a table, the next cell is another column's name.
    const [nextLine = '', ...rows] = lines.slice(line, line + 3); // `line` counts from 1
    if (TABLE_DELIMITER.test(nextLine) && stateNamed(statusName(value ?? '')) === null) {
      value = valueInTable(text, rows);
    }

    const name = statusName(value ?? '');
    if (name !== '') return { name, line };
  }
  return null;
}

/** Returns the status that the text of a document states for itself, above line `before`. */
export function documentStatus(
  outline: Outline,
  before: number = outline.lines.length + 1,
): Status | null {
  const [first] = outline.blocks;
  const hasTitle = first?.kind === 'heading' && first.level === 1;
  const firstLine = first?.line ?? 1;
  const line = hasTitle ? firstLine : firstLine - 1;
  return sectionStatus(outline, { line, end: before - 1, level: 1 });
}

/** Sets the state of a task from the status in its text. */
export function applyStatus(
  draft: Draft,
  { name, line }: Status,
  { statuses }: ReadOptions,
  diagnostics: Diagnostics,
): void {
  const named = stateNamed(name, statuses);
  if (named === null) return reportUnknownStatus(draft, name, diagnostics);

  const hasBlockers = draft.dependsOn.length > 0 || draft.fields.needs !== undefined;
  if (named === 'blocked') draft.state = hasBlockers ? 'open' : 'postponed';
  else draft.state = named;

  if (draft.state === 'done' || draft.state === 'postponed') {
    diagnostics.note(
      line,
      `status \`${clip(name)}\`; left out, unless you use --read-status '${clip(name)}=open'`,
    );
  }
}

/**
 * Applies the status that a document states for itself, in its front matter or below its title, to
 * its open tasks. Only a story is held back by `Draft` or an unknown status, because in a plan
 * those describe the writing.
 */
export function applyDocumentStatus(
  outline: Outline,
  drafts: readonly Draft[],
  options: ReadOptions,
  diagnostics: Diagnostics,
): void {
  const status =
    frontMatterStatus(outline) ?? documentStatus(outline, preambleEnd(outline, drafts));
  if (status === null) return;

  const title = outline.blocks.find(({ kind }) => kind === 'heading')?.title ?? '';
  const isAboutWriting =
    stateNamed(status.name, options.statuses) === null || /^draft/i.test(status.name);
  if (isAboutWriting && !isStory(title)) return;
  for (const draft of drafts) {
    if (draft.state === 'open') applyStatus(draft, status, options, diagnostics);
  }
}

function frontMatterStatus({ frontMatter }: Outline): Status | null {
  const value = /^status:[ \t]*(\S.*)/m.exec(frontMatter)?.[1];
  return value === undefined ? null : { name: statusName(value), line: 1 };
}

/** Returns the line of the first section or task that is not about the document's status. */
function preambleEnd({ blocks, lines }: Outline, drafts: readonly Draft[]): number {
  const firstPart = blocks.find(
    (block, i) => i > 0 && block.kind === 'heading' && !/status/i.test(block.title),
  );
  const firstTask = drafts.find(({ fields }) => {
    const title = String(fields.title);
    return !/status/i.test(title) && stateNamed(title) === null;
  });
  return Math.min(firstPart?.line ?? Infinity, firstTask?.line ?? Infinity, lines.length + 1);
}

/**
 * Returns the cell in a table's `Status` column. Only a table with a single row describes the task
 * itself.
 */
function valueInTable(
  header: string,
  [firstRow, secondRow]: readonly string[],
): string | undefined {
  if (secondRow?.includes('|') === true) return undefined;
  const column = header.split('|').findIndex((cell) => STATUS_HEADING.test(cell));
  return column < 0 ? undefined : firstRow?.split('|')[column]?.slice(0, 300);
}

/**
 * Returns the value below a `Status` heading. In a list of checkboxes, it is the last one that is
 * ticked.
 */
function valueBelow(lines: readonly string[]): string | undefined {
  const end = lines.findIndex((line) => line.startsWith('#'));
  const texts = (end < 0 ? lines : lines.slice(0, end))
    .map((line) => line.slice(0, 300))
    .filter((line) => !/^[\s=-]*$/.test(line));
  const [first] = texts;
  if (first === undefined) return undefined;

  if (/^\s*[-*+] \[.\]/.test(first)) {
    return texts.flatMap((line) => /\[x\](.*)/i.exec(line)?.[1] ?? []).at(-1);
  }
  return STATUS_LINE.exec(first)?.[1] ?? first;
}

/** Strips markup, symbols and remarks. A check mark alone means done. */
function statusName(value: string): string {
  const [head = ''] = value
    .replace(/~~[^~]*~~|\[x\]|:[a-z_]+:|[*`]/gi, '')
    .replace(/^[^\p{L}\d]+/u, '')
    .split(REMARK, 1);
  const name = head
    .replace(/[^\p{L}\p{M}\d%]+$/u, '')
    .replace(/\p{Variation_Selector}/gu, '')
    .trim();
  return name === '' && /✅|✔|\[x\]|:white_check_mark:/iu.test(value) ? 'Done' : name;
}
