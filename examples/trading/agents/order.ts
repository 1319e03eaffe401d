/** Routes each order to the open or the close. Thompson sampling learns where orders slip less. */
import { agent, type Agent } from 'skein/fleet';
import { thompson } from 'skein/decide';
import { ClearedOrder, type Execution, RoutedOrder } from '../contracts.ts';
import { seededRandom } from '../random.ts';

const bandit = thompson({ arms: ['open', 'close'] });
/** A fill that slips less than this is a success. */
const SLIPPAGE_BPS_MAX = 25;

const initial: { learned: typeof bandit.initial; date: string; timing: Execution['timing'] } = {
  learned: bandit.initial,
  date: '',
  timing: 'open',
};

export function orderRouter(seed: string): Agent {
  return agent('order', { offers: [ClearedOrder], order: 'all', state: initial }, async (cleared, ctx) => {
    const { date } = cleared.order;
    let { learned, timing } = ctx.state;
    // One choice for the whole session: a later one would already know this session's prices.
    if (date !== ctx.state.date) timing = bandit.choose(learned, seededRandom(seed, 'timing', date)).arm;
    const executed = await ctx.call(RoutedOrder, { ...cleared, timing });
    if (executed.status !== 'rejected') learned = bandit.learn(learned, timing, executed.slippageBps < SLIPPAGE_BPS_MAX ? 1 : 0);
    ctx.setState({ learned, date, timing });
    return executed;
  });
}
