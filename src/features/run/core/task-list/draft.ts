/** What every reader of a task list produces: drafts, which `settle.ts` turns into tasks, and diagnostics. */
import type { TaskReading } from '../../../../core/protocol/task-readings.ts';

export const TASKS_MAX = 10_000; // as many as a RunSpec holds
/** Finished tasks count here, and a tracker's export is mostly those. */
export const RECORDS_MAX: number = 10 * TASKS_MAX;
export const NEEDS_MAX = 256; // as many as a TaskSpec holds
export const NESTING_MAX = 100; // of a file's syntax; parsers recurse, or take quadratic time
export const TEXT_MAX = 32_768;
export const DEPTH_MAX = 32; // of nested lists and sub-tasks; readers recurse
const PROBLEMS_MAX = 20; // whoever has fixed twenty runs it again
const NOTES_MAX = 40;
const RANGES_MAX = 12;
const FILES_SHOWN = 3;

export const EXAMPLE = 'write lines such as `- [ ] fix the parser (claims: src/parser/**, checks: npm test)`';

/** What may stand in parentheses after a title. */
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
export type Key = Attribute | 'title' | 'text' | 'given';
export type Fields = Partial<Record<Key, unknown>>;

export interface ReadOptions {
  readonly readAs?: readonly TaskReading[] | undefined;
  /** The working directory of tasks that name none, relative to the top of the repository. */
  readonly directory?: string | undefined;
  /** A derived id ends with a hash of the title, so that it stays when other tasks are added, moved or removed. */
  readonly hasStableIds?: boolean | undefined;
}

/** A dependency on a done or cancelled task is fulfilled. One on a postponed task leaves the dependent task out too. */
export type State = 'open' | 'done' | 'cancelled' | 'postponed';

/** A task named by prose or by a tracker. Unlike `needs`, it may be missing from the list. */
export interface Reference {
  readonly name: string;
  /** What the source says about its state. */
  readonly state?: State;
  /** True when the words may not mean a task at all, so that finding none is not worth a note. */
  readonly tentative?: boolean;
}

/** A task as read, before ids and dependencies are resolved. */
export interface Draft {
  readonly line: number;
  readonly fields: Fields;
  state: State;
  /** What its id is derived from, if not the title. */
  slugSource?: string;
  /** Other names that dependencies may use for it: `2.1`, a tracker's internal id. */
  readonly aliases: string[];
  readonly dependsOn: Reference[];
  /** Tasks that depend on this one. */
  readonly blocks: Reference[];
  /** Dependencies that follow from its position in the list. */
  after: readonly Draft[];
  parent: Draft | null;
  /** Whether it remains a task, run after its sub-tasks, when it has any. Otherwise it only groups them. */
  hasOwnWork: boolean;
  /** Headings and introductions, placed before its text. */
  context: string;
  /** How many characters of its text are in the paragraph of its title. Nothing is placed between them and the title. */
  leadLength?: number;
}

export function newDraft(line: number, fields: Fields, state: State = 'open'): Draft {
  const hasOwnWork = [fields.checks, fields.repairs].some((value) => value !== undefined);
  return { line, fields, state, aliases: [], dependsOn: [], blocks: [], after: [], parent: null, hasOwnWork, context: '' };
}

export interface TaskProblem {
  /** Within a folder of task files. */
  readonly file?: string;
  /** From 1; 0 = the file as a whole. */
  readonly line: number;
  readonly what: string;
  readonly todo: string;
}

/** A file of a folder. The lines of all files are numbered in one sequence, and `offset` of them come before this file. */
export interface Source {
  readonly name: string;
  readonly offset: number;
}

/** Problems refuse the list. Notes say what was left out or could have been meant otherwise. */
export class Diagnostics {
  readonly problems: TaskProblem[] = [];
  /** By text: the lines that it applies to. */
  readonly #notes = new Map<string, number[]>();
  /** Empty for a single file. */
  readonly sources: Source[] = [];

  problem(line: number, what: string, todo: string): void {
    if (this.problems.length >= PROBLEMS_MAX || this.problems.some((one) => one.line === line && one.what === what)) return;
    this.problems.push({ line, what, todo });
  }

  /** Notes with the same text are merged. Line 0 is the file as a whole. */
  note(line: number, text: string, lastLine: number = line): void {
    const lines = this.#notes.get(text) ?? [];
    this.#notes.set(text, lines);
    for (let at = line; at > 0 && at <= lastLine; at++) lines.push(at);
  }

  /** The file and its own line. */
  locate(line: number): Pick<TaskProblem, 'file' | 'line'> {
    const source = this.sources.findLast(({ offset }) => offset < line);
    return source === undefined ? { line } : { file: source.name, line: line - source.offset };
  }

  /** `lines 3-5, 9`, or the names of the files. */
  places(lines: readonly number[], unit = 'line'): string {
    if (this.sources.length === 0) return ranges(lines, unit);
    const shown = new Set(lines.slice(0, FILES_SHOWN).map((line) => clip(this.locate(line).file ?? '')));
    return `${[...shown].join(', ')}${lines.length > FILES_SHOWN ? ` and ${lines.length - FILES_SHOWN} more` : ''}`;
  }

  /** `unit` is what a position is called. */
  notes(unit: 'line' | 'message' = 'line'): string[] {
    const all = [...this.#notes];
    const shown = all
      .slice(0, NOTES_MAX)
      .map(([text, lines]) => (lines.length === 0 ? text : `${this.places(lines, unit)}: ${text}`));
    const rest = all.slice(NOTES_MAX);
    const restLines = rest.flatMap(([, lines]) => lines);
    const general = rest.filter(([, lines]) => lines.length === 0).map(([text]) => text);
    const more = restLines.length === 0 ? [] : [`${this.places(restLines, unit)}: ${rest.length - general.length} more notes`];
    return [...shown, ...more, ...general];
  }
}

/** `line 3`, `lines 3-5, 9`. */
function ranges(lines: readonly number[], unit: string): string {
  const sorted = [...new Set(lines)].toSorted((a, b) => a - b);
  const spans: [number, number][] = [];
  for (const line of sorted) {
    const last = spans.at(-1);
    if (last?.[1] === line - 1) last[1] = line;
    else spans.push([line, line]);
  }
  const shown = spans.slice(0, RANGES_MAX).map(([from, to]) => (from === to ? String(from) : `${from}-${to}`));
  const more = spans.length > RANGES_MAX ? ` and ${spans.length - RANGES_MAX} more` : '';
  return `${unit}${sorted.length > 1 ? 's' : ''} ${shown.join(', ')}${more}`;
}

// Task lists reach terminals, commit messages and arguments, so nothing in them may control those.
// oxlint-disable-next-line no-control-regex -- these are what is removed
const CONTROLS = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;

// oxlint-disable-next-line no-control-regex -- escape sequences start with a control character
const ESCAPES = /\u001b(?:\[[0-9;:?]{0,64}[@-~]|\][^\u0007\u001b\n]{0,2048}(?:\u0007|\u001b\\)|\([0B])/g;

/** Removes the colour codes, links and cursor movements of terminal output. */
export function withoutEscapes(text: string): string {
  return text.replace(ESCAPES, '');
}

export function withoutControls(text: string): string {
  return withoutEscapes(text).replace(CONTROLS, '');
}

/** A user's value as part of a one-line message. */
export function clip(text: string): string {
  const line = withoutControls(text.slice(0, 1_000)).replace(/\s+/g, ' ');
  return line.length > 120 ? `${line.slice(0, 117)}...` : line;
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
