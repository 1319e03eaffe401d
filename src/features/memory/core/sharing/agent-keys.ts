/**
 * Tracks which host keys each agent is known to write with, to prevent impersonation in the
 * `universal` scope, where every replica may write. A key is known for an agent if it wrote to the
 * agent's own scope, or if a federation lists it for that agent.
 *
 * Any key may use the name of an agent that has no known key. If a key becomes known later, the
 * memories written under that name are checked again.
 */
export class AgentKeys {
  readonly #keys: Map<string, Set<string>> = new Map();
  /** Agents whose names have been checked or appear as the author of a stored entry. */
  readonly #used: Set<string> = new Set();
  readonly #trusted: ReadonlySet<string>;
  /**
   * Whether the stored entries may show the wrong author, because a new key became known for an
   * agent in `#used`. The caller resets this flag.
   */
  needsRecheck = false;

  /** `trusted` lists the keys of hosts that may write as any agent. */
  constructor(trusted: readonly string[]) {
    this.#trusted = new Set(trusted);
  }

  /** Records that the agent runs on the host with this key. */
  add(agent: string, key: string): void {
    const path = agentPath(agent);
    const keys = this.#keys.get(path) ?? new Set();
    if (keys.has(key)) return;
    this.#keys.set(path, keys.add(key));
    this.needsRecheck ||= this.#used.has(path);
  }

  mayWriteAs(key: string, agent: string): boolean {
    this.markUsed(agent);
    return this.#trusted.has(key) || (this.#keys.get(agentPath(agent))?.has(key) ?? true);
  }

  markUsed(agent: string): void {
    this.#used.add(agentPath(agent));
  }
}

/** Extracts the path from `agent:<realm>/<path>` or `agent/<path>`. */
function agentPath(agent: string): string {
  return agent.slice(agent.indexOf('/') + 1);
}
