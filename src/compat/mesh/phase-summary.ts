/**
 * Formats the result of a mesh operation phase by phase. A "cascade" is a strategy that delivers an operation to all agents in
 * one or more phases, such as class by class.
 */
import type { mesh } from '../../core/contracts/index.ts';
import { resolveStrategy } from './core/index.ts';
import { count, type Line } from './format.ts';
import type { Cascade } from './live/types.ts';
import { CASCADES } from './strategies.ts';
import { formatDuration } from '../../core/kernel/duration.ts';

export function isCascade(strategy: string | undefined): strategy is Cascade {
  return CASCADES.includes(strategy as Cascade);
}

/** Returns the name of the phase after which the operation stopped, or null if it ran all phases or never started. */
export function stoppedAfter({ phases }: mesh.Result, strategy: Cascade = 'pipelined'): string | null {
  return phases.length < resolveStrategy({ strategy }).phases.length ? (phases.at(-1)?.name ?? null) : null;
}

/**
 * Returns a line with the total followed by the phases, or only the phases if the operation stopped early. `did` is the text
 * after the count in "590 of 600 ...", and says what the agents did.
 */
export function cascadeLines(result: mesh.Result, did: string, strategy: Cascade): readonly Line[] {
  const { phases, took_ms: took } = result;
  if (phases.length === 0 || stoppedAfter(result, strategy) !== null) return phaseLines(result);
  const sum = (of: (phase: mesh.Phase) => number): string => count(phases.reduce((total, phase) => total + of(phase), 0));
  const reached = sum(({ committed }) => committed);
  const all = sum(({ invited }) => invited);
  return [{ text: `${reached} of ${all} ${did}, after ${formatDuration(took)}`, tone: 'strong' }, ...phaseLines(result)];
}

/** Returns one line per phase: its name, the agents that committed in time, the quorum and the duration. */
export function phaseLines({ phases }: mesh.Result): readonly Line[] {
  const rows = phases.map(({ name, committed, invited, minimum, took_ms: took }) =>
    invited === 0
      ? [name, 'no agents']
      : [
          name,
          `${count(committed)} of ${count(invited)}`,
          minimum === undefined ? '' : `quorum ${minimum / 10} %`,
          formatDuration(took),
        ],
  );
  const widths = [0, 1, 2].map((at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
  return rows.map((row, i) => ({
    text: `  ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  ')}`,
    tone: phases[i]!.status === 'SUCCESS' ? 'dim' : 'conflict',
  }));
}
