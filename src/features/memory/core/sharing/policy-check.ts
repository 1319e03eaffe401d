/**
 * Applies the host's policy to memory requests, in addition to the built-in rules in `access.ts`.
 * The policy gate is asked once per request and scope, with the contract as the action and the
 * scope's full name as the resource.
 *
 * The memory's content is not passed to the gate, because gates log their inputs and erased text
 * must not survive there. A denial names its policy and is recorded in the ledger. If the gate
 * throws, the request is denied.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import type { Decision, Gate } from '../../../../core/ports/index.ts';
import { type MessageTurn, errorAnswer } from '../actor-part.ts';

export class PolicyCheck {
  readonly #gate: Gate | null;

  /** If `gate` is null, there is no policy and only the built-in rules apply. */
  constructor(gate: Gate | null) {
    this.#gate = gate;
  }

  /** Returns the error reply if the policy denies the request, otherwise null. */
  refusal(
    { speaker, envelope, now, out }: Omit<MessageTurn, 'ctx'>,
    scope: string,
  ): (memory.MemoryAnswer & { readonly ok: false }) | null {
    if (this.#gate === null) return null;
    const { id, type, data } = envelope;
    const principal = speaker.name;
    const {
      type: kind,
      with: other,
      permission,
    } = data as { readonly type?: string; readonly with?: string; readonly permission?: string };
    const input = {
      scope,
      type: kind ?? null,
      with: other ?? null,
      permission: permission ?? null,
    };
    const action = {
      kind: 'message',
      id,
      name: type,
      principal,
      resource: scope,
      input,
      approvals: [],
      at: now,
    } as const;
    let decision: Pick<Decision, 'verdict' | 'id' | 'policy' | 'reason'> & {
      readonly policies?: readonly string[];
    };
    try {
      decision = this.#gate.decide({ ...action, retried: false });
    } catch {
      decision = { verdict: 'deny', id: '', policy: this.#gate.policy, reason: 'gate-failed' };
    }
    if (decision.verdict === 'allow') return null;
    const { policy, reason, policies = [] } = decision;
    // The verb of the contract's name, such as `learn` in `memory.intent.learn.v1`.
    const operation = type.split('.')[2] ?? type;
    out.audit({
      kind: 'decision',
      body: { memory: 'denied', by: principal, what: operation, scope, policy, reason, policies },
    });
    const why = policies.length === 0 ? reason : `${reason} by ${policies.join(', ')}`;
    return errorAnswer(
      'denied',
      `${principal} may not ${operation} in ${scope}: ${why} (policy ${policy.slice(0, 12)})`,
    );
  }
}
