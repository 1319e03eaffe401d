/** Reads the files of a folder with one task per file, as the Backlog.md tool keeps it. */
import {
  clip,
  Diagnostics,
  type Draft,
  type ReadOptions,
  type State,
  type TaskProblem,
} from './draft.ts';
import { addFileTask, addUnreadableFile, hasTitle } from './front-matter.ts';
import { lineAt } from './json-text.ts';
import { parseMarkdownOutline, splitFrontMatter } from './outline.ts';
import { RecordReader } from './record-reader.ts';
import { stateNamed } from './status.ts';

export interface FolderFile {
  readonly name: string;
  readonly text: string;
  /** The state that its subfolder gives it regardless of its status, as `completed` does. */
  readonly state: State | null;
  /** Why the file, or the subfolder of this name, could not be opened. */
  readonly problem?: Pick<TaskProblem, 'what' | 'todo'>;
}

export interface Folder {
  readonly files: readonly FolderFile[];
  /** The files and subfolders that are left out, and why. */
  readonly notes: readonly (readonly [names: string, reason: string])[];
}

const NO_TITLE = 'no front matter with a `title`';

export function readFolderFiles(
  files: readonly FolderFile[],
  options: ReadOptions,
  diagnostics: Diagnostics,
): Draft[] {
  const reader = new RecordReader(diagnostics, options);
  // The lines of all files are numbered in one sequence, and `offset` is the number of lines in the
  // earlier files.
  let offset = 0;
  for (const file of files) {
    if (reader.isFull) break;
    diagnostics.sources.push({ name: file.name, offset });
    addFile(file, offset, reader, options, diagnostics);
    offset += lineAt(file.text, file.text.length);
  }
  const drafts = reader.finish();
  // In Backlog.md, a parent task has its own acceptance criteria. So once none of its sub-tasks is
  // open, it runs as a task itself.
  const parentsOfOpenTasks = new Set(
    drafts.flatMap(({ state, parent }) => (state === 'open' ? parent : [])),
  );
  for (const draft of drafts) draft.hasOwnWork ||= !parentsOfOpenTasks.has(draft);
  const names = clip(files.map(({ name }) => name).join(', '));
  if (drafts.length === 0 && diagnostics.problems.length === 0) {
    diagnostics.problem(
      0,
      'no Markdown file in the folder has front matter with a `title`',
      `name a task file instead${names === '' ? '' : `; it has ${names}`}`,
    );
  }
  return drafts;
}

function addFile(
  { text, state, problem }: FolderFile,
  offset: number,
  reader: RecordReader,
  options: ReadOptions,
  diagnostics: Diagnostics,
): void {
  const { frontMatter } = splitFrontMatter(text);
  const isDone =
    stateNamed(/^status:(.*)/m.exec(frontMatter)?.[1] ?? '', options.statuses) === 'done';
  const fixedState = state ?? (isDone ? 'done' : null);
  if (fixedState !== null) {
    // Only the id of such a task matters, so its body is not parsed, and its problems are ignored.
    const outline = { frontMatter, lines: [], blocks: [], code: new Set<number>() };
    const draft = hasTitle(outline)
      ? addFileTask(outline, offset, reader, new Diagnostics())
      : null;
    if (draft !== null) {
      draft.state = fixedState;
    } else if (state !== null && hasTitle(outline)) {
      addUnreadableFile(text, offset, reader).state = state;
    }
    // A service does not rely on the status in a file that it cannot read.
    if (draft !== null || state !== null || !diagnostics.isPerTask) return;
  }

  const problems: TaskProblem[] = [];
  // The notes of the Markdown parser are dropped, because Backlog.md marks its sections with HTML
  // comments, and each of those would get one.
  const parsing = new Diagnostics();
  const outline = parseMarkdownOutline(text, parsing);
  const draft = diagnostics.collect(problems, () => {
    if (problem !== undefined) diagnostics.problem(offset + 1, problem.what, problem.todo);
    for (const { line, what, todo } of parsing.problems) {
      diagnostics.problem(offset + (line || 1), what, todo);
    }
    return hasTitle(outline) ? addFileTask(outline, offset, reader, diagnostics) : null;
  });

  if (draft !== null) {
    draft.problems.push(...problems);
  } else if (diagnostics.isPerTask) {
    const unreadable = addUnreadableFile(text, offset, reader);
    unreadable.problems.push(
      ...(problems.length > 0
        ? problems
        : [{ line: offset + 1, what: NO_TITLE, todo: 'add it if the file is a task' }]),
    );
    // A file such as a README must not hold up the tasks after it.
    if (problems.length === 0 && unreadable.isPlaceholder === true) unreadable.state = 'postponed';
  } else if (!hasTitle(outline)) {
    diagnostics.note(offset + 1, `${NO_TITLE}; left out`);
  }
}
