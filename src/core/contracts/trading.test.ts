import { describe, expect, it } from 'vitest';
import type { Id } from '../kernel/index.ts';
import { type Contract, messageIdentityKey, makeEnvelope } from '../protocol/index.ts';
import { catalogue } from './catalogue.ts';
import * as marketdata from './marketdata.ts';
import * as legacy from './trading-legacy.ts';
import * as trading from './trading.ts';

const KEY = 'k'.repeat(16);
const order: legacy.LegacyRoute = {
  order_id: 'o-1',
  symbol: 'XAUUSD',
  side: 'BUY',
  size: 1.5,
  time_in_force: 'IOC',
  routing_plan: [{ venue: 'X', weight: 1 }],
  idempotency_key: KEY,
  risk_context: { policy_decision_id: 'd-1', risk_score: 0.25 },
};
const fill: legacy.LegacyFill = {
  order_id: 'o-1',
  fill_id: 'f-1',
  symbol: 'XAUUSD',
  side: 'SELL',
  filled_size: 0.1,
  price: 1e-7,
  venue: 'X',
  latency_ms: 12.4,
  idempotency_key: KEY,
};
const allocation: legacy.LegacyAllocate = {
  symbol: 'XAUUSD',
  target_size: 3,
  current_size: -1.25,
  confidence: 1,
  risk_score: 0,
  idempotency_key: KEY,
  constraints: { leverage: 8 },
};
const signal: legacy.LegacyOpportunity = {
  symbol: 'XAUUSD',
  score: -9.75,
  confidence: 0.8,
  horizon_ms: 1000,
  features: { momentum: 0.1 },
  idempotency_key: KEY,
};
const risk: legacy.LegacyRiskContext = {
  portfolio_var: 2.5,
  daily_drawdown_pct: 1,
  treasury_utilisation: 0.5,
  volatility: 0.2,
  risk_level: 'LOW',
  idempotency_key: KEY,
};
const alert: legacy.LegacyAlert = {
  alert_id: 'a-1',
  order_id: 'o-1',
  symbol: 'XAUUSD',
  severity: 'WARN',
  rule_id: 'r-1',
  description: 'late',
  idempotency_key: KEY,
};
const snapshot: legacy.LegacySnapshot = {
  snapshot_id: 's-1',
  generated_at: '2026-01-02T03:04:05Z',
  metrics: { pnl: 1691.92, drawdown_pct: 2.2, sharpe: 8.854, exposure: 0 },
  audience: [{ role: 'risk', channel: 'mail' }],
  idempotency_key: KEY,
};

const document = <P>(contract: Contract<legacy.LegacyDocument<P>>, payload: P): legacy.LegacyDocument<P> => ({
  envelope: {
    msg_id: '2b1f2a3c-0d4e-4f5a-8b6c-7d8e9f0a1b2c',
    type: contract.type.slice(0, -3),
    version: 'v1',
    ts: '2026-01-02T03:04:05Z',
    ttl_ms: 5000,
    sender: 'agent.order',
    payload: structuredClone(payload),
    idempotency_key: 'e'.repeat(8),
    sig: 'ed25519:AAAA',
  },
  payload,
});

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
  const { properties, required = [] } = contract.schema as unknown as { properties: object; required?: string[] };
  return Object.keys(properties).map((name) => (required.includes(name) ? `${name}!` : name));
};
const PAIRS = [
  [legacy.OpportunityV1, signal],
  [legacy.AllocateV1, allocation],
  [legacy.RiskContextV1, risk],
  [legacy.RouteV1, order],
  [legacy.FillV1, fill],
  [legacy.AlertV1, alert],
  [legacy.SnapshotV1, snapshot],
] as const;

describe('the legacy trading profile', () => {
  it.each(PAIRS.map(([contract, payload]) => [contract.type, contract, payload] as const))(
    'reads %s',
    (_type, contract, payload) => {
      const one = contract as Contract<legacy.LegacyDocument<unknown>>;
      const { envelope } = document(one, payload);
      expect(one.check({ envelope, payload })).toBe(true);
      expect(one.check({ envelope: { ...envelope, nonce: 1 }, payload })).toBe(false);
      expect(one.check({ envelope, payload: { ...(payload as object), more: 1 } })).toBe(false);
      for (const name of Object.keys(payload).filter((key) => fields(one).includes(key))) {
        expect(one.check({ envelope, payload: { ...(payload as object), [name]: undefined } })).toBe(false);
      }
    },
  );
});

describe('what version 2 of the trading contracts adds to version 1', () => {
  it('1: a message has a single payload', () => {
    for (const [contract] of PAIRS) {
      expect(catalogue().get(contract.type.replace('.v1', '.v2'))).toSatisfy(
        (v2: Contract) => !fields(v2).some((name) => /payload|envelope/.test(name)),
      );
    }
  });

  it('2: a message names its key, session, sequence number, audience and schema', () => {
    const id = '0'.repeat(32) as Parameters<typeof makeEnvelope>[2]['id'];
    const spoken = { id, source: 'agent:desk/order', time: 1, subject: 'XAUUSD', audience: 'agent:desk/execution' };
    const message = makeEnvelope(trading.RouteIntent, routed(), { ...spoken, keyId: 'k1', session: 's1', sequence: 7 });
    expect(message).toMatchObject({
      keyId: 'k1',
      session: 's1',
      sequence: 7,
      audience: 'agent:desk/execution',
      dataschema: trading.RouteIntent.hash,
    });
    for (const field of ['nonce', 'sequence', 'key_id', 'audience', 'dataschema']) {
      expect(
        legacy.RouteV1.check({ envelope: { ...document(legacy.RouteV1, order).envelope, [field]: 'x' }, payload: order }),
      ).toBe(false);
    }
  });

  it('3: an order must name the decision and policies that approved it', () => {
    const { approval: _, ...bare } = routed();
    expect(trading.RouteIntent.risk).toBe('gated');
    expect(trading.RouteIntent.check(routed())).toBe(true);
    expect(trading.RouteIntent.check(bare)).toBe(false);
    expect(trading.RouteIntent.check({ ...bare, approval: { ...approval, policy_hash: 'a' } })).toBe(false);
  });

  it('4: a risk adjustment reports the intent, both amounts, the reason and the strictest limit', () => {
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

  it("5: ticks and bars have their own contracts, without a signal's score", () => {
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

  it('6: an allocation carries exposure deltas and reasons, a fill its profit and loss and hedge hints', () => {
    expect(fields(trading.AllocateIntent)).toEqual(expect.arrayContaining(['exposure_deltas!', 'reason_codes!']));
    expect(fields(trading.FillEvent)).toEqual(expect.arrayContaining(['pnl!', 'hedge_hints!']));
  });

  it('7: a symbol may be written as exchanges write it', () => {
    const withSlash = { ...order, symbol: 'BTC/USDT' };
    expect(legacy.RouteV1.check(document(legacy.RouteV1, withSlash))).toBe(false);
    for (const symbol of ['BTC/USDT', 'BTC/USDT:USDT-260327', 'XAUUSD', 'BRK.B']) {
      expect(trading.RouteIntent.check({ ...routed(), symbol })).toBe(true);
    }
    for (const symbol of ['', 'btc', '/USDT', 'A B', 'A'.repeat(41)]) {
      expect(trading.RouteIntent.check({ ...routed(), symbol })).toBe(false);
    }
  });

  it('8: the idempotency key consists of sender, type and business key', () => {
    const key = (source: string, data: trading.Route): string => {
      const spoken = { id: '1'.repeat(32) as Id, source, time: 0, subject: '', audience: 'agent:desk/venue' };
      return messageIdentityKey(trading.RouteIntent, makeEnvelope(trading.RouteIntent, data, spoken));
    };
    const first = key('agent:desk/order', routed());
    expect(key('agent:desk/order', { ...routed(), size: '2' })).toBe(first);
    expect(
      new Set([first, key('agent:desk/other', routed()), key('agent:desk/order', { ...routed(), order_id: 'o-2' })]).size,
    ).toBe(3);
    for (const [contract] of PAIRS) {
      const v2 = catalogue().get(contract.type.replace('.v1', '.v2'))!;
      expect(fields(v2)).toContain(`${v2.idempotency}!`);
      expect(fields(v2).join()).not.toContain('idempotency_key');
    }
  });

  it('9: amounts are decimal strings or integers, never floats', () => {
    const types = (schema: unknown): unknown[] =>
      typeof schema !== 'object' || schema === null
        ? []
        : [(schema as { type?: unknown }).type, ...Object.values(schema).flatMap(types)];
    for (const contract of [...Object.values(trading), marketdata.TickEvent, marketdata.BarEvent]) {
      if (typeof contract === 'object' && 'schema' in contract) expect(types(contract.schema)).not.toContain('number');
    }
    for (const size of ['1e3', '01', '1.', '.5', '+1', '0', '0.0', '-1', '1.0000000000001', ' 1']) {
      expect(trading.RouteIntent.check({ ...routed(), size }), size).toBe(false);
    }
    for (const size of ['1', '0.000000000001', '10.50', '999999999999999999']) {
      expect(trading.RouteIntent.check({ ...routed(), size }), size).toBe(true);
    }
  });
});
