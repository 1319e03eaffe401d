/** Merges a pull request on GitHub, directly or through the merge queue. */
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { describeBody } from './connection.ts';
import type { GitHubApi } from './github-api.ts';

/**
 * In the order of GitHub's merge button. A repository has no default method: GitHub only has one
 * for each account.
 */
const METHODS = ['merge', 'squash', 'rebase'] as const;
const METHOD_REFUSED = /(merge commits|merges) are not allowed|must not contain merge commits/i;

export const NO_MERGE_METHOD =
  'the settings of the repository and the rules of the base branch together allow no merge method';

interface Pull {
  readonly id: string;
  readonly state: 'OPEN' | 'MERGED' | 'CLOSED';
  readonly headRefOid: string;
  readonly baseRefName: string;
  readonly isInMergeQueue: boolean;
}

/** A rule of a ruleset. */
export interface Rule {
  readonly type: string;
  readonly parameters?: {
    readonly allowed_merge_methods?: readonly string[];
    readonly required_status_checks?: readonly { readonly context: string }[];
  };
}

/** The active rules for a branch, from the rulesets of the repository and of its organisation. */
export function readRules(api: GitHubApi, branch: string): Promise<Rule[]> {
  return api.list<Rule>(`/rules/branches/${encodeURIComponent(branch)}`, null);
}

/**
 * Implements `Forge.merge`, with the account's default method if that is allowed, and otherwise the
 * first allowed one.
 */
export async function merge(api: GitHubApi, number: number, head: string): Promise<string | null> {
  const pull = await readPull(api, number);
  if (pull.state !== 'OPEN') return describeEnd(pull);
  let reason = NO_MERGE_METHOD;
  for (const method of await allowedMethods(api, pull.baseRefName)) {
    const fields = { sha: head, merge_method: method };
    const { status, json } = await api.request(
      'PUT',
      `/pulls/${number}/merge`,
      fields,
      [405, 409, 422],
    );
    if (status < 400) return null;
    reason = describeBody(json);
    // A rule that the token cannot read may forbid the method.
    if (!METHOD_REFUSED.test(reason)) break;
  }
  return (await readPull(api, number)).state === 'MERGED' ? null : reason;
}

/** Implements `Forge.enqueue`. */
export async function enqueue(
  api: GitHubApi,
  number: number,
  head: string,
): Promise<string | null> {
  const pull = await readPull(api, number);
  if (pull.state !== 'OPEN') return describeEnd(pull);
  if (pull.headRefOid !== head) return 'the head of the pull request has changed';
  if (pull.isInMergeQueue) return null;
  const mutation = `mutation($id: ID!, $head: GitObjectID!) {
    enqueuePullRequest(input: { pullRequestId: $id, expectedHeadOid: $head }) { clientMutationId } }`;
  const refusal = await api.query(mutation, { id: pull.id, head }).then(() => null, catchRefusal);
  return refusal?.message.replace(/^.*? refused a query: /, '') ?? null;
}

/** Implements `Forge.dequeue`. */
export async function dequeue(api: GitHubApi, number: number): Promise<void> {
  const { id, isInMergeQueue } = await readPull(api, number);
  if (!isInMergeQueue) return;
  const mutation =
    'mutation($id: ID!) { dequeuePullRequest(input: { id: $id }) { clientMutationId } }';
  const refusal = await api.query(mutation, { id }).then(() => null, catchRefusal);
  // GitHub also reports an error if the pull request has just left the queue.
  if (refusal !== null && (await readPull(api, number)).isInMergeQueue) throw refusal;
}

/**
 * The methods that the repository's settings, the branch's protection and its rulesets all allow,
 * the account's default first.
 */
export async function allowedMethods(
  api: GitHubApi,
  base: string,
  knownRules?: readonly Rule[],
): Promise<string[]> {
  type Settings = Record<(typeof METHODS)[number], boolean> & {
    viewerDefaultMergeMethod: string;
    ref: { optionalRule: { requiresLinearHistory: boolean } | null } | null;
  };
  const selection = `merge: mergeCommitAllowed squash: squashMergeAllowed rebase: rebaseMergeAllowed viewerDefaultMergeMethod
    ref(qualifiedName: $ref) { optionalRule: refUpdateRule { requiresLinearHistory } }`;
  const { repository } = await api.repository<Settings>('$ref: String!', selection, {
    ref: `refs/heads/${base}`,
  });
  const rules = knownRules ?? (await readRules(api, base));
  const isLinear =
    repository.ref?.optionalRule?.requiresLinearHistory === true ||
    rules.some(({ type }) => type === 'required_linear_history');
  const preferred = repository.viewerDefaultMergeMethod.toLowerCase();
  return METHODS.toSorted((a, b) => Number(b === preferred) - Number(a === preferred)).filter(
    (method) =>
      repository[method] &&
      !(isLinear && method === 'merge') &&
      rules.every(({ parameters }) => parameters?.allowed_merge_methods?.includes(method) ?? true),
  );
}

function readPull(api: GitHubApi, number: number): Promise<Pull> {
  return api.pull(number, 'id state headRefOid baseRefName isInMergeQueue');
}

function describeEnd({ state }: Pull): string | null {
  return state === 'MERGED' ? null : 'the pull request is closed';
}

function catchRefusal(error: unknown): ForgeError {
  if (error instanceof ForgeError && error.code === 'refused') return error;
  throw error;
}
