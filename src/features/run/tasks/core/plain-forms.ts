/**
 * Handles Markdown documents whose tasks are headings or plain lines. Both are converted to blocks of kind `item`, so that one
 * reader handles every form. A block's `level` is its heading level, or 0 if it was not a heading.
 */
import { type Diagnostics, EXAMPLE } from './draft.ts';
import { hasOpenAttributes } from './attributes.ts';
import { hasAttributes, WRAP_COLUMN_MIN } from './entry.ts';
import { parseMarkers, sectionKind } from './markers.ts';
import { type Block, indentWidth, type Outline } from './outline.ts';
import { isStoryHeading } from './task-sections.ts';

const TASK_LABEL = /^\W{0,4}(?:(?:task|step|issue|ticket) #?\d|T-?\d+\b)/i;

/**
 * Returns the blocks with each task heading and its section merged into one item, or null if the headings are not the tasks.
 * `isForced` is set by `--read-as headings`.
 */
export function headingTasks({ blocks, lines }: Outline, isForced: boolean, diagnostics: Diagnostics): Block[] | null {
  const headings = blocks.filter((block) => block.kind === 'heading');
  // Headings that are explicitly tasks: they have a label such as "Task 1", attributes or a checkbox.
  // Stories are the tasks at any level, unless they are divided into labelled tasks.
  const hasStories = headings.some(isStoryHeading) && !headings.some(({ title }) => /^\W{0,4}(?:task #?|T-?)\d/i.test(title));
  const marked = hasStories
    ? headings.filter((heading) => isStoryHeading(heading) || hasAttributes(heading.title))
    : headings.filter(({ title }) => TASK_LABEL.test(title) || hasAttributes(title) || parseMarkers(title).box !== null);
  // Headings that could be tasks: all but generic section titles such as "Backlog" or "Done".
  const named = headings.filter(({ title }) => title !== '' && sectionKind(title) === null);
  const level = marked.length > 0 ? marked.reduce((least, one) => Math.min(least, one.level), 6) : taskLevel(blocks, named);
  const onlyLabelled = marked.some(({ title }) => TASK_LABEL.test(title));
  const chosen = new Set(hasStories ? marked : (onlyLabelled ? marked : named).filter((heading) => heading.level === level));
  // A title alone is what remains of a list whose last task was removed.
  if (chosen.size === 0 || (marked.length === 0 && !isForced && blocks.length === 1 && level === 1)) return null;

  const result: Block[] = [];
  const sections: Block[][] = [];
  let open: Block | null = null;
  for (const block of blocks) {
    if (block.kind === 'heading' && block.level <= (open?.level ?? 0)) open = null;
    if (open === null && chosen.has(block)) {
      result.push((open = { ...block, kind: 'item', children: [] }));
      sections.push([]);
    } else if (open === null) {
      result.push(block);
    } else {
      open.end = block.end;
      sections.at(-1)!.push(block);
    }
  }

  const hasList = blocks.some((block) => block.kind === 'item');
  // No heading is marked as a task, so guess. The headings are not the tasks in these cases:
  // - There is a list, and there is only one heading, or a list item has attributes.
  // - There is a list, and at most half of the sections begin with a description.
  // - There is no list, and a single heading is followed by lines that are not sentences.
  if (marked.length === 0 && !isForced) {
    const isDescribed = ([first]: Block[]): boolean =>
      first?.kind !== 'item' && !/:\W*$/.test(lines[(first?.end ?? 0) - 1] ?? '');
    const hasItemAttributes = blocks.some((block) => block.kind === 'item' && hasAttributes(block.title));
    if (hasList && (chosen.size < 2 || hasItemAttributes || sections.filter(isDescribed).length * 2 <= sections.length)) {
      return null;
    }
    if (chosen.size === 1 && !hasList && isLineList(sections[0]!, lines)) return null;
    for (const heading of chosen) {
      diagnostics.note(
        heading.line,
        'headings are read as tasks, with their sections as text; write `- [ ]` items or use --read-as bullets to override this, or skein plan --from for a specification',
      );
    }
  }

  // When headings are the tasks, treat any remaining list as text.
  return result.map((block) => (block.kind === 'item' && block.level === 0 ? { ...block, kind: 'text' } : block));
}

/**
 * Returns the outermost heading level that has several headings. A level is skipped if each of its headings is directly followed
 * by a subheading, because those headings only group the tasks.
 */
function taskLevel(blocks: readonly Block[], named: readonly Block[]): number {
  const next = new Map(blocks.map((block, i) => [block, blocks[i + 1]]));
  const at = (level: number): Block[] => named.filter((heading) => heading.level === level);
  for (let level = 1; level <= 6; level++) {
    const below = at(level + 1).map(({ title }) => title.toLowerCase());
    const isTemplate = new Set(below).size < below.length; // repeated subheadings, such as "Description" in every task
    const onlyGroups = !isTemplate && at(level).every((heading) => (next.get(heading)?.level ?? 0) > level);
    if (at(level).length > 1 && !onlyGroups) return level;
  }
  return named.at(-1)?.level ?? 0;
}

/**
 * For a document with both plain lines and lists, guesses whether the lines are the tasks or only introduce the lists.
 *
 * - `no`: fewer than three lines could be tasks, or a list item has attributes.
 * - `yes`: no list has a title such as "Tasks", and the lines look more like tasks than the items do. That is so if most items
 * are single words, or if the lines without closing punctuation outnumber the items.
 * - `perhaps`: any other case.
 */
export function areLinesTasks({ blocks, lines }: Outline): 'yes' | 'perhaps' | 'no' {
  const items = blocks.filter(({ kind }) => kind === 'item');
  const plain = blocks.flatMap(({ kind, line, end }) => {
    const own = lines.slice(line - 1, end);
    // CommonMark joins a line directly below a list to its last item.
    return kind === 'text' ? own : kind === 'item' ? own.slice(1).filter((text) => /^\p{Lu}/u.test(text)) : [];
  });
  const isWrapped = (i: number): boolean => (plain[i - 1]?.length ?? 0) >= WRAP_COLUMN_MIN && /^\p{Ll}/u.test(plain[i] ?? '');
  const candidateLines = plain.filter(
    (text, i) => /^\p{L}/u.test(text) && !/:\W{0,2}$/.test(text.slice(-3)) && !isWrapped(i) && !isWrapped(i + 1),
  );
  if (candidateLines.length < 3 || items.some(({ title }) => hasAttributes(title))) return 'no';
  const unpunctuatedLines = candidateLines.filter((text) => !/[.!?]$/.test(text.trimEnd())).length;
  const oneWordItems = items.filter(({ title }) => title.split(/\s+/, 2).length === 1).length;
  const hasTaskList = blocks.some(
    (block) => block.kind !== 'item' && block.level !== 1 && sectionKind(lines[block.end - 1]!.slice(0, 100)) === 'tasks',
  );
  return !hasTaskList && (oneWordItems * 2 > items.length || unpunctuatedLines > Math.max(2, items.length)) ? 'yes' : 'perhaps';
}

/** Whether a section consists of several lines that are not sentences. */
function isLineList(section: readonly Block[], lines: readonly string[]): boolean {
  const own = section.flatMap((block) => lines.slice(block.line - 1, block.end));
  return own.length > 1 && section.every((block) => block.kind === 'text') && own.every((line) => !/[.:]\s*$/.test(line));
}

/** Returns the blocks with every line of text as an item. Indented lines, lists and code belong to the line above. */
export function lineTasks({ blocks, lines }: Outline, isMarkdownFile: boolean, diagnostics: Diagnostics): Block[] {
  const result: Block[] = [];
  // The latest list item that became a task itself, because no line introduced it.
  let lastBullet: Block | undefined;

  for (const block of blocks) {
    if (block.kind !== 'text' && block.kind !== 'item') {
      const last = result.at(-1);
      if (block.kind === 'code' && last?.kind === 'item') last.end = block.end;
      else result.push(block);
      continue;
    }

    for (let line = block.line; line <= block.end; line++) {
      const text = lines[line - 1]!;
      if (text.trim() === '') continue;
      const last = result.at(-1);
      if (block.kind === 'item' && (line === block.line || /^\s/.test(text))) {
        // A list belongs to the line that introduces it.
        if (last === undefined || last.kind === 'heading' || last.kind === 'code' || last === lastBullet) {
          result.push((lastBullet = block));
          break;
        }
        result[result.length - 1] = { ...last, kind: 'item', end: line };
        continue;
      }

      const above = lines[line - 2] ?? '';
      const isWrapped = above.length >= WRAP_COLUMN_MIN && /^\p{Ll}/u.test(text) && /^\p{Lu}/u.test(last?.title ?? '');
      const isIndented = last !== undefined && indentWidth(text) > indentWidth(lines[last.line - 1]!) + 1;
      if (last?.kind === 'item' && (isWrapped || isIndented || /^\s*\(/.test(text) || hasOpenAttributes(above))) {
        if (isWrapped) {
          diagnostics.note(line, 'read as the continuation of the line above; start it with a capital if it is a task');
        }
        last.end = line;
      } else {
        const kind = /:\s*$|^\s*(?:>|<\/?\w+>\s*$|\/\/)/.test(text) ? 'text' : 'item';
        result.push({ ...block, kind, line, end: line, title: text.trim(), number: null, children: [] });
      }
    }
  }

  const items = result.filter((block) => block.kind === 'item');
  if (
    isMarkdownFile &&
    items.length === 1 &&
    /[.!?]$/.test(lines[items[0]!.end - 1]!.trim()) &&
    !hasAttributes(items[0]!.title)
  ) {
    diagnostics.problem(items[0]!.line, 'the file has one sentence and no list', `${EXAMPLE}, or give one task with -m`);
  } else if (blocks.some(({ kind }) => kind === 'item')) {
    diagnostics.note(
      0,
      'each line is read as a task, and a list as the text of the line above it; for the reverse, use --read-as bullets',
    );
  } else if (items.length > 1) {
    diagnostics.note(0, 'the file has no list, so each line is read as a task');
  }
  return result;
}
