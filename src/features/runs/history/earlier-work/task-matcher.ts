/**
 * Tells which tasks of a list a commit message names. A squash may quote several messages or a pull
 * request's description, with or without indentation. It does no I/O.
 */
import type { work } from '../../contracts/index.ts';
import { IDENTITY_TRAILER } from '../../delivery/core/commit-message.ts';
import { NO_NAME, parseIdentity, type TaskIdentity } from '../../tasks/core/identity.ts';
import { BodyMatcher } from '../../../../migrations/features/runs/history/earlier-work/commit-bodies.ts';

export interface Matches {
  /** The ids of the tasks that the commit carries. */
  readonly same: readonly string[];
  /** The tasks of which it carries another version. */
  readonly edited: readonly string[];
  /**
   * The tasks that equal one that it carries, except that they stand in another section or list.
   */
  readonly moved: readonly string[];
}

interface Listed extends TaskIdentity {
  readonly id: string;
  readonly task: work.TaskSpec;
}

const IDENTITY = new RegExp(
  `^[\\s>*]*${IDENTITY_TRAILER}: ((?:-|[0-9a-f]+) [0-9a-f]+ [0-9a-f]+)\\s*$`,
);
export class TaskMatcher {
  readonly #by: Readonly<Record<keyof TaskIdentity, ReadonlyMap<string, readonly Listed[]>>>;
  readonly #bodies: BodyMatcher;

  /** Tasks without an identity match nothing. `template` is the repository's `commit-message`. */
  constructor(tasks: readonly work.TaskSpec[], template: string | undefined) {
    const listed = tasks.flatMap((task) =>
      task.identity === undefined ? [] : { ...parseIdentity(task.identity), id: task.id, task },
    );
    this.#by = {
      name: Map.groupBy(
        listed.filter(({ name }) => name !== NO_NAME),
        ({ name }) => name,
      ),
      place: Map.groupBy(listed, ({ place }) => place),
      content: Map.groupBy(listed, ({ content }) => content),
    };
    this.#bodies = new BodyMatcher(listed, template);
  }

  match(message: string): Matches {
    const lines = message.split(/\r?\n/);
    const identified = lines
      .flatMap((line) => IDENTITY.exec(line)?.[1] ?? [])
      .map((text) => this.#matchIdentity(parseIdentity(text)));
    const all = [...identified, ...this.#bodies.match(lines)];
    return {
      same: all.flatMap(({ same }) => same),
      edited: all.flatMap(({ edited }) => edited),
      moved: identified.flatMap(({ moved }) => moved),
    };
  }

  /**
   * Two ids decide. If one side has none, the place does, so that a task can be given an id after
   * it has landed.
   */
  #matchIdentity({ name, place, content }: TaskIdentity): Matches {
    const versions =
      this.#by.name.get(name) ??
      (this.#by.place.get(place) ?? []).filter((one) => one.name === NO_NAME || name === NO_NAME);
    const same = versions.filter((one) => one.content === content);
    if (same.length > 0) return { same: ids(same), edited: [], moved: [] };
    return { same: [], edited: ids(versions), moved: ids(this.#by.content.get(content) ?? []) };
  }
}

function ids(listed: readonly Listed[]): string[] {
  return listed.map(({ id }) => id);
}
