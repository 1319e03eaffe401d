/**
 * Keeps the open order, and routes it to the open or the close once it is approved. Thompson
 * sampling learns where orders slip less.
 */
import { agent, type Agent, MessageFailedError, NonRetryableError } from 'skein/fleet';
import { thompson } from 'skein/decide';
import { CloseOrder, type Execution, FindOrder, Order, Route, RoutedOrder } from '../contracts.ts';
import { settledSignal } from '../identifiers.ts';
import { seededRandom } from '../random.ts';

const bandit = thompson({ arms: ['open', 'close'] });
/** A fill that slips less than this is a success. */
const SLIPPAGE_BPS_MAX = 25;

interface Blotter {
  readonly learned: typeof bandit.initial;
  readonly date: string;
  readonly timing: Execution['timing'];
  /**
   * The portfolio has one order open at a time. `owner` is its message, which waits for the
   * outcome.
   */
  readonly open: { readonly order: Order; readonly owner: string } | null;
  readonly last: Execution | null;
}

const initial: Blotter = {
  learned: bandit.initial,
  date: '',
  timing: 'open',
  open: null,
  last: null,
};

export function orderRouter(seed: string): Agent {
  const options = {
    inputs: [Route],
    offers: [Order, FindOrder, CloseOrder],
    order: 'all',
    state: initial,
  } as const;
  return agent('order', options, async (request, ctx) => {
    const { state, message } = ctx;
    if ('bar' in request) {
      ctx.setState({ ...state, open: { order: request, owner: message.causation ?? message.id } });
      return null;
    }

    const id = 'order_id' in request ? request.order_id : request.id;
    const open = state.open?.order.id === id ? state.open : null;
    if (message.type === FindOrder.type) return open?.order ?? null;
    if (!('order_id' in request)) {
      if (open !== null) ctx.setState({ ...state, open: null });
      return state.last?.orderId === id ? state.last : null;
    }

    if (open === null) throw new NonRetryableError(`order ${id} is not open`);
    const { order, owner } = open;
    // One choice for the whole session: a later one would already know this session's prices.
    const timing =
      order.date === state.date
        ? state.timing
        : bandit.choose(state.learned, seededRandom(seed, 'timing', order.date)).arm;
    try {
      const last = await ctx.call(RoutedOrder, { route: request, order, timing });
      const reward = last.slippageBps < SLIPPAGE_BPS_MAX ? 1 : 0;
      const learned =
        last.status === 'rejected' ? state.learned : bandit.learn(state.learned, timing, reward);
      ctx.setState({ learned, date: order.date, timing, open: null, last });
    } catch (error) {
      // The approval was not valid, or the venue stayed down. That is a dead letter of the
      // execution agent.
      if (!(error instanceof MessageFailedError)) throw error;
    }

    await ctx.sendSignal(owner, settledSignal(id));
    return null;
  });
}
