/**
 * Finds and decides approval requests: messages that a policy holds until a person approves or
 * rejects them. The requests are grouped by flow, the engine that runs a fleet's agents.
 */
import {
  type DeliveredDecision,
  findApproval,
  openDecider,
} from '../features/fleet/engine/approvals/approval-store.ts';
import { ProblemError, unwrap } from '../platform/problem.ts';
import type { Deployment } from './deployment.ts';
import type { StoredApprovals, Signer } from './types.ts';

export interface DecidedApproval extends DeliveredDecision {
  readonly id: string;
  readonly fleet: string;
  readonly type: string;
  readonly hash: string;
}

export function isApprovalId(word: string): boolean {
  return /^approval\/[0-9a-f]+$/.test(word);
}

/**
 * Finds the undecided approval requests with these ids, or all of them if `ids` is empty. Throws if
 * an id is unknown. `withData` also loads large payloads.
 */
export async function findApprovals(
  deployment: Deployment,
  ids: readonly string[],
  withData: boolean,
): Promise<StoredApprovals> {
  const other = ids.find((word) => !isApprovalId(word));
  if (other !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `"${other}" is not an approval id: name either messages or the tasks of a run`,
      next: 'skein review',
    });
  }
  const isWanted = (id: string): boolean => ids.length === 0 || ids.includes(id);
  const stored = await deployment.approvals((id) => withData && isWanted(id));
  for (const id of ids) unwrap(findApproval(stored.flows, id, stored.unreadable));
  return filterApprovals(stored, isWanted);
}

/** Keeps only the undecided requests that `isWanted` selects. */
export function filterApprovals(
  stored: StoredApprovals,
  isWanted: (id: string) => boolean,
): StoredApprovals {
  const flows = stored.flows.map((flow) => ({
    ...flow,
    records: flow.records.filter(({ id, decision }) => decision === null && isWanted(id)),
  }));
  return { ...stored, flows };
}

/**
 * Approves or rejects all of the requests, oldest first, and signs each decision with the
 * operator's `key`. Resolves once every decision is durable.
 */
export async function decideApprovals(
  { flows, signers }: StoredApprovals,
  decision: 'approve' | 'reject',
  {
    comment,
    tellUser = false,
    key,
    person,
  }: Signer & { readonly comment: string; readonly tellUser?: boolean },
): Promise<DecidedApproval[]> {
  const options = {
    comment: comment.toWellFormed(),
    tellUser,
    key,
    ...(person === undefined ? {} : { person }),
  };
  const decide = unwrap(openDecider(await signers(), decision, options));
  const requests = flows.flatMap((flow) => flow.records.map((record) => ({ flow, record })));
  const done: DecidedApproval[] = [];
  for (const { flow, record } of requests.toSorted((a, b) => a.record.at - b.record.at)) {
    const decided = await decide(flow, record);
    if (!decided.ok) {
      const earlier =
        done.length === 0
          ? []
          : [`the decision was recorded for ${done.map(({ id }) => id).join(', ')}`];
      throw new ProblemError({
        ...decided.problem,
        details: [...decided.problem.details, ...earlier],
      });
    }
    done.push({
      id: record.id,
      fleet: flow.name,
      type: record.message.type,
      hash: record.hash,
      ...decided.value,
    });
  }
  return done;
}
