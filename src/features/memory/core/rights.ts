/**
 * What the owner of a host allows beyond what the name of a scope says (`access`): one question to the gate for each intent and
 * scope. The action is the contract, the resource the whole name of the scope. What was said is not shown to it: gates keep what they
 * decided on, and nothing that is forgotten may stay there. A refusal says which policy it was and is written down; what the gate
 * cannot answer is refused.
 */
import type { memory } from '../../../core/contracts/index.ts';
import type { Decision, Gate } from '../../../core/ports/index.ts';
import { type Heard, no } from './part.ts';

export class Rights {
  readonly #gate: Gate | null;

  /** Null: no policy is in force, and the name of a scope decides alone. */
  constructor(gate: Gate | null) {
    this.#gate = gate;
  }

  /** Null where it may be done. */
  refusal(
    { speaker, envelope, now, out }: Omit<Heard, 'ctx'>,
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
    const input = { scope, type: kind ?? null, with: other ?? null, permission: permission ?? null };
    const action = { kind: 'message', id, name: type, principal, resource: scope, input, approvals: [], at: now } as const;
    let decision: Pick<Decision, 'verdict' | 'id' | 'policy' | 'reason'> & { readonly policies?: readonly string[] };
    try {
      decision = this.#gate.decide({ ...action, retried: false });
    } catch {
      decision = { verdict: 'deny', id: '', policy: this.#gate.policy, reason: 'gate-failed' };
    }
    if (decision.verdict === 'allow') return null;
    const { policy, reason, policies = [] } = decision;
    const what = type.split('.')[2] ?? type;
    out.audit({ kind: 'decision', body: { memory: 'denied', by: principal, what, scope, policy, reason, policies } });
    const why = policies.length === 0 ? reason : `${reason} by ${policies.join(', ')}`;
    return no('denied', `${principal} may not ${what} in ${scope}: ${why} (policy ${policy.slice(0, 12)})`);
  }
}
