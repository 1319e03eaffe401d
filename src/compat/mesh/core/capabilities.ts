/**
 * Tracks which capabilities each agent of a mesh offers, for the coordinator's routing. An agent has the capabilities (`skills`)
 * of its class, such as edge or GPU, minus the exceptions that are stored in the tables `lacks` (by agent) and `excluded` (by
 * class).
 */
import type { Json } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { CLASSES } from '../../../features/mesh/core/classes.ts';
import type { Region } from './region.ts';

export class Capabilities {
  readonly #region: Region;
  readonly #lacks = new Map<number, readonly string[]>();
  /** The capabilities that an operator has excluded, by the index of the class in `CLASSES`. */
  readonly #excluded = new Map<number, readonly string[]>();

  constructor(region: Region) {
    this.#region = region;
  }

  load(table: string, key: string, value: Json): void {
    if (table === 'lacks') for (const each of value as readonly string[]) this.#addLacking(Number(key), each);
    if (table === 'excluded') this.#exclude(Number(key), value as readonly string[]);
  }

  /** Stops routing a capability to an agent that turned out not to have it. */
  withdraw(agent: number, capability: string, out: Effects): void {
    this.#addLacking(agent, capability);
    out.put('lacks', String(agent), this.#lacks.get(agent)!);
  }

  setExcluded(agentClass: number, capability: string, isExcluded: boolean, out: Effects): void {
    const others = (this.#excluded.get(agentClass) ?? []).filter((each) => each !== capability);
    const excluded = isExcluded ? [...others, capability] : others;
    this.#exclude(agentClass, excluded);
    out.put('excluded', String(agentClass), excluded.length === 0 ? null : excluded);
  }

  /** For display, such as `D from inference`. */
  get excluded(): string[] {
    return [...this.#excluded].flatMap(([agentClass, all]) => all.map((each) => `${CLASSES[agentClass]} from ${each}`));
  }

  /** Registers the capabilities of the agent's class, minus those it lacks and those excluded for the class. */
  describe(agent: number): void {
    const agentClass = this.#region.places.topology.classOf[agent]!;
    const without = [...(this.#lacks.get(agent) ?? []), ...(this.#excluded.get(agentClass) ?? [])];
    const skills = this.#region.places.skills[agentClass]!;
    this.#region.registry.describe(
      agent,
      without.length === 0 ? skills : skills.filter(({ capability }) => !without.includes(capability)),
    );
  }

  #addLacking(agent: number, capability: string): void {
    this.#lacks.set(agent, [...new Set([...(this.#lacks.get(agent) ?? []), capability])]);
    this.describe(agent);
  }

  #exclude(agentClass: number, capabilities: readonly string[]): void {
    this.#excluded.set(agentClass, capabilities);
    const { agents, classOf } = this.#region.places.topology;
    for (let agent = 0; agent < agents; agent++) if (classOf[agent] === agentClass) this.describe(agent);
  }
}
