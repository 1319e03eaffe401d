/**
 * Tracks the incidents of a fleet. A SWAT shard is an agent that bids only for requests that name
 * an open incident. Each incident is an ordering key of one built-in agent, whose state says
 * whether it is open.
 */
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { agent, type Agent } from '../engine/index.ts';

const Status = Type.Enum(['open', 'resolved']);

/**
 * Opens or resolves an incident in a fleet that has a SWAT shard. Without `status` it only reads.
 * The result says whether it is open.
 *
 * @example
 * await ctx.call(IncidentStatus, { incident: 'INC-7', status: 'resolved' });
 */
export const IncidentStatus: Contract<
  { incident: string; status?: 'open' | 'resolved' },
  { open: boolean },
  never,
  'shards.intent.incident-status.v1'
> = defineContract(
  'shards.intent.incident-status.v1',
  Type.Object({ incident: Type.String(), status: Type.Optional(Status) }),
  {
    orderingKey: 'incident',
    statePerUser: false,
    result: Type.Object({ open: Type.Boolean() }),
  },
);

export const INCIDENT_AGENT = 'swat-incidents';

/**
 * `notices` returns the messages, of the contracts `outputs`, that tell shards with instances of a
 * change.
 */
export function incidentAgent(
  outputs: readonly Contract[] = [],
  notices: (incident: string, isOpen: boolean) => [Contract, unknown][] = () => [],
): Agent {
  return agent(
    INCIDENT_AGENT,
    { offers: [IncidentStatus], outputs, state: false },
    ({ incident, status }, ctx) => {
      if (status === undefined) return { open: ctx.state };
      ctx.setState(status === 'open' ? true : null);
      for (const [contract, data] of notices(incident, status === 'open')) ctx.emit(contract, data);
      return { open: status === 'open' };
    },
  );
}
