/**
 * Guardrail packs: trading risk limits written in TOML, such as `trading_risk_v1.toml`. Each key
 * becomes a Cedar `forbid` whose id names the pack and the key. The numeric limits are kept too, so
 * that the gate can *trim* an order down to them. A pack is rejected if it has an unknown key, a
 * number with more than four decimal places, or no owner.
 *
 * A pack applies to the actions in the group `Action::"guarded"`, and its hedging section to those
 * in `Action::"hedging"`. The schema defines these groups. An action whose input lacks a limited
 * field is denied.
 */
import { decimal } from './extensions.ts';
import { isRecord, type Millis } from '../kernel/index.ts';
import { decimalText, EvaluationError } from './values.ts';

const SYMBOLS_MAX = 1_000; // the most instruments in one pack
const REVIEW_DAYS_MAX = 366;
const DAY_MS = 86_400_000;

export interface PackLimit {
  /** The id of the generated `forbid`: `<pack>/<section>.<key>`. */
  readonly id: string;
  /** The limited field of the action's input. */
  readonly field: string;
  /** The limit, in ten-thousandths. */
  readonly max: bigint;
  readonly symbol: string | null;
  /**
   * What the gate lowers if the limit is exceeded:
   * - `field`: the limited field itself.
   * - `size`: the order's size, because the limited field is proportional to it.
   * - `nothing`: the action is denied.
   */
  readonly trims: 'field' | 'size' | 'nothing';
  readonly group: 'guarded' | 'hedging';
}

export interface GuardrailPack {
  readonly name: string;
  readonly owner: string;
  readonly reviewCadenceDays: number;
  /** The start of the day of the last review, in UTC. */
  readonly lastReview: Millis;
  readonly limits: readonly PackLimit[];
  readonly requireStopLoss: boolean;
  /**
   * Whether exceeding a limit that cannot be met by trimming should trigger a halt. The gate only
   * reports this, and the host halts.
   */
  readonly haltOnBreach: boolean;
  /**
   * The keys that are no limits, by `<section>.<key>`. They are part of the hash that reviewers
   * have signed.
   */
  readonly settings: Readonly<Record<string, string | boolean>>;
}

export type PackResult =
  | { readonly ok: true; readonly pack: GuardrailPack }
  | { readonly ok: false; readonly problems: readonly string[] };

/** How one key of a pack becomes a `PackLimit`. */
type LimitRow = readonly [field: string, trims: PackLimit['trims'], group: PackLimit['group']];

const LIMIT_KEYS: Readonly<Record<string, LimitRow>> = {
  'daily_limits.max_drawdown_pct': ['daily_drawdown_pct', 'nothing', 'guarded'],
  'daily_limits.max_loss_pct': ['daily_loss_pct', 'nothing', 'guarded'],
  'daily_limits.max_var_pct': ['portfolio_var_pct', 'nothing', 'guarded'],
  'per_symbol.max_position': ['size', 'field', 'guarded'],
  'per_symbol.max_leverage': ['leverage', 'field', 'guarded'],
  'checks.max_order_size_notional': ['notional', 'size', 'guarded'],
  'hedging.max_residual_exposure_pct': ['residual_exposure_pct', 'nothing', 'hedging'],
};
const BOOLEAN_KEYS = new Set([
  'checks.require_stop_loss',
  'checks.halt_on_breach',
  'alerts.breach_page',
]);
const STRING_KEYS = new Set(['hedging.fallback_strategy']);
const INTEGER_KEYS = new Set(['alerts.p95_latency_ms_threshold']);
const TOP_LEVEL_KEYS = new Set([
  'name',
  'owner',
  'review_cadence_days',
  'last_review',
  'opa_bundle',
]);
const SECTIONS = new Set(['daily_limits', 'per_symbol', 'checks', 'hedging', 'alerts']);

/**
 * The keys of a valid pack that have no effect. A set that was activated with them still loads, but
 * no new set may have them.
 */
export function unenforcedKeys({ settings }: GuardrailPack): string[] {
  return Object.keys(settings).filter((key) => !key.startsWith('checks.'));
}

/** Validates a pack. `toml` is the parsed file, with dates as strings. */
export function readPack(toml: unknown): PackResult {
  const problems: string[] = [];
  if (!isRecord(toml)) return { ok: false, problems: ['a pack must be a TOML table'] };
  const limits: PackLimit[] = [];
  const settings: Record<string, string | boolean> = {};
  const { name, owner, review_cadence_days: days, last_review: reviewed } = toml;
  const pack =
    typeof name === 'string' && /^[a-z][a-z0-9_]*(\.[a-z0-9_]+)*$/.test(name) ? name : null;
  if (pack === null) problems.push('name is missing: write name = "trading_risk.v1"');
  if (typeof owner !== 'string' || owner === '') {
    problems.push('owner is missing: name who reviews the pack');
  }
  if (!isInteger(days) || days < 1 || days > REVIEW_DAYS_MAX) {
    problems.push(`review_cadence_days must be a number of days, 1 to ${REVIEW_DAYS_MAX}`);
  }
  const lastReview =
    typeof reviewed === 'string' && /^\d{4}-\d{2}-\d{2}$/.test(reviewed)
      ? Date.parse(`${reviewed}T00:00:00Z`)
      : Number.NaN;
  if (!Number.isFinite(lastReview)) {
    problems.push('last_review must be a date: write last_review = "2026-11-20"');
  }

  // Validates one key, and adds it to `limits`, `settings` or `problems`.
  const readKey = (section: string, key: string, value: unknown, symbol: string | null): void => {
    const path = `${section}.${key}`;
    const shown = symbol === null ? path : `${section}.${symbol}.${key}`;
    const row = LIMIT_KEYS[path];
    if (row !== undefined && (section === 'per_symbol') === (symbol !== null)) {
      const max = tenThousandths(value);
      if (max === null) {
        problems.push(`${shown} must be a non-negative number with at most four decimal places`);
      } else {
        limits.push({
          id: `${pack ?? ''}/${shown}`,
          field: row[0],
          max,
          symbol,
          trims: row[1],
          group: row[2],
        });
      }
    } else if (BOOLEAN_KEYS.has(path)) {
      if (typeof value === 'boolean') settings[path] = value;
      else problems.push(`${shown} must be true or false`);
    } else if (STRING_KEYS.has(path) || INTEGER_KEYS.has(path)) {
      if (INTEGER_KEYS.has(path) ? isInteger(value) : typeof value === 'string') {
        settings[path] = String(value);
      } else {
        problems.push(`${shown} must be ${INTEGER_KEYS.has(path) ? 'a whole number' : 'a string'}`);
      }
    } else {
      problems.push(`${shown} is not a known key and would not be enforced: correct or remove it`);
    }
  };

  for (const [key, value] of Object.entries(toml)) {
    if (TOP_LEVEL_KEYS.has(key)) continue;
    if (!SECTIONS.has(key) || !isRecord(value)) {
      problems.push(`${key} is not a known key and would not be enforced: correct or remove it`);
    } else if (key !== 'per_symbol') {
      for (const [inner, each] of Object.entries(value)) readKey(key, inner, each, null);
    } else {
      if (Object.keys(value).length > SYMBOLS_MAX) {
        problems.push(`per_symbol has more than ${SYMBOLS_MAX} symbols`);
      }
      for (const [symbol, table] of Object.entries(value)) {
        if (!isRecord(table) || !/^[A-Z0-9_./-]{1,20}$/.test(symbol)) {
          problems.push(`per_symbol.${symbol} must be a table with a valid symbol name`);
        } else {
          for (const [inner, each] of Object.entries(table)) readKey(key, inner, each, symbol);
        }
      }
    }
  }
  if (typeof toml['opa_bundle'] === 'string') settings['opa_bundle'] = toml['opa_bundle'];
  if (
    problems.length > 0 ||
    pack === null ||
    typeof owner !== 'string' ||
    typeof days !== 'number'
  ) {
    return { ok: false, problems };
  }
  const requireStopLoss = settings['checks.require_stop_loss'] === true;
  const haltOnBreach = settings['checks.halt_on_breach'] === true;
  return {
    ok: true,
    pack: {
      name: pack,
      owner,
      reviewCadenceDays: days,
      lastReview,
      limits,
      requireStopLoss,
      haltOnBreach,
      settings,
    },
  };
}

/** The forbids of a pack, as Cedar text. */
export function packPolicies(pack: GuardrailPack): string {
  const rules = pack.limits.map(({ id, field, max, symbol, group }) => {
    const exceedsLimit = `context.input.${field}.greaterThan(decimal("${decimalText(max)}"))`;
    const when =
      symbol === null
        ? exceedsLimit
        : `context.input.symbol == ${JSON.stringify(symbol)} && ${exceedsLimit}`;
    return `@id(${JSON.stringify(id)})\nforbid (principal, action in Action::"${group}", resource) when { ${when} };`;
  });
  if (pack.requireStopLoss) {
    const id = `${pack.name}/checks.require_stop_loss`;
    rules.push(
      `@id(${JSON.stringify(id)})\nforbid (principal, action in Action::"guarded", resource) unless { context.input has stop_loss };`,
    );
  }
  return rules.join('\n');
}

/** The action groups that the pack has rules for. */
export function guardedGroups({
  limits,
  requireStopLoss,
}: GuardrailPack): ReadonlySet<PackLimit['group']> {
  return new Set([
    ...limits.map(({ group }) => group),
    ...(requireStopLoss ? (['guarded'] as const) : []),
  ]);
}

/** When the pack's review is due. From then on, the actions that it guards are denied. */
export function reviewDue(pack: GuardrailPack): Millis {
  return pack.lastReview + (pack.reviewCadenceDays + 1) * DAY_MS; // includes the whole last day
}

/** The pack in a form that canonical JSON can hash. */
export function canonicalPack(pack: GuardrailPack): unknown {
  const limits = pack.limits
    .map((each) => ({ ...each, max: decimalText(each.max) }))
    .toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return { ...pack, limits };
}

function isInteger(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value);
}

/**
 * Converts a TOML number or a decimal string exactly. Returns null if it is negative or invalid.
 */
function tenThousandths(value: unknown): bigint | null {
  if (typeof value !== 'number' && typeof value !== 'string') return null;
  const text = String(value);
  try {
    const read = decimal(/^[0-9]+$/.test(text) ? `${text}.0` : text).value;
    return read < 0n ? null : read;
  } catch (error) {
    if (error instanceof EvaluationError) return null;
    throw error;
  }
}
