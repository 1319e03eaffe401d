/** The requests to a fleet's mesh service, and the rules for their options. */
import {
  InvalidOptionError,
  is,
  type OptionRule,
  type OptionRules,
  TIMER_MS_MAX,
} from '../../../core/kernel/index.ts';
import type { TraceContext } from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { ActRequest, EnrolledSelection, MemberScope } from './core/index.ts';
import type { DelegateRequest } from './gather/delegation-wire.ts';
import type { ChoosingGather } from './gather/gather-method.ts';
import { anyLabels } from './members/member-lines.ts';
import type { RoutingRequest } from './routing/routing-types.ts';
import type { ActOptions, ActResult, CascadeOptions } from './types.ts';

/**
 * A request to the mesh service. Each is safe to repeat. All values of `op` mean the same; a node
 * refuses one that it does not know.
 */
export type MeshRequest = { readonly op: 'mesh' | 'mesh-2' | 'mesh-routing' } & (
  | {
      readonly do: 'act';
      readonly request: ActRequest;
      readonly local: boolean;
      readonly trace?: TraceContext;
      readonly from?: string | undefined;
    }
  | { readonly do: 'history' }
  | { readonly do: 'begun'; readonly id: string }
  | { readonly do: 'cancel'; readonly id: string }
  // `action` asks only for what a cascade of that action needs.
  | { readonly do: 'members'; readonly action?: string; readonly outline?: MemberScope }
  | { readonly do: 'public-key' }
  | { readonly do: 'register'; readonly name: string; readonly url: string }
  | { readonly do: 'away'; readonly selection: EnrolledSelection }
  | { readonly do: 'clear'; readonly type: string }
  | { readonly do: 'status' }
  | { readonly do: 'routing'; readonly routing: RoutingRequest }
  | { readonly do: 'quarantine'; readonly members: readonly string[] }
  | { readonly do: 'resolve'; readonly member: string; readonly note: string }
  | { readonly do: 'revoke'; readonly targets: readonly string[] }
  | { readonly do: 'heal'; readonly members?: readonly string[] | undefined }
);

/** What `broadcast`, `ask` and `delegate` are built on. `from` names who asked, for the ledger. */
export interface VerbTransport {
  readonly send: (request: MeshRequest | DelegateRequest, signal?: AbortSignal) => Promise<unknown>;
  readonly gather: ChoosingGather;
  readonly act: (
    contract: Contract,
    payload: unknown,
    options: ActOptions,
    from: string,
  ) => Promise<ActResult>;
}

const aLimit = is.rule(
  'a share from 0 to 1, such as 0.05',
  (share) => typeof share === 'number' && share >= 0 && share <= 1,
);
export const someNames: OptionRule = is.listOf(is.text, 1);
export const ACT_RULES: OptionRules<ActOptions> = {
  members: someNames,
  labels: anyLabels,
  at: is.rule('a Date or milliseconds since the epoch, at most 24 days ahead', (at) => {
    const ms = at instanceof Date ? at.getTime() : at;
    return typeof ms === 'number' && ms > 0 && ms < Date.now() + TIMER_MS_MAX;
  }),
  quorum: is.rule(
    'a share above 0 and at most 1, such as 0.95',
    (share) => typeof share === 'number' && share > 0 && share <= 1,
  ),
  conflictMax: aLimit,
  transitMax: aLimit,
  weight: is.number(0, 10_000),
  windowMs: is.number(0, TIMER_MS_MAX),
  timeoutMs: is.number(1, TIMER_MS_MAX),
  marginMs: is.number(0, TIMER_MS_MAX),
  local: is.boolean,
  requireAll: is.boolean,
  keep: is.boolean,
  priority: is.integer(0, 3),
  approvedBy: is.matching(/^[^\p{C}]{1,200}$/u, '1 to 200 printable characters'),
  outcomes: is.oneOf('all', 'exceptions'),
  idempotencyKey: is.matching(/^[^\p{C}]{1,200}$/u, '1 to 200 printable characters'),
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
};
const { at: _at, local: _local, outcomes: _outcomes, ...PHASE_RULES } = ACT_RULES;
export const CASCADE_RULES: OptionRules<CascadeOptions> = {
  ...PHASE_RULES,
  strategy: is.oneOf('wave', 'parallel', 'priority-first'),
  idempotencyKey: is.matching(/^[^\p{C}]{1,190}$/u, '1 to 190 printable characters'),
};

/** Refuses the options that contradict `requireAll` or `keep`. */
export function checkCombination(
  method: string,
  { requireAll, keep, quorum = 1, local, members }: ActOptions,
): void {
  if (requireAll === true && quorum < 1) {
    throw new InvalidOptionError(`${method}: requireAll contradicts a quorum of ${quorum}`);
  }
  if (requireAll !== true && keep !== true) return;
  const place =
    local === true
      ? 'one node (local)'
      : members?.find((name) => /^(?:sector|cluster)\//.test(name));
  if (place !== undefined) {
    throw new InvalidOptionError(
      `${method}: ${keep === true ? 'keep' : 'requireAll'} cannot be limited to ${place}, because a member may return anywhere: select by names or labels`,
    );
  }
}

/** Asks the fleet for a result's field `away`. */
export async function findAway(
  send: VerbTransport['send'],
  selection: EnrolledSelection,
  signal: AbortSignal | undefined,
): Promise<Required<Pick<ActResult, 'away'>>> {
  return {
    away: (await send({ op: 'mesh-2', do: 'away', selection }, signal)) as readonly string[],
  };
}

export function pickScope({
  members,
  labels,
}: { readonly [Key in keyof MemberScope]?: MemberScope[Key] | undefined }): MemberScope {
  return { ...(members && { members }), ...(labels && { labels }) };
}
