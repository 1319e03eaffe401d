/**
 * The types and limits that all readers of task lists share. A reader produces drafts, which
 * `finalize-drafts.ts` turns into tasks, and diagnostics for the user.
 */
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { TaskReading } from '../../contracts/task-readings.ts';

export const TASKS_MAX = 10_000; // the limit of a RunSpec
/**
 * The most entries in a file. It includes finished tasks, which make up most of a tracker's export.
 */
export const RECORDS_MAX: number = 10 * TASKS_MAX;
export const NEEDS_MAX = 256; // the limit of a TaskSpec
export const NESTING_MAX = 100; // syntactic depth; parsers recurse, or take quadratic time
export const TEXT_MAX = 32_768;
export const DEPTH_MAX = 32; // depth of nested lists and sub-tasks; readers recurse
const PROBLEMS_MAX = 20; // more are reported only after these are fixed
const NOTES_MAX = 40;
const RANGES_MAX = 12;
const FILES_SHOWN = 3;

export const EXAMPLE =
  'write lines such as `- [ ] fix the parser (claims: src/parser/**, checks: npm test)`';

/** The keys that may appear in parentheses after a title. */
export const ATTRIBUTES = [
  'id',
  'needs',
  'claims',
  'checks',
  'agent',
  'estimate',
  'allow',
  'repairs',
  'capabilities',
  'directory',
] as const;
export type Attribute = (typeof ATTRIBUTES)[number];
/** The fields of a task. `given: false` marks an optional task, for which no other task waits. */
export type Key = Attribute | 'title' | 'text' | 'given';
export type Fields = Partial<Record<Key, unknown>>;

/** What a list says about a task, apart from the fields of its `TaskSpec`. */
export interface TaskOrigin {
  /** Whether the list gives the id. Otherwise it is derived from the title. */
  readonly hasOwnId: boolean;
  /**
   * The file within a folder, and the headings, parent tasks and label above the task, outermost
   * first.
   */
  readonly section: readonly string[];
  /** The task's own text, without the headings and prose above it. */
  readonly text: string;
  /**
   * The ids of the tasks that it needs and that the list marks as done. Absent if there are none.
   */
  readonly doneNeeds?: readonly string[];
}

export interface ReadOptions {
  readonly readAs?: readonly TaskReading[] | undefined;
  /** Maps the names of a table's columns to fields, such as `Resumo` to `title`. */
  readonly columns?: Readonly<Record<string, string>> | undefined;
  /** Maps a team's own status names to known ones, such as `Signoff` to `done`. */
  readonly statuses?: Readonly<Record<string, string>> | undefined;
  /**
   * For a service, where no person sees a plan first. A problem in one task then concerns only that
   * task, and an unknown dependency is a problem instead of a note.
   */
  readonly isPerTask?: boolean | undefined;
  /** The working directory of tasks that name none, relative to the top of the repository. */
  readonly directory?: string | undefined;
  /**
   * If set, a derived id ends with a hash of the title, so that it does not change when other tasks
   * are added, moved or removed.
   */
  readonly hasStableIds?: boolean | undefined;
  /** Called with the id and the origin of each task of the file. */
  readonly onOrigin?: ((id: string, origin: TaskOrigin) => void) | undefined;
}

/**
 * The state of a listed task. A dependency on a done or cancelled task is fulfilled. A postponed
 * task is left out of the run, and so is every task that depends on it.
 */
export type State = 'open' | 'done' | 'cancelled' | 'postponed';

/**
 * A reference to a task from prose or from a tracker's link. Unlike with `needs`, the task may be
 * missing from the list.
 */
export interface Reference {
  readonly name: string;
  /** The referenced task's state, if the source gives it. */
  readonly state?: State;
  /** True if the words may not refer to a task at all, so that a failed lookup needs no note. */
  readonly tentative?: boolean;
}

/** A task as read, before ids and dependencies are resolved. */
export interface Draft {
  readonly line: number;
  readonly fields: Fields;
  state: State;
  /** The text from which the id is derived, if not the title. */
  slugSource?: string;
  /**
   * Other names by which dependencies may refer to it, such as `2.1` or a tracker's internal id.
   */
  readonly aliases: string[];
  /** Tasks that this one depends on, according to its prose or a tracker's links. */
  readonly dependsOn: Reference[];
  /** Tasks that depend on this one. */
  readonly blocks: Reference[];
  /** Dependencies that follow from its position in the list. */
  after: readonly Draft[];
  parent: Draft | null;
  /**
   * For a task with sub-tasks: true if it has work of its own and runs after them, and false if it
   * only groups them.
   */
  hasOwnWork: boolean;
  /**
   * The headings and introductory prose above the task in the list, which are added to the task's
   * text.
   */
  context: string;
  /**
   * If the title's paragraph continues in the task's text, the number of characters of that
   * continuation. `context` is inserted after them.
   */
  leadLength?: number;
  /** The whole file, if the task is part of a plan. */
  plan?: string;
  /** Why an open task does not start. */
  obstacle?: Pick<TaskProblem, 'what' | 'todo'>;
  /** With `isPerTask`, the problems of this task. */
  readonly problems: TaskProblem[];
  /** True if it only holds the place of an entry that could not be read or identified. */
  isPlaceholder?: boolean;
  /** The id of the task that it became. */
  taskId?: string;
}

export function newDraft(line: number, fields: Fields, state: State = 'open'): Draft {
  const hasOwnWork = [fields.checks, fields.repairs].some((value) => value !== undefined);
  const links = { aliases: [], dependsOn: [], blocks: [], after: [], parent: null };
  return { line, fields, state, ...links, hasOwnWork, context: '', problems: [] };
}

export interface TaskProblem {
  /** The file, when a folder of task files is read. */
  readonly file?: string;
  /** The line, from 1, or 0 for the file as a whole. */
  readonly line: number;
  readonly what: string;
  /** How to fix the problem. */
  readonly todo: string;
  /** Set if the file may be correct, but is prose whose tasks are not clear. */
  readonly isProse?: true;
}

/**
 * A file in a folder of task files. The lines of all files are numbered in one sequence, and
 * `offset` is the number of lines in the files before this one.
 */
export interface Source {
  readonly name: string;
  readonly offset: number;
}

/**
 * Collects problems, which reject the task list, and notes, which report what was left out or was
 * ambiguous.
 */
export class Diagnostics {
  readonly problems: TaskProblem[] = [];
  /** Maps the text of each note to the lines that it applies to. */
  readonly #notes = new Map<string, number[]>();
  /** The files of a folder, or empty when a single file is read. */
  readonly sources: Source[] = [];
  readonly isPerTask: boolean;
  /** The list that new problems are added to. */
  #target = this.problems;

  constructor(isPerTask = false) {
    this.isPerTask = isPerTask;
  }

  problem(line: number, what: string, todo: string): void {
    if (
      this.#target.length >= PROBLEMS_MAX ||
      this.#target.some((one) => one.line === line && one.what === what)
    ) {
      return;
    }
    this.#target.push({ line, what, todo });
  }

  /**
   * Runs `read` for one task. With `isPerTask`, its problems are added to `problems` and do not
   * reject the list.
   */
  collect<T>(problems: TaskProblem[], read: () => T): T {
    const outer = this.#target;
    if (this.isPerTask) this.#target = problems;
    try {
      return read();
    } finally {
      this.#target = outer;
    }
  }

  /** Like `collect`, for a function that creates the task's draft. */
  readTask(read: () => Draft): Draft {
    const problems: TaskProblem[] = [];
    const draft = this.collect(problems, read);
    draft.problems.push(...problems);
    return draft;
  }

  taskProblem(draft: Draft, what: string, todo: string): void {
    this.collect(draft.problems, () => this.problem(draft.line, what, todo));
  }

  /** Adds a note. Notes with the same text are merged, and line 0 means the file as a whole. */
  note(line: number, text: string, lastLine: number = line): void {
    const lines = this.#notes.get(text) ?? [];
    this.#notes.set(text, lines);
    for (let at = line; at > 0 && at <= lastLine; at++) lines.push(at);
  }

  /** Converts a line of the combined sequence to a file and its line. */
  locate(line: number): Pick<TaskProblem, 'file' | 'line'> {
    // A binary search, because a service locates every task of a large folder at each poll.
    let low = 0;
    let high = this.sources.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.sources[middle]!.offset < line) low = middle + 1;
      else high = middle;
    }
    const source = this.sources[low - 1];
    return source === undefined ? { line } : { file: source.name, line: line - source.offset };
  }

  /** Formats lines as `lines 3-5, 9`, or as file names when a folder is read. */
  formatPlaces(lines: readonly number[], unit = 'line'): string {
    if (this.sources.length === 0) return formatRanges(lines, unit);
    const shown = new Set(
      lines.slice(0, FILES_SHOWN).map((line) => clip(this.locate(line).file ?? '')),
    );
    return `${[...shown].join(', ')}${lines.length > FILES_SHOWN ? ` and ${lines.length - FILES_SHOWN} more` : ''}`;
  }

  /**
   * Formats the notes. `unit` is what a position is called: `line` for a file, and `message` for
   * tasks from the command line.
   */
  notes(unit: 'line' | 'message' = 'line'): string[] {
    const all = [...this.#notes];
    const max = this.isPerTask ? Infinity : NOTES_MAX;
    const shown = all
      .slice(0, max)
      .map(([text, lines]) =>
        lines.length === 0 ? text : `${this.formatPlaces(lines, unit)}: ${text}`,
      );
    const rest = all.slice(max);
    const restLines = rest.flatMap(([, lines]) => lines);
    const general = rest.filter(([, lines]) => lines.length === 0).map(([text]) => text);
    const more =
      restLines.length === 0
        ? []
        : [`${this.formatPlaces(restLines, unit)}: ${rest.length - general.length} more notes`];
    return [...shown, ...more, ...general];
  }
}

/** Formats numbers as ranges, such as `line 3` or `lines 3-5, 9`. */
function formatRanges(lines: readonly number[], unit: string): string {
  const sorted = [...new Set(lines)].toSorted((a, b) => a - b);
  const spans: [number, number][] = [];
  for (const line of sorted) {
    const last = spans.at(-1);
    if (last?.[1] === line - 1) last[1] = line;
    else spans.push([line, line]);
  }
  const shown = spans
    .slice(0, RANGES_MAX)
    .map(([from, to]) => (from === to ? String(from) : `${from}-${to}`));
  const more = spans.length > RANGES_MAX ? ` and ${spans.length - RANGES_MAX} more` : '';
  return `${unit}${sorted.length > 1 ? 's' : ''} ${shown.join(', ')}${more}`;
}

// Control and bidirectional override characters. They are removed because task text reaches
// terminals, commit messages and arguments.
// oxlint-disable-next-line no-control-regex -- these are what is removed
const CONTROLS = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;

const ESCAPES =
  // oxlint-disable-next-line no-control-regex -- escape sequences start with a control character
  /\u001b(?:\[[0-9;:?]{0,64}[@-~]|\][^\u0007\u001b\n]{0,2048}(?:\u0007|\u001b\\)|\([0B])/g;

/** Removes the colour codes, links and cursor movements of terminal output. */
export function withoutEscapes(text: string): string {
  return text.replace(ESCAPES, '');
}

export function withoutControls(text: string): string {
  return withoutEscapes(text).replace(CONTROLS, '');
}

/** Shortens and sanitizes a user's value for a one-line message. */
export function clip(text: string): string {
  const line = withoutControls(text.slice(0, 1_000)).replace(/\s+/g, ' ');
  return truncate(line, 120, '...');
}
