/**
 * The schema of a halt, and the cached list of the active halts of a state directory and its
 * cluster, which the halt routes and the inbox share.
 */
import type { Static } from 'typebox';
import { activeHalts } from '../../../operations/index.ts';
import type { HaltRow } from '../../../platform/index.ts';
import { HALT_MODES, haltEpoch, Type } from '../../../core/protocol/index.ts';
import { liftCommand } from '../../shared/summary.ts';
import { iso } from '../../shared/iso-time.ts';
import { CachedSource, Texts } from './inbox/inbox-sources.ts';

/** Most severe first. */
export const LEVELS = ['KILLED', 'HALTED', 'REDUCING', 'FROZEN'] as const;

export const Halt = Type.Object(
  {
    id: Type.String(),
    cluster: Type.Boolean({
      description: 'The cluster and the state directory each number their own halts',
    }),
    scope: Type.String(),
    level: Type.Enum([...LEVELS]),
    by: Type.String(),
    reason: Type.String(),
    at: Type.Union([Type.String(), Type.Null()]),
    confirmed: Texts,
    resumable: Type.Boolean({
      description: 'False if it is permanent, or must be lifted on another machine',
    }),
    next: Type.String({ description: 'The command that lifts it; may be empty' }),
  },
  { title: 'Halt' },
);
export type Halt = Static<typeof Halt>;

export const HALTS = new CachedSource<Halt>('the halts', 1000, async ({ deployments }, reading) => {
  for (const { halt, deployment } of await activeHalts(deployments, reading.fail)) {
    reading.items.push(toHalt(halt, deployment.kind === 'postgres'));
  }
});

/**
 * Converts a halt for the API. `confirmed` lists the roles that have confirmed its resume so far.
 */
function toHalt(row: HaltRow, cluster: boolean): Halt {
  const { id, scope, level, by, reason, at, confirmed, there } = row;
  // A halt can be resumed here if it is a recorded order (`halt/N`), its level is not permanent,
  // and it was not copied from another machine. `there` is the id of such a copy on that machine.
  const resumable =
    haltEpoch(id) !== null && HALT_MODES[level].liftedBy !== null && there === undefined;
  // `no-lease` is not an order: it is listed while a host lacks a valid lease, and has no start
  // time.
  const since = at === 0 || id === 'no-lease' ? null : iso(at);
  return {
    id,
    cluster,
    scope,
    level,
    by,
    reason,
    at: since,
    confirmed: [...confirmed],
    resumable,
    next: liftCommand(row),
  };
}
