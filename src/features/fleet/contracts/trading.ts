/**
 * The trading pipeline's contracts: signal, portfolio, risk, order, execution, compliance and
 * reporter. They carry amounts as decimal strings, and have one idempotency key for each action.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../../../core/protocol/index.ts';
import { Symbol } from './marketdata.ts';
import {
  Amount,
  closed,
  Decimal,
  Key,
  Positive,
  Ratio,
  recordSchema,
  Sha256,
  Signature,
  Span,
  Text,
  Time,
  ShortText,
} from '../../../core/contracts/field-schemas.ts';

const side = Type.Enum(['BUY', 'SELL']);
/** A machine-readable reason code, such as `stale-quote` or `var-limit`. */
const reason = Type.String({ pattern: '^[a-z][a-z0-9-]{0,63}$' });
const reasons = Type.Array(reason, { minItems: 1, maxItems: 32 });
const lines = Type.Array(Text, { maxItems: 256 });

const Opportunity = Type.Object(
  {
    signal_id: Key,
    symbol: Symbol,
    /** -10 to 10. */
    score: Type.String({ pattern: '^-?([0-9](\\.[0-9]{1,12})?|10(\\.0{1,12})?)$' }),
    confidence: Ratio,
    horizon_ms: Type.Integer({ minimum: 1000, maximum: 86_400_000 }),
    features: recordSchema<string>(Decimal),
    /** The ids of the ticks and bars that the signal was computed from. */
    inputs: Type.Array(Key, { maxItems: 256 }),
    model_version: Type.Optional(ShortText),
    explanations: Type.Optional(lines),
  },
  closed,
);

const Exposure = Type.Object({ symbol: Symbol, before: Decimal, after: Decimal }, closed);

const Allocate = Type.Object(
  {
    allocation_id: Key,
    symbol: Symbol,
    target_size: Decimal,
    current_size: Decimal,
    exposure_deltas: Type.Array(Exposure, { minItems: 1, maxItems: 256 }),
    reason_codes: reasons,
    confidence: Ratio,
    risk_score: Ratio,
    utility: Type.Optional(Decimal),
    constraints: Type.Optional(
      Type.Object(
        {
          leverage: Type.Optional(Amount),
          var: Type.Optional(Amount),
          liquidity_tier: Type.Optional(ShortText),
        },
        closed,
      ),
    ),
  },
  closed,
);

/**
 * An allocation's size before and after the risk checks. Equal values mean that it was not reduced.
 */
const Trim = Type.Object(
  {
    allocation_id: Key,
    symbol: Symbol,
    before: Decimal,
    after: Decimal,
    reason_code: reason,
    /** The strictest limit that applied. */
    limit: Type.Optional(ShortText),
  },
  closed,
);

const RiskContext = Type.Object(
  {
    context_id: Key,
    /** One-day value at risk, 99 %. */
    portfolio_var: Decimal,
    daily_drawdown_pct: Decimal,
    treasury_utilisation: Ratio,
    volatility: Amount,
    risk_level: Type.Enum(['LOW', 'MEDIUM', 'HIGH', 'CRITICAL']),
    trims: Type.Array(Trim, { maxItems: 256 }),
    breach_flags: Type.Optional(Type.Array(reason, { maxItems: 64 })),
    policy_version: Type.Optional(ShortText),
  },
  closed,
);

/**
 * Proof that the policy gate approved an order: the decision, the hash of the policies, and the
 * signer's key and signature.
 */
const Approval = Type.Object(
  {
    decision_id: Key,
    policy_hash: Sha256,
    key_id: Type.String({ pattern: '^[0-9a-f]{32}$' }),
    signature: Signature,
  },
  closed,
);

const Route = Type.Object(
  {
    order_id: Key,
    symbol: Symbol,
    side,
    size: Positive,
    time_in_force: Type.Enum(['IOC', 'FOK', 'GTC', 'DAY']),
    routing_plan: Type.Array(Type.Object({ venue: ShortText, weight: Amount }, closed), {
      minItems: 1,
      maxItems: 64,
    }),
    approval: Approval,
    price_limit: Type.Optional(Decimal),
    risk_score: Type.Optional(Ratio),
    // This field and the following ones are checked by guardrail packs, which are files of trading
    // risk limits. An order is denied if it lacks a field that a pack limits.
    notional: Type.Optional(Amount),
    leverage: Type.Optional(Amount),
    stop_loss: Type.Optional(Decimal),
    daily_drawdown_pct: Type.Optional(Decimal),
    daily_loss_pct: Type.Optional(Decimal),
    portfolio_var_pct: Type.Optional(Decimal),
    residual_exposure_pct: Type.Optional(Decimal),
  },
  closed,
);

const Fill = Type.Object(
  {
    fill_id: Key,
    order_id: Key,
    symbol: Symbol,
    side,
    filled_size: Amount,
    price: Decimal,
    venue: ShortText,
    latency_ms: Span,
    /** The profit and loss of this fill, by component. */
    pnl: Type.Object({ realised: Decimal, unrealised: Decimal, fees: Decimal }, closed),
    /** Orders that would offset the resulting exposure. */
    hedge_hints: Type.Array(
      Type.Object({ symbol: Symbol, side, size: Positive, reason_code: reason }, closed),
      { maxItems: 64 },
    ),
    slippage_bps: Type.Optional(Decimal),
    liquidity_flag: Type.Optional(Type.Enum(['MAKER', 'TAKER'])),
  },
  closed,
);

const Alert = Type.Object(
  {
    alert_id: Key,
    order_id: Key,
    symbol: Symbol,
    severity: Type.Enum(['INFO', 'WARN', 'CRITICAL']),
    rule_id: ShortText,
    description: Text,
    remediation_required: Type.Optional(Type.Boolean()),
    attachments: Type.Optional(lines),
  },
  closed,
);

const Snapshot = Type.Object(
  {
    snapshot_id: Key,
    generated_at: Time,
    metrics: Type.Object(
      { pnl: Decimal, drawdown_pct: Decimal, sharpe: Decimal, exposure: Decimal },
      closed,
    ),
    audience: Type.Array(Type.Object({ role: ShortText, channel: ShortText }, closed), {
      maxItems: 64,
    }),
    pii_scope: Type.Enum(['NONE', 'MASKED', 'FULL']),
  },
  closed,
);

export type Opportunity = Static<typeof Opportunity>;
export type Allocate = Static<typeof Allocate>;
export type RiskContext = Static<typeof RiskContext>;
export type Approval = Static<typeof Approval>;
export type Route = Static<typeof Route>;
export type Fill = Static<typeof Fill>;
export type Alert = Static<typeof Alert>;
export type Snapshot = Static<typeof Snapshot>;

const minutes = 60_000;

export const OpportunityEvent: Contract<Opportunity> = builtInContract(
  'signal.event.opportunity.v2',
  Opportunity,
  {
    idempotency: 'signal_id',
    orderingKey: 'symbol',
    ttlMax: 10 * minutes,
    p50: 70,
    p95: 120,
  },
);
export const AllocateIntent: Contract<Allocate> = builtInContract(
  'portfolio.intent.allocate.v2',
  Allocate,
  {
    idempotency: 'allocation_id',
    orderingKey: 'symbol',
    ttlMin: 1000,
    ttlMax: 10 * minutes,
    p50: 60,
    p95: 140,
  },
);
export const RiskContextState: Contract<RiskContext> = builtInContract(
  'risk.state.context.v2',
  RiskContext,
  {
    idempotency: 'context_id',
    ttlMax: 10 * minutes,
    p50: 70,
    p95: 110,
  },
);
/**
 * Emit it with `PENDING_APPROVAL`, which the policy gate replaces. The receiver checks the result
 * with `verifyApproval`.
 */
export const RouteIntent: Contract<Route> = builtInContract('order.intent.route.v2', Route, {
  idempotency: 'order_id',
  orderingKey: 'symbol',
  signing: 'each',
  risk: 'gated',
  approval: 'approval',
  ttlMax: 10 * minutes,
  p50: 60,
  p95: 120,
});
export const FillEvent: Contract<Fill> = builtInContract('execution.event.fill.v2', Fill, {
  idempotency: 'fill_id',
  orderingKey: 'symbol',
  p50: 80,
  p95: 150,
});
export const AlertEvent: Contract<Alert> = builtInContract('compliance.event.alert.v2', Alert, {
  idempotency: 'alert_id',
  orderingKey: 'symbol',
  p95: 60_000,
});
export const SnapshotEvent: Contract<Snapshot> = builtInContract(
  'reporter.event.snapshot.v2',
  Snapshot,
  {
    idempotency: 'snapshot_id',
    ttlMax: 10 * minutes,
    p95: 120,
  },
);
