/** Documents whose tasks are headings or plain lines. Both are rewritten as list items, so that one reader handles every form. */
import { type Diagnostics, EXAMPLE } from './draft.ts';
import { hasOpenAttributes } from './attributes.ts';
import { hasAttributes } from './entry.ts';
import { marksOf, sectionKind } from './markers.ts';
import { type Block, indentOf, type Outline } from './outline.ts';

const TASK_LABEL = /^\W{0,4}(?:(?:task|step|issue|ticket) #?\d|T-?\d+\b)/i;
const WRAP_COLUMN_MIN = 60; // a shorter line was not wrapped by an editor

/** The blocks with each task heading and its section as one item, or null when the headings are not the tasks. */
export function headingTasks({ blocks, lines }: Outline, diagnostics: Diagnostics): Block[] | null {
  const headings = blocks.filter((block) => block.kind === 'heading');
  const marked = headings.filter(({ title }) => TASK_LABEL.test(title) || hasAttributes(title) || marksOf(title).box !== null);
  const named = headings.filter(({ title }) => title !== '' && sectionKind(title) === null);
  const level = marked.length > 0 ? marked.reduce((least, one) => Math.min(least, one.level), 6) : taskLevel(blocks, named);
  const onlyLabelled = marked.some(({ title }) => TASK_LABEL.test(title));
  const chosen = new Set((onlyLabelled ? marked : named).filter((heading) => heading.level === level));
  if (chosen.size === 0) return null;

  const result: Block[] = [];
  const sections: Block[][] = [];
  let open: Block | null = null;
  for (const block of blocks) {
    if (block.kind === 'heading' && block.level <= level) open = null;
    if (chosen.has(block)) {
      result.push((open = { ...block, kind: 'item', children: [] }));
      sections.push([]);
    } else if (open === null) result.push(block);
    else {
      open.end = block.end;
      sections.at(-1)!.push(block);
    }
  }
  const hasList = blocks.some((block) => block.kind === 'item');
  if (marked.length === 0) {
    const isDescribed = ([first]: Block[]): boolean =>
      first?.kind !== 'item' && !/:\W*$/.test(lines[(first?.end ?? 0) - 1] ?? '');
    const hasItemAttributes = blocks.some((block) => block.kind === 'item' && hasAttributes(block.title));
    if (hasList && (chosen.size < 2 || hasItemAttributes || sections.filter(isDescribed).length * 2 <= sections.length))
      return null;
    if (chosen.size === 1 && !hasList && isLineList(sections[0]!, lines)) return null;
    for (const heading of chosen)
      diagnostics.note(
        heading.line,
        'headings are read as tasks, with their sections as text; write `- [ ]` items to override this',
      );
  }
  // Beside task headings a list is never a task.
  return result.map((block) => (block.kind === 'item' && block.level === 0 ? { ...block, kind: 'text' } : block));
}

/** The highest level with several headings, unless those only group the headings below them. */
function taskLevel(blocks: readonly Block[], named: readonly Block[]): number {
  const next = new Map(blocks.map((block, i) => [block, blocks[i + 1]]));
  const at = (level: number): Block[] => named.filter((heading) => heading.level === level);
  for (let level = 1; level <= 6; level++) {
    const below = at(level + 1).map(({ title }) => title.toLowerCase());
    const isTemplate = new Set(below).size < below.length; // "Description" and "Steps" in every task
    const onlyGroups = !isTemplate && at(level).every((heading) => (next.get(heading)?.level ?? 0) > level);
    if (at(level).length > 1 && !onlyGroups) return level;
  }
  return named.at(-1)?.level ?? 0;
}

/** Several short lines that are not sentences. */
function isLineList(section: readonly Block[], lines: readonly string[]): boolean {
  const own = section.flatMap((block) => lines.slice(block.line - 1, block.end));
  return own.length > 1 && section.every((block) => block.kind === 'text') && own.every((line) => !/[.:]\s*$/.test(line));
}

/** The blocks with every line of text as an item. Indented lines and code belong to the line above. */
export function lineTasks({ blocks, lines }: Outline, isMarkdownFile: boolean, diagnostics: Diagnostics): Block[] {
  const result: Block[] = [];
  for (const block of blocks) {
    if (block.kind !== 'text') {
      const last = result.at(-1);
      if (block.kind === 'code' && last?.kind === 'item') last.end = block.end;
      else result.push(block);
      continue;
    }
    for (let line = block.line; line <= block.end; line++) {
      const text = lines[line - 1]!;
      if (text.trim() === '') continue;
      const last = result.at(-1);
      const above = lines[line - 2] ?? '';
      const isWrapped = above.length >= WRAP_COLUMN_MIN && /^\p{Ll}/u.test(text) && /^\p{Lu}/u.test(last?.title ?? '');
      const isIndented = last !== undefined && indentOf(text) > indentOf(lines[last.line - 1]!) + 1;
      if (last?.kind === 'item' && (isWrapped || isIndented || /^\s*\(/.test(text) || hasOpenAttributes(above))) {
        if (isWrapped)
          diagnostics.note(line, 'read as the continuation of the line above; start it with a capital if it is a task');
        last.end = line;
      } else {
        const kind = /:\s*$|^\s*(?:>|<\/?\w+>\s*$|\/\/)/.test(text) ? 'text' : 'item';
        result.push({ ...block, kind, line, end: line, title: text.trim(), children: [] });
      }
    }
  }
  const items = result.filter((block) => block.kind === 'item');
  if (isMarkdownFile && items.length === 1 && /[.!?]$/.test(lines[items[0]!.end - 1]!.trim()) && !hasAttributes(items[0]!.title))
    diagnostics.problem(items[0]!.line, 'the file has one sentence and no list', `${EXAMPLE}, or give one task with -m`);
  else if (items.length > 1) diagnostics.note(0, 'the file has no list, so each line is read as a task');
  return result;
}
