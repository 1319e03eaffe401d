/**
 * Evaluates a policy set before activation: against its test cases, and against the decisions that
 * hosts have recorded. In the result of `gate.explain`, `held` lists the policies whose conditions
 * matched.
 */
import { createGate, type PolicyDecision } from '../../core/governance/index.ts';
import type { Action } from '../../core/ports/index.ts';
import type { PolicyFiles } from '../../runtime/embedded/index.ts';
import type { LoadedPolicy } from './load.ts';

export const REPLAYED_MAX = 10_000; // the most recorded decisions that `shadowPolicy` replays
const SHOWN_MAX = 20; // differences listed in a report; `changed` counts all
export const COVERAGE_MIN = 80; // percent of the policies that test cases must cover

export interface TestReport {
  readonly cases: number;
  readonly failed: readonly {
    readonly file: string;
    readonly name: string;
    readonly expected: string;
    readonly got: string;
    readonly policies: readonly string[];
  }[];
  /** Percentage of the policies that matched at least one case, rounded down. */
  readonly coverage: number;
  readonly policies: number;
  /** The ids of the policies that matched no case. */
  readonly unreached: readonly string[];
}

export interface ShadowReport {
  readonly replayed: number;
  readonly changed: number;
  /** The first 20 changed decisions. */
  readonly differences: readonly {
    readonly id: string;
    readonly name: string;
    readonly principal: string;
    readonly before: string;
    readonly after: string;
    readonly policies: readonly string[];
  }[];
}

/** Runs the test cases and reports the failures and the policies that no case covers. */
export function testPolicy({ set, cases }: LoadedPolicy): TestReport {
  const gate = createGate({ set });
  const matched = new Set<string>();
  const failed = cases.flatMap(({ file, name, action, expect, reason }) => {
    const explanation = gate.explain(action);
    for (const each of explanation.held) matched.add(each);
    const got = formatVerdict(explanation);
    if (
      explanation.decision.verdict === expect &&
      (reason === null || reason === explanation.decision.reason)
    ) {
      return [];
    }
    const errors = explanation.errors.map((each) => `${each.policy}: ${each.message}`);
    return [
      {
        file,
        name,
        expected: reason === null ? expect : `${expect} ${reason}`,
        got,
        policies: [...explanation.policies, ...errors],
      },
    ];
  });
  const ids = set.index.policies.map((each) => each.id);
  const unreached = ids.filter((each) => !matched.has(each));
  const coverage =
    ids.length === 0 ? 100 : Math.floor(((ids.length - unreached.length) / ids.length) * 100);
  return { cases: cases.length, failed, coverage, policies: ids.length, unreached };
}

const formatVerdict = ({ decision }: PolicyDecision): string =>
  `${decision.verdict} ${decision.reason}`;

export interface RecordedDecision {
  readonly action: Action;
  /** Hash of the set that decided. */
  readonly policy: string;
  readonly verdict: string;
  readonly reason: string;
}

/**
 * Replays up to `max` of the most recent recorded decisions against this set, and reports those
 * that would change.
 */
export function shadowPolicy(
  { set }: LoadedPolicy,
  files: PolicyFiles,
  max: number = REPLAYED_MAX,
  upTo?: number,
): ShadowReport {
  const recorded = files.decisions(
    Math.min(max, REPLAYED_MAX),
    upTo,
  ) as readonly RecordedDecision[];
  // The reason `own-work` marks a request that the host's built-in rules allowed. The replay treats
  // those requests as `granted`, which means that they need no `permit` rule.
  const allowedByHostRules = new Set(
    recorded.filter(({ reason }) => reason === 'own-work').map(({ action }) => action.id),
  );
  // A gate normally denies requests when its rules are overdue for their periodic review.
  // `overdue: 'say'` turns that off, because the review may not have been overdue when the decision
  // was made.
  const gate = createGate({ set, overdue: 'say', granted: ({ id }) => allowedByHostRules.has(id) });
  const differences = recorded.flatMap(({ action, verdict, reason }) => {
    const explanation = gate.explain(action);
    if (explanation.decision.verdict === verdict) return [];
    const { id, name, principal } = action;
    return [
      {
        id,
        name,
        principal,
        before: `${verdict} ${reason}`,
        after: formatVerdict(explanation),
        policies: explanation.policies,
      },
    ];
  });
  return {
    replayed: recorded.length,
    changed: differences.length,
    differences: differences.slice(0, SHOWN_MAX),
  };
}
