/**
 * Makes the members that have joined this node from other processes targets of a gather (a
 * scatter-gather request), subject to their circuit breakers and the fleet's budgets.
 */
import { type Json, SkeinError } from '../../../../core/kernel/index.ts';
import { type Contract, isViolation } from '../../../../core/protocol/index.ts';
import type { GatherRequest, GatherTarget } from '../../../../platform/gather-types.ts';
import { invite } from './gather-options.ts';
import type { SignedStatement } from '../../keys/statement.ts';
import type { MeshAccounts } from '../accounts.ts';
import type { AnsweredCall, Answerers } from './answerers.ts';
import { acceptAnswer } from './gather-method.ts';
import type { MeshHealth } from '../core/index.ts';

/**
 * Returns the targets. Circuit breakers apply only to a gather with a priority, which is when
 * `admission` is present. A half-open breaker admits only the lead of a cluster, as a probe.
 * `calls` collects the outcomes that update the breakers when the gather ends. The members' answers
 * are then also judged, and stored in a signed report.
 */
export async function joinedTargets(
  joined: Answerers,
  accounts: MeshAccounts,
  request: GatherRequest,
  contract: Contract | undefined,
  ended: AbortSignal,
): Promise<GatherTarget[]> {
  const { id, type, data, admission, resultHash, isCompared = false } = request;
  const members = (await joined.list(type, {})).filter(
    ({ state, breaker, role }) =>
      state === 'up' &&
      (admission === undefined ||
        breaker === 'closed' ||
        (breaker === 'half-open' && role === 'lead')),
  );
  // A caller may have another version of the contract. If the fleet has no schema, the caller's
  // counts against a member only if the member has declared the same one.
  const isJudged = await Promise.all(
    members.map(
      async (member) =>
        contract?.result != null ||
        (resultHash !== undefined && (await joined.declares(member, resultHash))),
    ),
  );
  const calls: AnsweredCall[] | undefined = admission && [];
  if (calls !== undefined) {
    ended.addEventListener('abort', () => calls.length > 0 && joined.record(calls));
  }
  let refusal: (() => string | null) | undefined;
  const isValid = new Map<string, boolean>();
  const compared = new Map<string, string | null>();
  const statements = new Set<SignedStatement>();
  const replies: [string, Json][] = [];
  ended.addEventListener('abort', () => {
    accounts.track(joined.judge(request, isValid, compared));
    accounts.attest({ id, type, kind: 'answer', replies, statements: [...statements] });
  });
  return members.map((member, index) => ({
    name: member.name,
    node: member.node,
    labels: member.labels,
    idempotent: member.idempotent,
    onInvalid: () =>
      void (
        contract?.result == null &&
        isValid.has(member.name) &&
        isValid.set(member.name, false)
      ),
    onCompared: isCompared
      ? (peersSaid) =>
          void (isValid.get(member.name) !== false && compared.set(member.name, peersSaid))
      : undefined,
    async call(signal) {
      const reason = (refusal ??= accounts.watch(id, ended))();
      if (reason !== null) throw new Error(reason);
      try {
        const value = await joined.call(member, type, data as Json, {
          id,
          signal,
          calls,
          statements,
        });
        try {
          const answer = acceptAnswer(value, member.name, contract);
          if (isJudged[index] === true && !isValid.has(member.name)) isValid.set(member.name, true);
          replies.push([member.name, answer as Json]);
          return answer;
        } catch (error) {
          if (isViolation(error)) isValid.set(member.name, false);
          throw error;
        }
      } finally {
        await accounts.reports.pending(id);
      }
    },
  }));
}

/**
 * Checks that the mesh is healthy enough for a gather of this priority and size. A degraded mesh
 * admits only operations that are important or small enough.
 *
 * @throws SkeinError with the code `degraded` if it is not.
 */
export async function checkAdmission(
  { type, admission = {} }: GatherRequest,
  offering: readonly GatherTarget[],
  { sectors }: MeshHealth,
): Promise<void> {
  const { admissionRefusal } = await import('../core/index.ts');
  const refusal =
    admissionRefusal(admission, 0, sectors) ??
    admissionRefusal(admission, invite(type, offering, admission).length, sectors);
  if (refusal !== null) {
    throw new SkeinError('degraded', `the gather ${type} was not started, because ${refusal}`);
  }
}
