/** The second half of the chain: from what the desk wants to what the venue did. Nothing gets past PolicyGuard, and Execution alone talks to the venue. */
import { createHash, createHmac } from 'node:crypto';
import { agent, type Agent, NonRetryableError, type PolicyGate, trading } from 'skein';
import { approve, type GuardKey, isApproved } from './approval.ts';
import { OutcomeEvent, SubmitIntent } from './contracts.ts';
import { abs, amount, type Amount, divide, floorTo, least, text, times } from './decimal.ts';
import { instrumentOf } from './market.ts';

const { AllocateIntent, FillEvent, RiskContextState, RouteIntent } = trading;
const SLIP = amount('0.002'); // worse than this no price is taken
const STOP = amount('0.97');
const VENUE_MS = 400;
/** Until risk has said what it thinks of them. */
const NO_WISHES: Readonly<Record<string, trading.Allocate>> = {};

/** Puts a wish and the state of the book together, asks the policy in force, and signs what it lets through. */
export function policyGuard(gate: PolicyGate, key: GuardKey): Agent {
  return agent(
    'policy-guard',
    {
      inputs: [AllocateIntent, RiskContextState],
      outputs: [RouteIntent, OutcomeEvent],
      order: 'all',
      memory: NO_WISHES,
      slo: { p95: 90 },
    },
    (heard, { emit, memory, remember, now }) => {
      if ('allocation_id' in heard) return remember({ ...memory, [heard.allocation_id]: heard });
      const { allocation_id: id, symbol, after } = heard.trims[0]!;
      const { [id]: wish, ...others } = memory;
      remember(others);
      const size = amount(after);
      if (wish === undefined || size === 0n) return undefined;
      const { tick, lot } = instrumentOf(symbol);
      const price = priceOf(wish);
      const buys = size > 0n;
      const away = floorTo(times(price, SLIP), tick);
      const asked = {
        order_id: id.replace(/^for\//, 'order/'),
        symbol,
        side: buys ? ('BUY' as const) : ('SELL' as const),
        size: text(abs(size)),
        time_in_force: 'IOC' as const,
        routing_plan: [{ venue: 'paper', weight: '1' }],
        price_limit: text(buys ? price + away : price - away),
        notional: text(times(abs(size), price)),
        leverage: wish.constraints?.leverage ?? '1',
        stop_loss: text(floorTo(times(price, STOP), tick)),
        daily_drawdown_pct: heard.daily_drawdown_pct,
        daily_loss_pct: heard.daily_drawdown_pct,
        portfolio_var_pct: heard.portfolio_var,
      };
      const judged = (input: typeof asked): ReturnType<PolicyGate['explain']> =>
        gate.explain({
          kind: 'message',
          id: input.order_id,
          name: RouteIntent.type,
          principal: 'agent:desk/policy-guard',
          resource: 'venue/paper',
          input,
          approvals: [],
          at: now,
          retried: false,
        });
      let order = asked;
      let answer = judged(order);
      const limits = answer.trims.map(({ limit }) => limit);
      if (answer.decision.verdict === 'trim') {
        const left = floorTo(amount((answer.decision.input as typeof asked).size), lot);
        order = { ...asked, size: text(left), notional: text(times(left, price)) };
        answer = judged(order);
      }
      const { verdict, id: decision, policy, reason } = answer.decision;
      const isTrimmed = order !== asked;
      const outcome = { order_id: asked.order_id, symbol, by: 'policy' as const, asked: asked.size };
      if (verdict !== 'allow')
        return emit(OutcomeEvent, { ...outcome, verdict: 'denied', given: '0', reason: [reason, ...answer.policies].join(' ') });
      emit(OutcomeEvent, {
        ...outcome,
        verdict: isTrimmed ? 'trimmed' : 'approved',
        given: order.size,
        reason: limits[0] ?? reason,
      });
      return emit(RouteIntent, { ...order, approval: approve(order, decision, policy, key) });
    },
  );
}

/** A wish says what the instrument is worth with its new size, or was with the old one. */
function priceOf({ symbol, target_size: target, current_size: current, exposure_deltas: exposures }: trading.Allocate): Amount {
  const { before, after } = exposures.find((one) => one.symbol === symbol)!;
  const [worth, size] = amount(target) === 0n ? [before, current] : [after, target];
  return divide(amount(worth), amount(size), 1n);
}

/** One order for each venue of the plan; this desk has one. Its name there follows from the order, so that it is the same for every try. */
export const order: Agent = agent(
  'order',
  { inputs: [RouteIntent], outputs: [SubmitIntent], slo: { p95: 120 } },
  ({ order_id: id, symbol, side, size, price_limit: limit, approval }, { emit }) => {
    const client = createHash('sha256').update(id).digest('hex').slice(0, 32);
    emit(SubmitIntent, { order_id: id, client_order_id: client, symbol, side, size, price_limit: limit!, approval });
  },
);

interface VenueTrade {
  readonly id: number;
  readonly price: string;
  readonly qty: string;
  readonly commission: string;
}
interface VenueOrder {
  readonly orderId: number;
  readonly status: string;
  readonly executedQty: string;
}
interface Lot {
  readonly size: string;
  readonly price: string;
}

const NO_LOTS: readonly Lot[] = [];

export interface VenueAccess {
  readonly url: string;
  readonly secret: string;
}

export class VenueRefused extends Error {
  readonly code: number;
  readonly status: number;
  constructor(status: number, { code, msg }: { readonly code: number; readonly msg: string }) {
    super(msg);
    this.code = code;
    this.status = status;
  }
}

/** A signed call, as the venue wants it. */
export async function ask<T>(
  { url, secret }: VenueAccess,
  method: 'GET' | 'POST',
  path: string,
  terms: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<T> {
  const query = new URLSearchParams({ ...terms, timestamp: String(Date.now()) }).toString();
  const signature = createHmac('sha256', secret).update(query).digest('hex');
  const response = await fetch(`${url}${path}?${query}&signature=${signature}`, { method, signal });
  const body = await response.json();
  if (response.ok) return body as T;
  throw new VenueRefused(response.status, body as { code: number; msg: string });
}

/**
 * Places an order and tells what came of it. No answer, or a refusal because the order is there already, says nothing about it: the venue is
 * asked by the order's own name. What was earned is counted first in, first out, so that nothing has to be rounded.
 */
export function execution(venue: VenueAccess, key: GuardKey): Agent {
  return agent(
    'execution',
    {
      inputs: [SubmitIntent],
      outputs: [FillEvent, OutcomeEvent],
      memory: NO_LOTS,
      maxAttempts: 6,
      timeoutMs: 5_000,
      scopes: ['venue/paper'],
      slo: { p95: 150 },
    },
    async (submit, { emit, memory, remember, message, signal }) => {
      const { order_id: id, client_order_id: client, symbol, side, size, price_limit: limit, approval } = submit;
      const isInForce = message.approvals.some((one) => one.endsWith(`@${approval.policy_hash}`));
      if (!isApproved(submit, approval, key) || !isInForce)
        throw new NonRetryableError(`${id} has no approval under the active policy and was not sent`);
      const began = Date.now();
      const call = <T>(method: 'GET' | 'POST', path: string, terms: Readonly<Record<string, string>>): Promise<T> =>
        ask<T>(venue, method, path, terms, AbortSignal.any([signal, AbortSignal.timeout(VENUE_MS)]));
      const outcome = { order_id: id, symbol, by: 'venue' as const, asked: size };
      let placed: VenueOrder;
      try {
        const terms = {
          symbol,
          side,
          type: 'LIMIT',
          timeInForce: 'IOC',
          quantity: size,
          price: limit,
          newClientOrderId: client,
          newOrderRespType: 'FULL',
        };
        placed = await call('POST', '/api/v3/order', terms);
      } catch (error) {
        if (!(error instanceof VenueRefused) || error.status !== 400) throw error;
        if (error.message !== 'Duplicate order sent.')
          return emit(OutcomeEvent, { ...outcome, verdict: 'rejected', given: '0', reason: error.message });
        placed = await call('GET', '/api/v3/order', { symbol, origClientOrderId: client });
      }
      const trades = await call<readonly VenueTrade[]>('GET', '/api/v3/myTrades', { symbol, orderId: String(placed.orderId) });
      let lots = memory;
      for (const trade of trades) {
        const [filled, price] = [amount(trade.qty), amount(trade.price)];
        const settled =
          side === 'BUY'
            ? { lots: [...lots, { size: text(filled), price: text(price) }], earned: 0n }
            : sold(lots, filled, price);
        lots = settled.lots;
        const open = lots.reduce((sum, lot) => sum + times(amount(lot.size), price - amount(lot.price)), 0n);
        emit(FillEvent, {
          fill_id: `paper/${trade.id}`,
          order_id: id,
          symbol,
          side,
          filled_size: text(filled),
          price: text(price),
          venue: 'paper',
          latency_ms: Date.now() - began,
          pnl: { realised: text(settled.earned), unrealised: text(open), fees: text(amount(trade.commission)) },
          hedge_hints: [],
          liquidity_flag: 'TAKER',
        });
      }
      remember(lots);
      const given = text(amount(placed.executedQty));
      if (given !== size)
        emit(OutcomeEvent, {
          ...outcome,
          verdict: 'expired',
          given,
          reason: 'the price passed the limit, or there was too little liquidity',
        });
      return undefined;
    },
  );
}

function sold(lots: readonly Lot[], size: Amount, price: Amount): { lots: readonly Lot[]; earned: Amount } {
  let [left, earned] = [size, 0n];
  const kept: Lot[] = [];
  for (const lot of lots) {
    const taken = least(left, amount(lot.size));
    earned += times(taken, price - amount(lot.price));
    left -= taken;
    if (taken < amount(lot.size)) kept.push({ ...lot, size: text(amount(lot.size) - taken) });
  }
  if (left > 0n) throw new NonRetryableError(`sold ${text(left)} more than the desk held`);
  return { lots: kept, earned };
}
