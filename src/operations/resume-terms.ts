/** Works out what it takes to lift a halt, for halt plans and reports. */
import { HALTS_ONLY, signerRoles } from '../core/protocol/halts/halt-order.ts';
import type { HaltAuthority } from '../core/protocol/index.ts';
import type { HaltPlan } from './types.ts';

/**
 * The roles that may lift a halt, how many of them must confirm, and whether `publicKey` has one of
 * them.
 */
export function resumeTerms(
  { signers, resumeNeeds }: HaltAuthority,
  publicKey: string,
): Pick<HaltPlan, 'resumeNeeds' | 'roles' | 'serverCanResume'> {
  const approvers = signers.filter(({ role }) => role !== HALTS_ONLY);
  const roles = [...new Set(approvers.map(({ role }) => role))];
  return { resumeNeeds, roles, serverCanResume: signerRoles(approvers, publicKey).length > 0 };
}
