/** The terms on which a halt is lifted. */
import { HALTS_ONLY, rolesOf } from '../core/protocol/halt-order.ts';
import type { HaltAuthority } from '../core/protocol/index.ts';
import type { HaltPlan } from './types.ts';

/** Who may lift a halt, and whether `publicKey` is among them. */
export function resumeTerms(
  { signers, resumeNeeds }: HaltAuthority,
  publicKey: string,
): Pick<HaltPlan, 'resumeNeeds' | 'roles' | 'serverCanResume'> {
  const approvers = signers.filter(({ role }) => role !== HALTS_ONLY);
  const roles = [...new Set(approvers.map(({ role }) => role))];
  return { resumeNeeds, roles, serverCanResume: rolesOf(approvers, publicKey).length > 0 };
}
