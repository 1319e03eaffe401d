/**
 * Trims each allocation to the desk's limits, and passes it to the policy guard together with the
 * state of the books.
 */
import type { trading } from 'skein';
import { agent } from 'skein/fleet';
import { OPENING_ACCOUNT } from '../account.ts';
import { Allocate, RiskContext, Valuation } from '../contracts.ts';
import { formatDecimal, parseDecimal, toDecimal } from '../decimal.ts';
import { isHedgeTicker } from '../identifiers.ts';

/** After a larger loss in one session, no position may grow. Hedges may. */
const DAILY_DRAWDOWN_MAX = 0.1;
/** The 99th percentile of the standard normal distribution. */
const VAR_FACTOR = 2.326;

const opening = Number(OPENING_ACCOUNT.cash);
const initial = { equity: opening, cash: opening, drawdown: 0 };

export const risk = agent(
  'risk',
  { inputs: [Valuation], offers: [Allocate], order: 'all', state: initial },
  async (event, ctx) => {
    const { equity, cash, drawdown } = ctx.state;
    if ('equity' in event) {
      return ctx.setState({
        equity: event.equity,
        cash: Number(event.cash),
        drawdown: Math.max(0, 1 - event.equity / equity),
      });
    }

    const { allocation_id: id, symbol } = event;
    const wanted = parseDecimal(event.target_size) - parseDecimal(event.current_size);
    const isBreached = drawdown > DAILY_DRAWDOWN_MAX;
    const isBlocked = isBreached && wanted > 0n && !isHedgeTicker(symbol);
    const before = formatDecimal(wanted);
    const volatility = Number(event.constraints?.var ?? 0) / VAR_FACTOR / equity;

    await ctx.call(RiskContext, {
      context_id: id,
      portfolio_var: event.constraints?.var ?? '0',
      daily_drawdown_pct: toDecimal(100 * drawdown),
      treasury_utilisation: toDecimal(Math.min(1, Math.max(0, 1 - cash / equity))),
      volatility: toDecimal(Math.abs(volatility)),
      risk_level: riskLevel(drawdown),
      trims: [
        {
          allocation_id: id,
          symbol,
          before,
          after: isBlocked ? '0' : before,
          reason_code: isBlocked ? 'daily-drawdown' : 'none',
        },
      ],
      breach_flags: isBreached ? ['daily-drawdown'] : [],
    });
    return undefined;
  },
);

/** The one-day value at risk of positions whose standard deviations add up to `deviation`. */
export function valueAtRisk(deviation: number): string {
  return toDecimal(VAR_FACTOR * deviation, 2);
}

function riskLevel(drawdown: number): trading.RiskContext['risk_level'] {
  const levels = ['LOW', 'MEDIUM', 'HIGH'] as const;
  return drawdown > DAILY_DRAWDOWN_MAX
    ? 'CRITICAL'
    : (levels[Math.floor((3 * drawdown) / DAILY_DRAWDOWN_MAX)] ?? 'HIGH');
}
