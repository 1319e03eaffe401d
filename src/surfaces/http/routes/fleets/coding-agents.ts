/**
 * The route that lists the coding agents that have worked in the repository, with their
 * capabilities and reputations.
 */
import { Type } from '../../../../core/protocol/index.ts';
import { iso } from '../../../shared/iso-time.ts';
import { unwrap } from '../../errors.ts';
import { type Route, route } from '../../route.ts';

const Text = Type.String();
const Count = Type.Integer();
const Share = Type.Number({ minimum: 0, maximum: 1 });
/** A count in which older events weigh less. */
const Decayed = Type.Number({ description: 'Halves every 30 days' });
const Money = Type.Union([Count, Type.Null()], {
  description: 'Millionths of a USD; null if unknown',
});

const CodingAgent = Type.Object(
  {
    name: Text,
    description: Text,
    capabilities: Type.Array(Text),
    attemptPrice: Money,
    reputation: Type.Object({
      score: Share,
      parts: Type.Object({ accuracy: Share, contribution: Share, efficiency: Share, trust: Share }),
      // First attempts that became ready, and were neither reverted nor repaired.
      successes: Decayed,
      failures: Decayed,
      capabilities: Type.Array(Type.Object({ name: Text, successes: Decayed, failures: Decayed })),
      tasks: Decayed,
      // The sum of the agent's shares (Shapley values) in the credit for ready tasks.
      shares: Decayed,
      meanCost: Money,
      costPerLanded: Money,
      attempts: Count,
      landed: Count,
      reverted: Count,
      // Ready changes that broke a later task, which had to repair them.
      repaired: Count,
      // How often another agent finished a task that depends on one of this agent's changes.
      builtOn: Count,
      // How often another agent finished a task that this agent had failed at.
      takenOver: Count,
    }),
    reverts: Type.Array(Type.Object({ run: Text, task: Text, commit: Text })),
    // Attempts under this name with another command or model, which do not count.
    otherAttempts: Count,
    resetAt: Type.Union([Text, Type.Null()]),
  },
  { title: 'CodingAgent' },
);

export const CODING_AGENT_ROUTES: readonly Route[] = [
  route({
    id: 'listCodingAgents',
    method: 'GET',
    path: '/coding-agents',
    summary: 'List the coding agents that have worked in the repository, the highest score first',
    role: 'viewer',
    response: Type.Object({ items: Type.Array(CodingAgent), unreadable: Type.Array(Text) }),
    async handle({ context }) {
      const runs = await context.repository();
      const { agents, unreadable } =
        runs === null ? { agents: [], unreadable: [] } : unwrap(await runs.agents());
      const items = agents.map((agent) => ({
        ...agent,
        resetAt: agent.resetAt === null ? null : iso(agent.resetAt),
      }));
      return { items, unreadable };
    },
  }),
];
