/**
 * Reads Markdown files that are one task each, as the Backlog.md tool writes them. The front matter
 * has the fields, and the body is the task's text.
 */
import { readYamlRecord } from './documents.ts';
import type { Diagnostics, Draft } from './draft.ts';
import { unquote } from './attributes.ts';
import { parseMarkers } from './markers.ts';
import type { Outline } from './outline.ts';
import { phaseIn } from './phases.ts';
import type { Field, RecordReader } from './record-reader.ts';
import { documentStatus } from './status-lines.ts';
import { boxesIn, isExplicitTask, isTaskHeading } from './task-sections.ts';

/**
 * Front matter lists that set no field but are appended to the text, so that the agent sees them.
 */
const APPENDED_LISTS = ['references', 'documentation'];

export function hasTitle({ frontMatter }: Outline): boolean {
  return /^title:[ \t]*\S/im.test(frontMatter);
}

/**
 * Whether the file is a single task. A plan with many tasks can also have a title in its front
 * matter. So a file with a title is one task if it also has an `id` and a `status`, or if nothing
 * in its body is marked as a task or phase.
 */
export function isOneTask(outline: Outline): boolean {
  if (!hasTitle(outline)) return false;
  const { frontMatter, blocks } = outline;
  if (/^id:/m.test(frontMatter) && /^status:/m.test(frontMatter)) return true;
  const marksTasks = blocks.some(
    (block) => isTaskHeading(block) || (block.kind === 'heading' && phaseIn(block.title) !== null),
  );
  return (
    !marksTasks &&
    !boxesIn(blocks).some(isExplicitTask) &&
    !blocks.some((block) => block.kind !== 'text' && isExplicitTask(block))
  );
}

/**
 * Adds the file's task to `reader`, or returns null if the front matter is not valid. `offset` is
 * the number of lines in the files before this one.
 */
export function addFileTask(
  outline: Outline,
  offset: number,
  reader: RecordReader,
  diagnostics: Diagnostics,
): Draft | null {
  // Backlog.md accepts `assignee: @name`, which is invalid YAML, so quote it.
  const source = outline.frontMatter.replace(
    /^((?:assignee|reporter):[ \t]*)\[?(@[^\]'\n]*)\]?$/gm,
    "$1'$2'",
  );
  const record = readYamlRecord(source, offset, diagnostics);
  if (record === null) return null;
  const lists = APPENDED_LISTS.flatMap((name) => {
    const entries = [record[name]].flat().filter((entry) => typeof entry === 'string');
    return entries.length === 0
      ? []
      : `## ${name[0]!.toUpperCase()}${name.slice(1)}\n\n- ${entries.join('\n- ')}`;
  });
  const body = outline.lines.join('\n').trim();
  const fields: Field[] = Object.entries(record).filter(([name]) => !APPENDED_LISTS.includes(name));
  const steps = boxesIn(outline.blocks).map(({ title }) => parseMarkers(title).state);
  const status = record['status'] === undefined ? documentStatus(outline) : null;
  if (status !== null) fields.push(['status', status.name]);
  const isTicked =
    record['status'] === undefined &&
    status === null &&
    steps.length > 0 &&
    steps.every((state) => state === 'done');
  const draft = reader.addFields(
    [...fields, ['text', [body, ...lists].join('\n\n').trim()]],
    offset + 1,
  );
  if (isTicked) draft.state = 'done';
  return withNumberAliases(draft);
}

/**
 * Adds a task for a file that cannot be read, with the fields that identify it, as far as they can
 * be found line by line. Its ticket keeps its id that way, and the tasks that depend on it wait.
 */
export function addUnreadableFile(text: string, offset: number, reader: RecordReader): Draft {
  const head = /^\s*---[^]*?(?:\n---|$)/.exec(text.slice(0, 20_000))?.[0] ?? '';
  const fields = [...head.matchAll(/^(id|title|parent|parent_task_id):[ \t]*(\S.*)/gm)].map(
    ([, name, value]) => [name!, unquote(value!)],
  );
  const draft = reader.addFields(
    Object.entries({ title: 'unreadable file', ...Object.fromEntries(fields) }),
    offset + 1,
  );
  draft.isPlaceholder = draft.fields.id === undefined;
  return withNumberAliases(draft);
}

/**
 * Backlog.md writes a link as `task-7` even if the project's ids look like `BACK-7`, so this adds
 * `task-7` and `7` as aliases.
 */
function withNumberAliases(draft: Draft): Draft {
  const number =
    typeof draft.fields.id === 'string'
      ? /^[A-Za-z]+-([\d.]+)$/.exec(draft.fields.id)?.[1]
      : undefined;
  if (number !== undefined) draft.aliases.push(`task-${number}`, number);
  return draft;
}
