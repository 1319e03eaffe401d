/**
 * Gives a task of a list an identity that outlives its run. It does not depend on the task's
 * position, its dependencies, its agent or the prose around it, so a list can be rearranged and
 * extended without its finished tasks counting as new.
 */
import type { work } from '../../contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { Draft, TaskOrigin } from './draft.ts';

/**
 * Three hashes. `name` covers the list and the task's own id, and is `-` without one. `place`
 * covers list, section and title.
 */
export interface TaskIdentity {
  readonly name: string;
  readonly place: string;
  readonly content: string;
}

export const NO_NAME = '-';
const HASH_DIGITS = 12;
/** A one-line label directly above a list, such as `Backend:` or `**Backend**`. */
const LIST_LABEL = /^(?:.{1,60}:[*_]*|\*\*[^*]{1,60}\*\*)$/;
/**
 * A position at the start of a title, such as `Task 2:` or `3.`, which changes when the list is
 * reordered.
 */
const POSITION = /^(?:(?:task|step) #?\d+(?:\.\d+)*[:.)]|\d+(?:\.\d+)*[.)]) /i;
const PICTOGRAPHS = /\p{Extended_Pictographic}|\uFE0F/gu;

/** `file` is the task's file, if the list is a folder. */
export function taskOrigin(
  { context, fields }: Draft,
  hasOwnId: boolean,
  file: string | undefined,
): TaskOrigin {
  const lines = context.split('\n');
  const path = /^Part of: (.*)/.exec(lines[0]!)?.[1]!.split(' > ') ?? [];
  const label = LIST_LABEL.exec(lines.slice(path.length === 0 ? 0 : 1).at(-1) ?? '') ?? [];
  // People mark the progress of a section with emoji.
  const headings = [...path, ...label].map(
    (heading) => collapse(heading.replace(PICTOGRAPHS, '')) || heading,
  );
  const text = typeof fields.text === 'string' ? collapse(fields.text) : '';
  return { hasOwnId, section: file === undefined ? headings : [file, ...headings], text };
}

/**
 * Returns the tasks, each with an identity if it has an origin. `list` names the list. Tasks that
 * are equal in every respect are told apart by their number of occurrence.
 */
export function withIdentities(
  tasks: readonly work.TaskSpec[],
  origins: ReadonlyMap<string, TaskOrigin>,
  list: string,
): work.TaskSpec[] {
  const occurrences = new Map<string, number>();
  return tasks.map((task) => {
    const origin = origins.get(task.id);
    if (origin === undefined) return task;
    const title = withoutPosition(task.title);
    const content = hash([
      title,
      origin.text,
      task.claims.toSorted(),
      task.checks.toSorted(),
      task.directory ?? '',
      task.mends,
    ]);
    const key = JSON.stringify([origin.section, content]);
    occurrences.set(key, (occurrences.get(key) ?? 0) + 1);
    const place = hash([list, origin.section, title, occurrences.get(key)]);
    return {
      ...task,
      identity: `${origin.hasOwnId ? identityName(list, task.id) : NO_NAME} ${place} ${content}`,
    };
  });
}

/** Splits the value of `TaskSpec.identity` or of a `Skein-Identity` trailer. */
export function parseIdentity(text: string): TaskIdentity {
  const [name = NO_NAME, place = '', content = ''] = text.split(' ');
  return { name, place, content };
}

export function withoutPosition(title: string): string {
  return title.replace(POSITION, '');
}

export function collapse(text: string): string {
  return text.replace(/\s+/g, ' ').trim();
}

function hash(value: unknown): string {
  return sha256Hex(JSON.stringify(value)).slice(0, HASH_DIGITS);
}

/** The first part of the identity of a task whose list gives it an id. */
export function identityName(list: string, id: string): string {
  return hash([list, id]);
}
