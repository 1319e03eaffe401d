/**
 * From which hosts an agent is known to speak, as their keys: who wrote to the scope of the agent itself, or is named by a federation.
 * In `universal` everybody writes, so that there nobody else may take a name that lives elsewhere. Of whom nobody here has heard, the
 * first word is taken; when he is met later, what was said in his name is looked at again.
 */
export class Voices {
  readonly #keys: Map<string, Set<string>> = new Map();
  /** Names that were looked at. */
  readonly #used: Set<string> = new Set();
  readonly #trusted: ReadonlySet<string>;
  /** Something that was shown may bear a name that is not its author's, or hide one that is. */
  moved = false;

  /** `trusted`: keys of hosts that may speak for everybody. */
  constructor(trusted: readonly string[]) {
    this.#trusted = new Set(trusted);
  }

  /** The agent lives where this key signs. */
  met(agent: string, key: string): void {
    const path = pathOf(agent);
    const keys = this.#keys.get(path) ?? new Set();
    if (keys.has(key)) return;
    this.#keys.set(path, keys.add(key));
    this.moved ||= this.#used.has(path);
  }

  maySpeakFor(key: string, agent: string): boolean {
    this.used(agent);
    return this.#trusted.has(key) || (this.#keys.get(pathOf(agent))?.has(key) ?? true);
  }

  used(agent: string): void {
    this.#used.add(pathOf(agent));
  }
}

/** `agent:<realm>/<path>`, `agent/<path>`: the path. */
function pathOf(agent: string): string {
  return agent.slice(agent.indexOf('/') + 1);
}
