/**
 * Matches the commits of releases up to 0.3.0, which have no identity trailer. An id can be a
 * position, so the message must also be the one that this task, and no other, would get. It has the
 * title, the headings and the text.
 */
import type { work } from '../../../../../features/runs/contracts/index.ts';
import { commitBody, wrapBody } from '../../../../../features/runs/delivery/core/commit-message.ts';
import { EARLIER_FAILURE } from '../../../../../features/runs/tasks/core/earlier-failure.ts';
import { collapse, NO_NAME } from '../../../../../features/runs/tasks/core/identity.ts';

type BodyMatches = Readonly<Record<'same' | 'edited', readonly string[]>>;

interface Listed {
  readonly name: string;
  readonly task: work.TaskSpec;
}

/** The message of one landed commit. `body` has the lines above its trailers. */
interface Landing {
  readonly body: readonly string[];
  readonly run: string;
  task?: string;
  agent?: string;
  hasIdentity?: boolean;
}

const TRAILER = /^(?: {4})?Skein-(\w+): (.*)$/;

export class BodyMatcher {
  readonly #byStem: ReadonlyMap<string, readonly Listed[]>;
  readonly #template: string | undefined;

  constructor(listed: readonly Listed[], template: string | undefined) {
    this.#byStem = Map.groupBy(listed, ({ task }) => idStem(task.id));
    this.#template = template;
  }

  /**
   * Returns the matches of each landed commit without an identity that the lines of a message
   * quote.
   */
  match(lines: readonly string[]): BodyMatches[] {
    return parseLandings(lines).flatMap((landing) =>
      landing.hasIdentity === true ? [] : this.#matchBody(landing),
    );
  }

  #matchBody({ body, run, task: id = '', agent = '' }: Landing): BodyMatches {
    // These commits also tell why an earlier attempt was rejected.
    const failure = body.findLastIndex((line) => line.startsWith(EARLIER_FAILURE));
    const lines = failure === -1 ? body : body.slice(0, failure);
    const named = (this.#byStem.get(idStem(id)) ?? []).filter(
      (one) => one.name === NO_NAME || one.task.id === id,
    );
    const same = named.filter(({ task }) => {
      const isComplete =
        this.#template?.includes('{title}') === true &&
        (task.text === '' || this.#template.includes('{text}'));
      const runs = isComplete ? [{ run }, { run, commitMessage: this.#template }] : [{ run }];
      const bodies = runs
        .flatMap((one) => [one, { ...one, conventionalCommits: true as const }])
        .map((one) => commitBody({ run: one, task: { ...task, id }, attempt: { agent } }));
      // Releases up to 0.7.0 did not wrap lines.
      return bodies.some(
        (text) => endsWithLines(lines, text) || endsWithLines(lines, wrapBody(text)),
      );
    });
    if (same.length > 0) {
      return { same: same.length === 1 ? same.map(({ task }) => task.id) : [], edited: [] };
    }
    const edited = named.filter(({ task }) => lines.some((line) => isLine(line, task.title)));
    return { same: [], edited: edited.map(({ task }) => task.id) };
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

/**
 * In a squash, a hosting service puts a bullet before each subject, or a pull request's number
 * after the only one.
 */
function isLine(line: string, wanted: string): boolean {
  return line === wanted || line === `* ${wanted}` || line.replace(/ \(#\d+\)$/, '') === wanted;
}

/** Removes the number that tells equal titles apart, which depends on their order. */
function idStem(id: string): string {
  return id.replace(/-\d+$/, '');
}
