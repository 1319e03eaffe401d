/**
 * Resolves the targets in an operator's natural-language sentence to a mesh. It replaces "it" and "them" with the subject of the
 * previous answer, and applies exceptions such as "except sector 7".
 */
import type { LiveMesh } from '../live-mesh.ts';
import { type Scope, TARGETS_MAX } from '../../../features/mesh/natural-language/calls.ts';

/** Thrown for a sentence that cannot be carried out as stated. */
export class UnclearSentenceError extends Error {}

/** The subject of the previous answer, and the agents that it named. */
export interface Topic {
  readonly targets: readonly string[];
  readonly agents: readonly number[];
}

export const NO_TOPIC: Topic = { targets: [], agents: [] };

/**
 * Returns the targets of a call, with pronouns and exceptions resolved.
 *
 * @throws UnclearSentenceError if a pronoun is ambiguous or an exception is invalid.
 */
export function resolveTargets(mesh: LiveMesh, topic: Topic, { targets, except }: Scope): readonly string[] {
  const expand = (names: readonly string[]): string[] => [...new Set(names.flatMap((name) => resolvePronoun(name, topic)))];
  const chosen = expand(targets);
  if (except === undefined) return chosen;
  const excepted = expand(except);
  const all = chosen.includes('mesh') ? mesh.sectors.map((_, sector) => `sector/${sector}`) : chosen;
  if (![...all, ...excepted].every((target) => target.startsWith('sector/'))) {
    throw new UnclearSentenceError('only whole sectors can be excepted, from the mesh or from other sectors');
  }
  const stray = excepted.find((target) => !all.includes(target));
  if (stray !== undefined) throw new UnclearSentenceError(`the exception ${stray} is not part of ${listTargets(chosen)}`);
  const left = all.filter((target) => !excepted.includes(target));
  if (left.length === 0) throw new UnclearSentenceError('the exceptions leave no target');
  if (left.length > TARGETS_MAX) {
    throw new UnclearSentenceError(`that leaves ${left.length} sectors; a sentence can name ${TARGETS_MAX}`);
  }
  return left;
}

function resolvePronoun(name: string, { targets, agents }: Topic): readonly string[] {
  if (name !== 'it' && name !== 'them') return [name];
  if (name === 'them' && agents.length > 0) return agents.map((agent) => `agent/${agent}`);
  if (targets.length === 1 || (name === 'them' && targets.length > 1)) return targets;
  throw new UnclearSentenceError(`it is not clear what "${name}" refers to; name a sector, a cluster or an agent`);
}

/** Lists the targets. Three or more consecutive ones are shortened to a range: `sector/0, sector/2 to sector/99`. */
export function listTargets(targets: readonly string[]): string {
  const isConsecutive = (i: number): boolean =>
    targets[i] !== undefined && targets[i] === targets[i - 1]?.replace(/\d+$/, increment);
  return targets
    .map((target, i) => (isConsecutive(i) && isConsecutive(i + 1) ? '' : target))
    .join(', ')
    .replaceAll(/(?:, ){2,}/g, ' to ');
}

function increment(digits: string): string {
  return String(Number(digits) + 1);
}
