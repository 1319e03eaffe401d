/**
 * Explains a policy set's verdict on a request: allow it, trim its values to a limit, hold it for
 * approval, or deny it.
 */
import { createGate, type PolicyDecision } from '../../core/governance/index.ts';
import type { CedarPolicy } from '../../runtime/embedded/index.ts';
import { PolicyFiles } from '../../runtime/embedded/policy/files.ts';
import { acceptedCapabilities } from './capabilities.ts';
import type { PolicyCase } from './cases.ts';
import type { Outcome } from '../types.ts';
import { loadPolicy } from './load.ts';
import type { RecordedDecision } from './evaluate.ts';
import { policyState, storedSet, openStored } from './state.ts';

export interface PolicyExplanation {
  readonly policy: string;
  /**
   * Whether this is the active set. False for an earlier set, and for the not yet activated set in
   * the policy directory.
   */
  readonly inForce: boolean;
  readonly decisions: readonly {
    readonly name: string;
    readonly verdict: string;
    readonly reason: string;
    readonly policies: readonly { readonly id: string; readonly text: string }[];
    readonly errors: PolicyDecision['errors'];
    readonly trims: PolicyDecision['trims'];
    readonly halt: boolean;
  }[];
}

/**
 * Finds a recorded request by the decision id shown in a denial, `effect/...@<policy>`. Returns it
 * as a test case (`deed`) with the hash of the set that decided it.
 */
export function findDecidedCase(
  files: PolicyFiles,
  decision: string,
): { readonly deed: PolicyCase; readonly policy: string } | null {
  const [id] = decision.split('@');
  const recorded = files.decisions(Infinity) as readonly RecordedDecision[];
  const found = recorded.findLast(({ action }) => `${action.kind}/${action.id}` === id);
  if (found === undefined) return null;
  const { action, policy } = found;
  return { deed: { file: '', name: action.name, action, expect: 'allow', reason: null }, policy };
}

/**
 * Explains the decision on each case. It uses the stored set with the hash `policy` if there is
 * one, otherwise the active set, and otherwise the set in the directory `folder`.
 */
export async function explainCases(
  files: PolicyFiles,
  folder: string,
  cases: readonly PolicyCase[],
  now: number,
  policy: string | null = null,
): Promise<Outcome<PolicyExplanation>> {
  const state = policyState(files);
  if (!state.ok) return state;
  const { active } = state.value;
  const setHash = policy !== null && storedSet(files, policy) !== null ? policy : active;
  const loaded = setHash === null ? await loadPolicy(folder, now) : null;
  if (loaded?.ok === false) return loaded;
  const set = setHash === null ? loaded!.value.set : openStored(files, setHash)!;
  const stored = setHash === null ? loaded!.value.stored : files.set(setHash);
  const texts = new Map(
    (stored as { readonly policies: readonly CedarPolicy[] }).policies.map(({ id, text }) => [
      id,
      text,
    ]),
  );
  const gate = createGate({ set, capabilities: acceptedCapabilities(files, set.reviewers) });
  const decisions = cases.map(({ name, action }) => {
    const { decision, policies, errors, trims, halt } = gate.explain(action);
    const quoted = policies.map((id) => ({ id, text: texts.get(id) ?? '' }));
    return {
      name,
      verdict: decision.verdict,
      reason: decision.reason,
      policies: quoted,
      errors,
      trims,
      halt,
    };
  });
  return {
    ok: true,
    value: { policy: set.hash, inForce: setHash !== null && setHash === active, decisions },
  };
}
