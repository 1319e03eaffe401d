/** Finds and reads the Markdown files of a folder of tasks, and of its subfolders. */
import { type Dirent, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../../core/kernel/decode-text.ts';
import { type State, TASKS_MAX } from './core/draft.ts';
import type { Folder, FolderFile } from './core/folder.ts';
import type { TaskProblem } from './core/task-file.ts';

const FILES_MAX = 2 * TASKS_MAX;
const BYTES_MAX = 32 * 1024 * 1024;
const MARKDOWN = /\.(?:md|markdown)$/i;
/**
 * The subfolders whose tasks do not run. They are read because open tasks may name them as
 * dependencies.
 */
const FOLDER_STATES: readonly (readonly [RegExp, State])[] = [
  [/^[\d_ -]*(?:completed?|done|closed|finished|archived?|archives|cancell?ed)$/i, 'done'],
  [
    /^[\d_ -]*(?:drafts?|templates?|ideas|icebox|deferred|blocked|on[_ -]?hold|(?:in[_ -]?)?review)$/i,
    'postponed',
  ],
];

type Found = Omit<FolderFile, 'text'>;

/**
 * Reads a folder. In the layout of the Backlog.md tool, only `tasks/` and `completed/` are read:
 * the documents and decisions beside them have titles too.
 */
export function readFolder(path: string): Folder | TaskProblem {
  const isFolder = (name: string): boolean => {
    try {
      return statSync(join(path, name)).isDirectory();
    } catch {
      return false; // a missing folder, or a broken link
    }
  };

  const tasks = isFolder('tasks') ? 'tasks' : '.';
  const completed =
    tasks === 'tasks' ? 'completed' : basename(path) === 'tasks' ? '../completed' : null;

  const found: Found[] = [];
  const notes: [string, string][] = [];
  const visited = new Set<string>();
  const visit = (folder: string, state: State | null): void => {
    if (found.length > FILES_MAX || visited.size > FILES_MAX) return;
    const real = realpathSync(join(path, folder));
    if (visited.has(real)) return;
    visited.add(real);
    for (const entry of visibleEntries(join(path, folder))) {
      const name = join(folder, entry.name);
      if (entry.isDirectory()) {
        const own =
          state ?? FOLDER_STATES.find(([pattern]) => pattern.test(entry.name))?.[1] ?? null;
        if (own !== state) {
          notes.push([`${name}/`, 'its tasks are left out, because of the name of the folder']);
        }
        try {
          visit(name, own);
        } catch (error) {
          found.push({ name, state: own, problem: cannotOpen(error) });
        }
      } else if (entry.isSymbolicLink() && isFolder(name)) {
        notes.push([name, 'a link to a folder is not read']);
      } else if (MARKDOWN.test(name)) {
        found.push({ name, state });
      }
    }
  };

  visit(tasks, null);
  if (completed !== null && isFolder(completed)) visit(completed, 'done');
  if (tasks === 'tasks') {
    const others = visibleEntries(path).filter(
      ({ name }) => name !== tasks && name !== completed && (MARKDOWN.test(name) || isFolder(name)),
    );
    if (others.length > 0) {
      notes.push([
        others.map(({ name }) => name).join(', '),
        'not read; only tasks/ and completed/ are',
      ]);
    }
  }

  if (found.length > FILES_MAX) return tooLarge(`${FILES_MAX} Markdown files`);
  if (visited.size > FILES_MAX) return tooLarge(`${FILES_MAX} subfolders`);
  const files = readFiles(path, found);
  return files === null ? tooLarge(`${BYTES_MAX} bytes of Markdown`) : { files, notes };
}

function visibleEntries(folder: string): Dirent[] {
  const { compare } = new Intl.Collator('en', { numeric: true });
  return readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !name.startsWith('.') && name !== 'node_modules')
    .toSorted((a, b) => compare(a.name, b.name));
}

/** Returns null if the files are too large together. */
function readFiles(path: string, found: readonly Found[]): FolderFile[] | null {
  const files: FolderFile[] = [];
  let size = 0;
  for (const file of found) {
    try {
      const entry = file.problem === undefined ? statSync(join(path, file.name)) : null;
      if (entry?.isFile() === false) continue;
      if ((size += entry?.size ?? 0) > BYTES_MAX) return null;
      files.push({
        ...file,
        text: entry === null ? '' : decodeText(readFileSync(join(path, file.name)), 'the file'),
      });
    } catch (error) {
      // Without its state, the file of a finished task is reported too. Other tasks may depend on
      // its id.
      if (error instanceof EncodingError) {
        files.push({
          ...file,
          state: null,
          text: '',
          problem: { what: error.what, todo: SAVE_AS_UTF8 },
        });
      } else {
        files.push({ ...file, text: '', problem: cannotOpen(error) });
      }
    }
  }
  return files;
}

function cannotOpen(error: unknown): NonNullable<FolderFile['problem']> {
  return {
    what: `it cannot be read: ${(error as Error).message}`,
    todo: 'make it readable, or remove it',
  };
}

function tooLarge(what: string): TaskProblem {
  return { line: 0, what: `the folder has more than ${what}`, todo: 'split it into several runs' };
}
