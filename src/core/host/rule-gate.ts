/**
 * A policy gate of plain rules instead of Cedar policies. The first matching rule decides, and an
 * action without a match is denied. It is used by tests, and by runtimes that only need to allow
 * their own activities. Equal rules have the same policy hash on every host.
 */
import { assert, canonicalJson, sha256Hex } from '../kernel/index.ts';
import type { Action, Decision, Gate } from '../ports/index.ts';

/** A name or principal that ends in `*` matches by prefix. */
export interface GateRule {
  readonly kind: Action['kind'];
  readonly name: string;
  readonly principal: string;
  readonly verdict: 'allow' | 'deny';
  /** A machine-readable reason code. */
  readonly reason: string;
}

const RULES_MAX = 1000; // the rules are scanned linearly for each action

export function ruleGate(rules: readonly GateRule[]): Gate {
  assert(
    rules.length <= RULES_MAX,
    `a host can have at most ${RULES_MAX} rules, got ${rules.length}: use a policy file instead`,
  );
  const policy = sha256Hex(canonicalJson(rules));
  return {
    policy,
    decide(action): Decision {
      const rule = rules.find(
        ({ kind, name, principal }) =>
          kind === action.kind &&
          matchesPattern(name, action.name) &&
          matchesPattern(principal, action.principal),
      );
      const { verdict, reason } = rule ?? { verdict: 'deny', reason: 'no-rule' };
      return { verdict, id: `${action.kind}/${action.id}`, policy, reason };
    },
  };
}

function matchesPattern(pattern: string, text: string): boolean {
  return pattern.endsWith('*') ? text.startsWith(pattern.slice(0, -1)) : text === pattern;
}
