/** The only agent that talks to the venue. Thompson sampling learns whether orders slip less at the open or at the close. */
import { agent, type Agent } from 'skein/fleet';
import { thompson } from 'skein/decide';
import { Execution, Order } from '../contracts.ts';
import { seededRandom } from '../random.ts';
import { slippageBps } from '../statistics.ts';
import type { Venue, VenueOrder } from '../venue.ts';

const bandit = thompson({ arms: ['open', 'close'] });
/** A fill that slips less than this is a success. */
const SLIPPAGE_BPS_MAX = 25;

const initial: { learned: typeof bandit.initial; date: string; timing: VenueOrder['timing'] } = {
  learned: bandit.initial,
  date: '',
  timing: 'open',
};

export function execution(venue: Venue, seed: string): Agent {
  return agent(
    'execution',
    { offers: [Order], outputs: [Execution], order: 'all', state: initial, maxAttempts: 10, scopes: ['venue/paper'] },
    async ({ id, side, size, date, decidedOn, decisionPrice, bar }, ctx) => {
      const { symbol } = bar;
      let { learned, timing } = ctx.state;
      // One choice for the whole session: a later one would already know this session's prices.
      if (date !== ctx.state.date) timing = bandit.choose(learned, seededRandom(seed, 'timing', date)).arm;
      // A crash can interrupt the step after the venue has filled the order. The repeated call has the same id, and places nothing.
      const report = await ctx.step('submit', ({ signal }) =>
        venue.submit({ clientOrderId: id, symbol, side, size, timing, bar }, signal),
      );
      const slippage = report.status === 'rejected' ? 0 : slippageBps(side, decisionPrice, report.price);
      if (report.status !== 'rejected') learned = bandit.learn(learned, timing, slippage < SLIPPAGE_BPS_MAX ? 1 : 0);
      const executed = { ...report, orderId: id, date, decidedOn, symbol, side, timing, slippageBps: slippage };
      ctx.setState({ learned, date, timing });
      ctx.emit(Execution, executed);
      return executed;
    },
  );
}
