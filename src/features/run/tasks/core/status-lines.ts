/** Reads the status that the text of a Markdown task states: `Status: Done`, or a heading `Status` with the value below it. */
import { clip, type Diagnostics, type Draft, type ReadOptions } from './draft.ts';
import type { Placed } from './numbering.ts';
import type { Block, Outline } from './outline.ts';
import { phaseIn } from './phases.ts';
import { reportUnknownStatus, stateNamed } from './status.ts';
import { isStoryHeading, isTaskHeading } from './task-sections.ts';

export interface Status {
  readonly name: string;
  readonly line: number;
}

/** How far below its heading a `Status:` line may stand. Further down, it is more likely to be about something else. */
const LINES_BELOW_MAX = 12;
/** Captures the value in `Status: Done`, also as a heading, a table row, or one of several fields on a line. */
const STATUS_LINE = /(?:^|[|·•])[^\p{L}\d|]{0,12}(?:(?:story|task|current) )?status[*_]{0,2} ?[:：|](.*)/iu;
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
    let value = STATUS_HEADING.test(text) ? valueBelow(lines.slice(line, Math.min(end, line + 10))) : STATUS_LINE.exec(text)?.[1];
    // In the header row of a table, the next cell is another column's name.
    const [nextLine = '', ...rows] = lines.slice(line, line + 3); // `line` counts from 1
    if (TABLE_DELIMITER.test(nextLine) && stateNamed(statusName(value ?? '')) === null) value = valueInTable(text, rows);
    const name = statusName(value ?? '');
    if (name !== '') return { name, line };
  }
  return null;
}

/** Returns the status that the text of a document states for itself, above line `before`. */
export function documentStatus(outline: Outline, before: number = outline.lines.length + 1): Status | null {
  const [first] = outline.blocks;
  const line = first?.kind === 'heading' && first.level === 1 ? first.line : (first?.line ?? 1) - 1;
  return sectionStatus(outline, { line, end: before - 1, level: 1 });
}

/** Sets the state of a task from the status in its text. */
export function applyStatus(draft: Draft, { name, line }: Status, { statuses }: ReadOptions, diagnostics: Diagnostics): void {
  const named = stateNamed(name, statuses);
  if (named === null) return reportUnknownStatus(draft, name, diagnostics);
  const hasBlockers = draft.dependsOn.length > 0 || draft.fields.needs !== undefined;
  draft.state = named !== 'blocked' ? named : hasBlockers ? 'open' : 'postponed';
  if (draft.state === 'done') diagnostics.note(line, `status \`${clip(name)}\`; left out`);
  if (draft.state === 'postponed') diagnostics.note(line, `status \`${clip(name)}\`; left out until it is \`To Do\``);
}

/**
 * Handles the status that a document states for itself, in its front matter or above its first task. If the document is one
 * story, the status applies to its tasks. A finished plan only gets a note, because it may be the planning that is finished.
 */
export function applyDocumentStatus(
  outline: Outline,
  placed: readonly Placed[],
  options: ReadOptions,
  diagnostics: Diagnostics,
): void {
  const open = placed.filter(({ draft }) => draft.state === 'open');
  if (open.length === 0) return;
  // Without labels, the status itself may have been taken for the first task.
  const isStatus = (line: number): boolean =>
    [STATUS_HEADING, STATUS_LINE].some((form) => form.test(outline.lines[line - 1]?.slice(0, 300) ?? ''));
  const isMisreadStatus = ({ draft, section }: Placed): boolean =>
    isStatus(draft.line) || (isStatus(section) && stateNamed(String(draft.fields.title)) !== null);
  const firstTask = placed.find((task) => !isMisreadStatus(task));
  const inFrontMatter = /^status:[ \t]*(\S.*)/m.exec(outline.frontMatter)?.[1];
  const status =
    inFrontMatter === undefined ? documentStatus(outline, firstTask?.draft.line) : { name: statusName(inFrontMatter), line: 1 };
  if (status === null) return;
  const state = stateNamed(status.name, options.statuses);
  if (isOneStory(outline)) {
    for (const { draft } of open) applyStatus(draft, status, options, diagnostics);
  } else if (state === 'done' || state === 'cancelled') {
    diagnostics.note(status.line, `the document has the status \`${clip(status.name)}\`, but its open tasks run`);
  }
}

/** Whether a document is titled as a story, or has the sections of one, and is not divided into task headings or phases. */
function isOneStory({ blocks }: Outline): boolean {
  const headings = blocks.filter(({ kind }) => kind === 'heading');
  const stories = headings.filter(isStoryHeading);
  if (stories.length > 0) return stories.length === 1 && stories[0] === headings[0];
  if (headings.some((heading) => isTaskHeading(heading) || phaseIn(heading.title) !== null)) return false;
  return headings.some(
    ({ level, title }) => level === 2 && /^\P{L}{0,8}(?:acceptance criteria|(?:user )?story)\P{L}*$/iu.test(title),
  );
}

/** Returns the cell in a table's `Status` column. Only a table with a single row describes the task itself. */
function valueInTable(header: string, [firstRow, secondRow]: readonly string[]): string | undefined {
  if (secondRow?.includes('|') === true) return undefined;
  const column = header.split('|').findIndex((cell) => STATUS_HEADING.test(cell));
  return column < 0 ? undefined : firstRow?.split('|')[column]?.slice(0, 300);
}

/** Returns the value below a `Status` heading. In a list of checkboxes, it is the last one that is ticked. */
function valueBelow(lines: readonly string[]): string | undefined {
  const end = lines.findIndex((line) => line.startsWith('#'));
  const texts = (end < 0 ? lines : lines.slice(0, end))
    .map((line) => line.slice(0, 300))
    .filter((line) => !/^[\s=-]*$/.test(line));
  if (/^\s*[-*+] \[.\]/.test(texts[0] ?? '')) return texts.flatMap((line) => /\[x\](.*)/i.exec(line)?.[1] ?? []).at(-1);
  return STATUS_LINE.exec(texts[0] ?? '')?.[1] ?? texts[0];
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
