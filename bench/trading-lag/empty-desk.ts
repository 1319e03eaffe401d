/**
 * The baseline: the desk's path from a price to a fill, with durable agents that only pass the
 * session on.
 */
import { agent, defineContract, fleet, type FleetDefinition, Type } from 'skein/fleet';
import { Session } from '../../examples/trading/contracts.ts';

const schema = Type.Object({ date: Type.String(), bars: Type.Array(Type.Unknown()) });
const contract = (name: string) => defineContract(name, schema);
const Bars = contract('bars');
const Quotes = contract('quotes');
const Order = contract('order');
const Allocate = contract('allocate');
const Context = contract('context');
const Route = contract('route');
const Execute = contract('execute');

/** Places one order on each of `orderDates`. */
export function emptyDesk(orderDates: ReadonlySet<string>): FleetDefinition {
  const order = 'all';
  const agents = [
    agent('market-data', { inputs: [Session], outputs: [Bars], order }, (session, ctx) =>
      ctx.emit(Bars, session),
    ),
    agent('signal', { inputs: [Bars], outputs: [Quotes], order }, (session, ctx) =>
      ctx.emit(Quotes, session),
    ),
    agent('portfolio', { inputs: [Quotes], order }, async (session, ctx) => {
      if (!orderDates.has(session.date)) return;
      await ctx.call(Order, session);
      await ctx.call(Allocate, session);
    }),
    agent('risk', { offers: [Allocate], order }, (session, ctx) => ctx.call(Context, session)),
    agent('policy-guard', { offers: [Context], outputs: [Route] }, async (session, ctx) => {
      await ctx.call(Order, session);
      ctx.emit(Route, session);
    }),
    agent('order', { inputs: [Route], offers: [Order], order }, async (session, ctx) => {
      if (ctx.message.type === Route.type) await ctx.call(Execute, session);
    }),
    agent('execution', { offers: [Execute], order }, () => {}),
  ];
  return fleet({ name: 'empty-desk', agents });
}
