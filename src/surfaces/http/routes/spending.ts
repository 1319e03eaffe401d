/**
 * The route that adds up the spending of the runs and fleets of the state directory and its
 * cluster.
 */
import { existsSync, realpathSync } from 'node:fs';
import { Type } from '../../../core/protocol/index.ts';
import type { Deployment } from '../../../operations/index.ts';
import { readSpending, SPENDING_GROUPS } from '../../../operations/spending.ts';
import { runSpending } from '../../../operations/spending-sources.ts';
import { hideLogins } from '../../shared/surface.ts';
import { type Route, route } from '../route.ts';
import { Notes } from './messages/message-search-schemas.ts';

const optional = (description: string) => Type.Optional(Type.String({ description }));
const orNull = (description: string) => Type.Union([Type.String(), Type.Null()], { description });

const AMOUNT = {
  usd: Type.Number({ description: 'The known cost in US dollars, including `estimatedUsd`' }),
  estimatedUsd: Type.Number(),
  tokens: Type.Number(),
  unpricedTokens: Type.Number({
    description: 'The tokens that were reported without a cost, which `usd` lacks',
  }),
  unknownAttempts: Type.Integer({
    description: 'The attempts of coding agents that reported no cost, which `usd` lacks',
  }),
};
const Group = Type.Object(
  {
    name: orNull(
      'Null for an unknown model, and for spending whose user is absent, erased or past the retention',
    ),
    fleet: orNull('The fleet of the agent or user. Null for an agent of runs, and for a model'),
    ...AMOUNT,
  },
  { title: 'SpendingGroup' },
);
const Table = Type.Object(
  {
    items: Type.Array(Group, { description: 'The most expensive first' }),
    others: Type.Union([Type.Object({ count: Type.Integer(), ...AMOUNT }), Type.Null()], {
      description: 'Those beyond `limit`',
    }),
  },
  { title: 'SpendingTable' },
);

export const SPENDING_ROUTES: readonly Route[] = [
  route({
    id: 'getSpending',
    method: 'GET',
    path: '/spending',
    summary: 'Add up the spending of runs and fleets by day, agent, model and end user',
    role: 'viewer',
    live: 5000,
    query: Type.Object({
      from: optional('The first day in UTC, such as `2026-03-14`'),
      to: optional('The last day. Default: today'),
      days: Type.Optional(
        Type.Integer({ minimum: 1, maximum: 366, description: 'Instead of `from`. Default: 30' }),
      ),
      groupBy: Type.Optional(
        Type.Array(Type.Enum([...SPENDING_GROUPS]), { description: 'Default: all' }),
      ),
      source: Type.Optional(
        Type.Enum(['runs', 'fleets'], { description: "A fleet's coding tasks belong to `fleets`" }),
      ),
      fleet: optional('Only this fleet'),
      agent: optional('Only the agents with this name'),
      model: optional('Only this model'),
      user: optional('Only this end user'),
      limit: Type.Optional(
        Type.Integer({
          minimum: 1,
          maximum: 10_000,
          description: 'The most rows of a table. Default: 100',
        }),
      ),
    }),
    response: Type.Object(
      {
        from: Type.String(),
        to: Type.String(),
        timeZone: Type.Literal('UTC'),
        total: Type.Object(AMOUNT, { title: 'SpendingAmount' }),
        days: Type.Optional(
          Type.Array(Type.Object({ day: Type.String(), ...AMOUNT }), {
            description: 'Oldest first',
          }),
        ),
        agents: Type.Optional(Table),
        models: Type.Optional(Table),
        users: Type.Optional(Table),
        notes: Notes,
      },
      { title: 'Spending' },
    ),
    async handle({ context, query }) {
      const { deployments } = context;
      const sources: Pick<Deployment, 'spending'>[] = [];
      const clustered = await deployments.clusterFleets().catch((error: unknown): string[] => {
        sources.push({ spending: () => Promise.reject(error) });
        return [];
      });
      sources.push(deployments.directory(clustered));
      for (const name of clustered.filter((one) => one === (query.fleet ?? one))) {
        sources.push({
          spending: async (range) => (await deployments.forFleet(name)).spending(range),
        });
      }
      // The runs that the server lists are those of its repository, which may have another state
      // directory.
      const { home = context.home } = (await context.repository()) ?? {};
      if (realPath(home) !== realPath(context.home)) {
        sources.push({ spending: (range) => runSpending(home, range) });
      }
      const spending = await readSpending(sources, query);
      return { ...spending, notes: spending.notes.map(hideLogins) };
    },
  }),
];

function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : path;
}
