/** The baseline: the desk's path from a price to a fill, with durable agents that only pass the session on. */
import { agent, type Agent, defineContract, fleet, type FleetDefinition, Type } from 'skein/fleet';
import { Session } from '../../examples/trading/contracts.ts';

const STAGES = ['market-data', 'signal', 'risk', 'optimizer'];
const ORDER_STAGES = ['policy-guard', 'order', 'execution'];

/** Places one order on each of `orderDates`. */
export function emptyDesk(orderDates: ReadonlySet<string>): FleetDefinition {
  const schema = Type.Object({ date: Type.String(), bars: Type.Array(Type.Unknown()) });
  const events = STAGES.map((name) => defineContract(`after-${name}`, schema));
  const requests = ORDER_STAGES.map((name) => defineContract(`ask-${name}`, schema, { result: Type.Null() }));

  const forwarders = STAGES.map((name, index): Agent => {
    const output = events[index]!;
    return agent(name, { inputs: [events[index - 1] ?? Session], outputs: [output], order: 'all' }, (session, ctx) => {
      ctx.emit(output, session);
    });
  });
  const portfolio = agent('portfolio', { inputs: [events.at(-1)!], order: 'all' }, async (session, ctx) => {
    if (orderDates.has(session.date)) await ctx.call(requests[0]!, session);
  });
  const callees = ORDER_STAGES.map((name, index): Agent => {
    const next = requests[index + 1];
    return agent(name, { offers: [requests[index]!] }, async (session, ctx) =>
      next === undefined ? null : ctx.call(next, session),
    );
  });
  return fleet({ name: 'empty-desk', agents: [...forwarders, portfolio, ...callees] });
}
