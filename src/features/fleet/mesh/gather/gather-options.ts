/**
 * Validates the options of a scatter-gather, and applies them to select members and derive the
 * quorum rule.
 */
import {
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRule,
  type OptionRules,
  SkeinError,
  TIMER_MS_MAX,
} from '../../../../core/kernel/index.ts';
import { amountToCount, type TallyRule } from './tally.ts';
import type {
  GatherOptions,
  GatherTarget,
  GatherTargets,
  HedgeOptions,
} from '../../../../platform/gather-types.ts';

const HEDGE_BUDGET = 0.1;
const NAMES_SHOWN = 5;

const aShare = is.rule(
  'a share above 0 and at most 1, or a number of members as in { count: 3 }',
  (value) => typeof value === 'number' && value > 0 && value <= 1,
);
const aCount = is.shape({ count: is.required(is.integer(1)) });
const anAmount: OptionRule = (value, name) =>
  (typeof value === 'object' ? aCount : aShare)(value, name);
const aHedge = is.shape<HedgeOptions>({ budget: anAmount, afterMs: is.number(0, TIMER_MS_MAX) });

export const GATHER_RULES: OptionRules<GatherOptions> = {
  quorum: anAmount,
  agreeOn: is.function,
  timeoutMs: is.number(1, TIMER_MS_MAX),
  hedge: (value, name) => (typeof value === 'boolean' ? null : aHedge(value, name)),
  members: is.listOf(is.text, 1),
  labels: is.recordOf(is.string),
  priority: is.integer(0, 3),
  approvedBy: is.matching(/^[^\p{C}]{1,200}$/u, '1 to 200 printable characters'),
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
};

export function checkGatherOptions(options: unknown): void {
  checkOptions<GatherOptions>('gather', options, GATHER_RULES);
}

/**
 * Selects the members to call among those that offer the contract `type`. A named member that is
 * missing is an error, because omitting it would lower a quorum that is given as a share.
 */
export function invite(
  type: string,
  offering: GatherTargets,
  options: GatherOptions<never>,
): GatherTarget[] {
  const named = new Set(options.members);
  const present = new Set(offering.map(({ name }) => name));
  const absent = [...named].filter((name) => !present.has(name));
  if (absent.length > 0) {
    throw new SkeinError(
      'no-members',
      `gather: no available member called ${formatNames(absent)} offers ${type}`,
    );
  }
  const wanted = Object.entries(options.labels ?? {});
  const invited = offering.filter(
    ({ name, labels }) =>
      (named.size === 0 || named.has(name)) &&
      wanted.every(([key, value]) => labels?.[key] === value),
  );
  if (invited.length > 0) return invited;
  const which =
    wanted.length === 0
      ? ''
      : ` with the labels ${wanted.map((label) => label.join('=')).join(',')}`;
  const { away = [] } = offering;
  const absence = away.length === 0 ? '' : `; away: ${formatNames(away)}`;
  throw new SkeinError(
    'no-members',
    `gather: no available member${which} offers ${type}${absence}`,
  );
}

/**
 * Converts the quorum and the hedging budget (extra calls to slow members) to counts. Hedging
 * requires idempotent members.
 */
export function ruleFor(
  targets: readonly GatherTarget[],
  { quorum, hedge = false }: GatherOptions<never>,
): TallyRule {
  const unsafe =
    hedge === false ? [] : targets.filter(({ idempotent }) => !idempotent).map(({ name }) => name);
  if (unsafe.length > 0) {
    throw new InvalidOptionError(
      `gather: hedging may call a member twice, which is not declared safe for ${formatNames(unsafe)}: set idempotent: true where the member is defined, or do not hedge`,
    );
  }
  const invited = targets.length;
  const { budget = HEDGE_BUDGET, afterMs } = typeof hedge === 'object' ? hedge : {};
  return {
    invited,
    needed: amountToCount(quorum ?? 1, invited),
    waitsForAll: quorum === undefined,
    hedgeBudget: hedge === false ? 0 : amountToCount(budget, invited),
    hedgeAfterMs: afterMs,
  };
}

function formatNames(names: readonly string[]): string {
  return (
    names.slice(0, NAMES_SHOWN).join(', ') +
    (names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '')
  );
}
