/** Text about halts that the CLI, the console and the other surfaces share. */
import { supervisedWork } from '../platform/halt/supervisor-name.ts';
import { HALT_MODES } from '../core/protocol/halts/halt-levels.ts';
import { displayName } from '../platform/host-address.ts';
import type { HaltRow } from '../platform/index.ts';

export function formatHalt({
  id,
  scope,
  level,
  by,
  reason,
}: Record<'id' | 'scope' | 'level' | 'by' | 'reason', string>): string {
  return `${id}: ${displayName(scope)} is ${level} by ${by}${reason === '' ? '' : `: ${reason}`}`;
}

/**
 * The command that lifts a halt, or '' if it cannot be lifted. `there` is set if this machine
 * follows another machine's halts and the halt came from there. It is the halt's id on that
 * machine.
 */
export function liftCommand({
  id,
  scope,
  level,
  there,
}: Pick<HaltRow, 'id' | 'scope' | 'level' | 'there'>): string {
  const { liftedBy } = HALT_MODES[level];
  if (liftedBy === null) return '';
  // Nobody ordered this halt; the lease from the followed machine is missing.
  if (!id.startsWith('halt/')) return 'skein lease follow PLACE';
  const command =
    liftedBy === 'thaw'
      ? `skein thaw ${scope === 'global' ? 'all' : displayName(scope)}`
      : `skein resume ${there ?? id}`;
  return there === undefined ? command : `${command}, on the machine whose halts this one follows`;
}

/** The display name of a process in the halt record. JSON output keeps the stored name. */
export function participantName(stored: string): string {
  const work = supervisedWork(stored);
  return work === null ? stored : `process supervisor ${work}`;
}
