/**
 * Reads what the state of a ticket lacks if release 0.3.0 stored it. The state is not rewritten
 * when the store opens, because open turns replay against it. Later turns and rounds add the
 * missing fields.
 */
import type { CodingVerdict } from '../../../operations/coding/contract.ts';

/** For a state without `reply`, which has the agent's last message only in its verdict. */
export function replyInVerdict(
  verdict: CodingVerdict | null,
): { readonly text: string; readonly askedAt: number } | null {
  return verdict?.state === 'needs-input' ? { text: verdict.message, askedAt: 0 } : null;
}

/** Whether the bases of the branch were not recorded. An update of the branch records them. */
export function lacksBases(verdict: CodingVerdict): boolean {
  return verdict.bases === undefined;
}

/** A state without `seen` lists an approval as handled if it belongs to an earlier commit. */
export function isOutdatedApproval(state: { readonly seen?: object }, isHandled: boolean): boolean {
  return state.seen === undefined && isHandled;
}
