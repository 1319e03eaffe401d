import { describe, expect, it } from 'vitest';
import type { Id } from '../../../core/kernel/index.ts';
import { type Contract, messageIdentityKey, makeEnvelope } from '../../../core/protocol/index.ts';
import * as marketdata from './marketdata.ts';
import * as trading from './trading.ts';

const KEY = 'k'.repeat(16);

const approval: trading.Approval = {
  decision_id: 'd-1',
  policy_hash: 'a'.repeat(64),
  key_id: 'b'.repeat(32),
  signature: `${'A'.repeat(86)}==`,
};
const routed = (): trading.Route => ({
  order_id: 'o-1',
  symbol: 'XAUUSD',
  side: 'BUY',
  size: '1.5',
  time_in_force: 'IOC',
  routing_plan: [{ venue: 'X', weight: '1' }],
  approval,
});
/** Fields of a contract's schema, required ones with a `!`. */
const fields = (contract: Contract): string[] => {
  const { properties, required = [] } = contract.schema as unknown as {
    properties: object;
    required?: string[];
  };
  return Object.keys(properties).map((name) => (required.includes(name) ? `${name}!` : name));
};
const PIPELINE = [
  trading.OpportunityEvent,
  trading.AllocateIntent,
  trading.RiskContextState,
  trading.RouteIntent,
  trading.FillEvent,
  trading.AlertEvent,
  trading.SnapshotEvent,
];

describe('the trading contracts', () => {
  it('a message names its key, session, sequence number, audience and schema', () => {
    const id = '0'.repeat(32) as Parameters<typeof makeEnvelope>[2]['id'];
    const spoken = {
      id,
      source: 'agent:desk/order',
      time: 1,
      subject: 'XAUUSD',
      audience: 'agent:desk/execution',
    };
    const message = makeEnvelope(trading.RouteIntent, routed(), {
      ...spoken,
      keyId: 'k1',
      session: 's1',
      sequence: 7,
    });
    expect(message).toMatchObject({
      keyId: 'k1',
      session: 's1',
      sequence: 7,
      audience: 'agent:desk/execution',
      dataschema: trading.RouteIntent.hash,
    });
  });

  it('an order must name the decision and policies that approved it', () => {
    const { approval: _, ...bare } = routed();
    expect(trading.RouteIntent.risk).toBe('gated');
    expect(trading.RouteIntent.check(routed())).toBe(true);
    expect(trading.RouteIntent.check(bare)).toBe(false);
    expect(
      trading.RouteIntent.check({ ...bare, approval: { ...approval, policy_hash: 'a' } }),
    ).toBe(false);
  });

  it('a risk adjustment reports the intent, both amounts, the reason and the strictest limit', () => {
    const trim = {
      allocation_id: KEY,
      symbol: 'XAUUSD',
      before: '9',
      after: '8',
      reason_code: 'leverage-limit',
      limit: 'canvas:max-leverage',
    };
    const context = {
      context_id: KEY,
      portfolio_var: '2.5',
      daily_drawdown_pct: '1',
      treasury_utilisation: '0.5',
      volatility: '0.2',
      risk_level: 'LOW',
    };
    expect(trading.RiskContextState.check({ ...context, trims: [trim] })).toBe(true);
    const { reason_code: _, ...unexplained } = trim;
    expect(trading.RiskContextState.check({ ...context, trims: [unexplained] })).toBe(false);
  });

  it("ticks and bars have their own contracts, without a signal's score", () => {
    const tick = {
      tick_id: 't1',
      symbol: 'BTC/USDT',
      venue: 'X',
      bid: '1.0',
      ask: '1.1',
      bid_size: '2',
      ask_size: '0',
      venue_time: 1,
      sequence: 1,
    };
    const bar = {
      bar_id: 'b1',
      symbol: 'BTC/USDT',
      venue: 'X',
      interval_ms: 60_000,
      opened_at: 0,
      open: '1',
      high: '2',
      low: '0.5',
      close: '1.5',
      volume: '3',
      final: true,
    };
    expect(marketdata.TickEvent.check(tick)).toBe(true);
    expect(marketdata.BarEvent.check(bar)).toBe(true);
    expect(marketdata.TickEvent.check({ ...tick, bid: 1 })).toBe(false);
    expect(marketdata.BarEvent.check({ ...bar, volume: '-1' })).toBe(false);
    expect(trading.OpportunityEvent.check(tick)).toBe(false);
  });

  it('an allocation carries exposure deltas and reasons, a fill its profit and loss and hedge hints', () => {
    expect(fields(trading.AllocateIntent)).toEqual(
      expect.arrayContaining(['exposure_deltas!', 'reason_codes!']),
    );
    expect(fields(trading.FillEvent)).toEqual(expect.arrayContaining(['pnl!', 'hedge_hints!']));
  });

  it('a symbol may be written as exchanges write it', () => {
    for (const symbol of ['BTC/USDT', 'BTC/USDT:USDT-260327', 'XAUUSD', 'BRK.B']) {
      expect(trading.RouteIntent.check({ ...routed(), symbol })).toBe(true);
    }
    for (const symbol of ['', 'btc', '/USDT', 'A B', 'A'.repeat(41)]) {
      expect(trading.RouteIntent.check({ ...routed(), symbol })).toBe(false);
    }
  });

  it('the idempotency key consists of sender, type and business key', () => {
    const key = (source: string, data: trading.Route): string => {
      const spoken = {
        id: '1'.repeat(32) as Id,
        source,
        time: 0,
        subject: '',
        audience: 'agent:desk/venue',
      };
      return messageIdentityKey(
        trading.RouteIntent,
        makeEnvelope(trading.RouteIntent, data, spoken),
      );
    };
    const first = key('agent:desk/order', routed());
    expect(key('agent:desk/order', { ...routed(), size: '2' })).toBe(first);
    expect(
      new Set([
        first,
        key('agent:desk/other', routed()),
        key('agent:desk/order', { ...routed(), order_id: 'o-2' }),
      ]).size,
    ).toBe(3);
    for (const contract of PIPELINE) expect(fields(contract)).toContain(`${contract.idempotency}!`);
  });

  it('amounts are decimal strings or integers, never floats', () => {
    const types = (schema: unknown): unknown[] =>
      typeof schema !== 'object' || schema === null
        ? []
        : [(schema as { type?: unknown }).type, ...Object.values(schema).flatMap(types)];
    for (const contract of [...Object.values(trading), marketdata.TickEvent, marketdata.BarEvent]) {
      if (typeof contract === 'object' && 'schema' in contract) {
        expect(types(contract.schema)).not.toContain('number');
      }
    }
    for (const size of ['1e3', '01', '1.', '.5', '+1', '0', '0.0', '-1', '1.0000000000001', ' 1']) {
      expect(trading.RouteIntent.check({ ...routed(), size }), size).toBe(false);
    }
    for (const size of ['1', '0.000000000001', '10.50', '999999999999999999']) {
      expect(trading.RouteIntent.check({ ...routed(), size }), size).toBe(true);
    }
  });
});
