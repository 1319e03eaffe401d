/**
 * Tells which tasks of a list a commit message names. A squash may quote several messages or a pull request's description, with
 * or without indentation. It does no I/O.
 */
import type { work } from '../../../../core/contracts/index.ts';
import { commitBody, IDENTITY_TRAILER, wrapBody } from '../../delivery/core/commit-message.ts';
import { EARLIER_FAILURE } from '../../tasks/core/earlier-failure.ts';
import { collapse, NO_NAME, parseIdentity, type TaskIdentity } from '../../tasks/core/identity.ts';

export interface Matches {
  /** The ids of the tasks that the commit carries. */
  readonly same: readonly string[];
  /** The tasks of which it carries another version. */
  readonly edited: readonly string[];
  /** The tasks that equal one that it carries, except that they stand in another section or list. */
  readonly moved: readonly string[];
}

/** The message of one landed commit. `body` has the lines above its trailers. */
interface Landing {
  readonly body: readonly string[];
  readonly run: string;
  task?: string;
  agent?: string;
  hasIdentity?: boolean;
}

interface Listed extends TaskIdentity {
  readonly id: string;
  readonly task: work.TaskSpec;
}

const IDENTITY = new RegExp(`^[\\s>*]*${IDENTITY_TRAILER}: ((?:-|[0-9a-f]+) [0-9a-f]+ [0-9a-f]+)\\s*$`);
const TRAILER = /^(?: {4})?Skein-(\w+): (.*)$/;

export class TaskMatcher {
  readonly #by: Readonly<Record<keyof TaskIdentity | 'stem', ReadonlyMap<string, readonly Listed[]>>>;
  readonly #template: string | undefined;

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
      stem: Map.groupBy(listed, ({ id }) => idStem(id)),
    };
    this.#template = template;
  }

  match(message: string): Matches {
    const lines = message.split(/\r?\n/);
    const all = [
      ...lines.flatMap((line) => IDENTITY.exec(line)?.[1] ?? []).map((text) => this.#matchIdentity(parseIdentity(text))),
      ...parseLandings(lines).flatMap((landing) => (landing.hasIdentity === true ? [] : this.#matchBody(landing))),
    ];
    return {
      same: all.flatMap(({ same }) => same),
      edited: all.flatMap(({ edited }) => edited),
      moved: all.flatMap(({ moved }) => moved),
    };
  }

  /** Two ids decide. If one side has none, the place does, so that a task can be given an id after it has landed. */
  #matchIdentity({ name, place, content }: TaskIdentity): Matches {
    const versions =
      this.#by.name.get(name) ?? (this.#by.place.get(place) ?? []).filter((one) => one.name === NO_NAME || name === NO_NAME);
    const same = versions.filter((one) => one.content === content);
    if (same.length > 0) return { same: ids(same), edited: [], moved: [] };
    return { same: [], edited: ids(versions), moved: ids(this.#by.content.get(content) ?? []) };
  }

  /**
   * Matches a commit that has no identity, as 0.3.0 wrote them. An id can be a position, so the message must also be the one that
   * this task, and no other, would get. It has the title, the headings and the text.
   */
  #matchBody({ body, run, task: id = '', agent = '' }: Landing): Matches {
    const failure = body.findLastIndex((line) => line.startsWith(EARLIER_FAILURE));
    const lines = failure === -1 ? body : body.slice(0, failure);
    const named = (this.#by.stem.get(idStem(id)) ?? []).filter((one) => one.name === NO_NAME || one.id === id);
    const same = named.filter(({ task }) => {
      const isComplete = this.#template?.includes('{title}') === true && (task.text === '' || this.#template.includes('{text}'));
      const runs = isComplete ? [{ run }, { run, commitMessage: this.#template }] : [{ run }];
      const bodies = runs
        .flatMap((one) => [one, { ...one, conventionalCommits: true as const }])
        .map((one) => commitBody({ run: one, task: { ...task, id }, attempt: { agent } }));
      // Releases up to 0.7.0 did not wrap lines.
      return bodies.some((text) => endsWithLines(lines, text) || endsWithLines(lines, wrapBody(text)));
    });
    if (same.length > 0) return { same: same.length === 1 ? ids(same) : [], edited: [], moved: [] };
    return { same: [], edited: ids(named.filter(({ task }) => lines.some((line) => isLine(line, task.title)))), moved: [] };
  }
}

function parseLandings(lines: readonly string[]): Landing[] {
  const landings: Landing[] = [];
  let body: string[] = [];
  for (const line of lines) {
    const [, key, value = ''] = TRAILER.exec(line) ?? [];
    const last = landings.at(-1);
    if (key === undefined) {
      if (line.trim() !== '') body.push(collapse(line));
    } else if (key === 'Run') {
      landings.push({ body, run: value.trim() });
      body = [];
    } else if (last !== undefined) {
      if (key === 'Task') last.task = value.replace(/ \d+\s*$/, '');
      if (key === 'Agent') last.agent = value.trim();
      if (key === 'Identity') last.hasIdentity = true;
    }
  }
  return landings;
}

function endsWithLines(lines: readonly string[], text: string): boolean {
  const wanted = text.split('\n').filter((line) => line.trim() !== '');
  const start = lines.length - wanted.length;
  return start >= 0 && wanted.every((line, i) => isLine(lines[start + i]!, collapse(line)));
}

/** In a squash, a hosting service puts a bullet before each subject, or a pull request's number after the only one. */
function isLine(line: string, wanted: string): boolean {
  return line === wanted || line === `* ${wanted}` || line.replace(/ \(#\d+\)$/, '') === wanted;
}

/** Removes the number that tells equal titles apart, which depends on their order. */
function idStem(id: string): string {
  return id.replace(/-\d+$/, '');
}

function ids(listed: readonly Listed[]): string[] {
  return listed.map(({ id }) => id);
}
