/**
 * The number of a fleet's messages in each state, for the counters that link to the lists of
 * `searchMessages`.
 */
import { SkeinError } from '../core/kernel/index.ts';
import { StoreError } from '../core/ports/index.ts';
import type { FleetOverview, FleetSource } from '../features/fleet/index.ts';

export type MessageCounts = Readonly<
  Record<
    'queued' | 'running' | 'waiting' | 'approval' | 'completed' | 'failed' | 'everFailed',
    number
  >
>;

/**
 * Returns a function that gives the counts of an agent or, without one, of the fleet, which include
 * held tool calls and outputs. `completed` and `everFailed` are totals since the fleet's first
 * start. The others are counted by the search itself. If it finds too many or is incomplete, the
 * fleet's own counters stand in for it, and its dead letters for the failed messages.
 */
export async function countMessages(
  source: FleetSource,
  { status, letters }: FleetOverview,
): Promise<(agent?: string) => MessageCounts> {
  const { countableMessages } = await import('../features/fleet/search/counts.ts');
  const unreadable = (error: unknown): null => {
    if (error instanceof SkeinError || error instanceof StoreError) return null;
    throw error;
  };
  const letterCount = Object.values(letters).reduce((sum, count) => sum + count, 0);
  const open = await countableMessages(source, 'open', status.open).catch(unreadable);
  const failed = await countableMessages(source, 'failed', letterCount).catch(unreadable);
  return (agent) => {
    const own = status.agents.filter(({ name }) => name === (agent ?? name));
    const stored = (
      field: 'waiting' | 'running' | 'suspended' | 'awaitingApproval' | 'done' | 'given_up',
    ): number => own.reduce((sum, one) => sum + one[field], 0);
    const listed = (rows: typeof open, state: string): number | undefined =>
      rows?.filter((row) => row.state === state && row.agent === (agent ?? row.agent)).length;
    const held = agent === undefined ? (status.heldToolCalls ?? 0) + (status.heldOutputs ?? 0) : 0;
    return {
      queued: listed(open, 'queued') ?? stored('waiting'),
      running: listed(open, 'running') ?? stored('running'),
      waiting: listed(open, 'waiting') ?? stored('suspended'),
      approval: listed(open, 'approval') ?? stored('awaitingApproval') + held,
      completed: stored('done'),
      everFailed: stored('given_up'),
      failed:
        listed(failed, 'failed') ??
        (agent === undefined ? letterCount : Object.hasOwn(letters, agent) ? letters[agent]! : 0),
    };
  };
}
