/**
 * The policy gate port, which decides whether a risky message or an activity may proceed. Decisions
 * are synchronous, so nothing can run while one is pending. Callers treat a missing decision or an
 * exception as `deny`.
 */
import type { Millis } from '../kernel/index.ts';

/** A message or an activity that is submitted for a policy decision. */
export interface Action {
  /**
   * `message`: an incoming or outgoing message whose contract requires approval (`risk: 'gated'`).
   * `effect`: an activity that is about to start.
   */
  readonly kind: 'message' | 'effect';
  /** Identifies the action. It stays the same if the action is submitted again. */
  readonly id: string;
  /** The contract's type, or the activity's name. */
  readonly name: string;
  /** The initiator: the source of the message, or the actor as `host:<realm>/<host>/<actor>`. */
  readonly principal: string;
  /** The target: the audience of the message, or the activity's key. */
  readonly resource: string;
  readonly input: unknown;
  /** The subject of a message. */
  readonly subject?: string;
  /** The approvals that the action carries, in the format of `approvalText`. */
  readonly approvals: readonly string[];
  readonly at: Millis;
  /** True if an earlier attempt failed or was interrupted. */
  readonly retried: boolean;
}

/** One field of the input that the gate reduced to fit a limit. Amounts are decimal strings. */
export interface Trimmed {
  readonly field: string;
  readonly before: string;
  readonly after: string;
  /** The strictest of the limits that apply. */
  readonly limit: string;
}

/**
 * The gate's verdict on an action. `reason` is a machine-readable code such as `no-rule` or
 * `over-limit`, and `policy` is the hash of the policy that was applied.
 */
export type Decision =
  | {
      readonly verdict: 'allow';
      readonly id: string;
      readonly policy: string;
      readonly reason: string;
    }
  | {
      readonly verdict: 'deny';
      readonly id: string;
      readonly policy: string;
      readonly reason: string;
      /** Names of the policies that forbid the action, for display. */
      readonly policies?: readonly string[];
    }
  /**
   * The action is allowed once an operator approves it. A caller that cannot wait for approval
   * treats this as `deny`.
   */
  | {
      readonly verdict: 'ask';
      readonly id: string;
      readonly policy: string;
      readonly reason: string;
      /** Names of the policies that require approval. */
      readonly policies?: readonly string[];
      /** Why approval is required, for the approver. */
      readonly why: string;
    }
  /**
   * The action is allowed with `input` in place of the requested input. The gate only reduces
   * amounts and changes nothing else.
   */
  | {
      readonly verdict: 'trim';
      readonly id: string;
      readonly policy: string;
      readonly reason: string;
      readonly input: unknown;
      /** Which fields were reduced and by which limit, for the ledger. */
      readonly trims?: readonly Trimmed[];
    };

export interface Gate {
  /** Hash of the active policy. It contains no whitespace and no `@`. */
  readonly policy: string;
  /** Has no side effects. If it throws, the action is denied. */
  decide(action: Action): Decision;
}

/** Formats an approval as messages carry it: `<decision id>@<policy hash>`. */
export function approvalText(decision: Pick<Decision, 'id' | 'policy'>): string {
  return `${decision.id}@${decision.policy}`;
}

/** Parses the output of `approvalText`. Returns null if the text is malformed. */
export function readApproval(
  text: string,
): { readonly id: string; readonly policy: string } | null {
  const at = text.lastIndexOf('@');
  return at < 1 || at === text.length - 1
    ? null
    : { id: text.slice(0, at), policy: text.slice(at + 1) };
}
