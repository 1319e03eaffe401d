/**
 * Records in the stored outline since when messages have been linked to users by today's `user`
 * fields. An erasure cannot rely on earlier links: a message that was linked to one person may name
 * another in the field that its contract has now.
 */
import type { FlowPlan } from '../plan.ts';

export interface UserFieldHistory {
  /** By the type of every contract that was ever deployed: its latest `user` field, or ''. */
  readonly userFields?: Readonly<Record<string, string>>;
  /** The first incarnation with those fields. Without it, no link can be relied on. */
  readonly userFieldsSince?: number;
}

/** `stored` is the outline of the previous start, if there was one. */
export function continueUserFields(
  { agents, inputs, outputs }: FlowPlan,
  stored: UserFieldHistory | undefined,
  incarnation: number,
): Required<UserFieldHistory> {
  const ofAgents = agents.flatMap((agent) => [...agent.inputs, ...agent.outputs]);
  const contracts = [...inputs, ...outputs, ...ofAgents];
  const fields = Object.fromEntries(contracts.map(({ type, user = '' }) => [type, user]));
  if (stored === undefined) return { userFields: fields, userFieldsSince: 0 };

  const { userFields: earlier = {}, userFieldsSince = incarnation } = stored;
  const hasChanged = Object.entries(earlier).some(
    ([type, field]) => (fields[type] ?? field) !== field,
  );
  return {
    userFields: { ...earlier, ...fields },
    userFieldsSince: hasChanged ? incarnation : userFieldsSince,
  };
}
