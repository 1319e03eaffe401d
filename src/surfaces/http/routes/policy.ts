/** The routes that read the active policy, and the policy decisions that the ledgers record. */
import { listLedgers } from '../../../operations/index.ts';
import { parsePolicyDecision } from '../../../operations/ledger/index.ts';
import { PolicyFiles, policyState } from '../../../platform/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { notFound, unwrap } from '../errors.ts';
import { PAGE } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { ScannedPage, scanPage, Text } from './ledger-sources.ts';

/** How many recent decisions are read from the policy gate's own log. */
const RECORDED_MAX = 2_000;
const Verdict = Type.Enum(['allowed', 'denied', 'held']);
const Texts = Type.Array(Type.String());

/**
 * A stored policy: its Cedar rules (`policies`), its named sets of guardrails (`packs`), and the
 * reviewers who may sign a change.
 */
interface StoredSet {
  readonly policies: readonly { readonly id: string; readonly text: string }[];
  readonly packs: readonly unknown[];
  readonly reviewers: readonly { readonly name: string }[];
}

/** A decision in the policy gate's own log. `policies` has the ids of the rules that matched. */
interface LoggedDecision {
  readonly action: { readonly kind: string; readonly id: string };
  readonly reason: string;
  readonly policies?: readonly string[];
}

export const POLICY_ROUTES: readonly Route[] = [
  route({
    id: 'getPolicy',
    method: 'GET',
    path: '/policy',
    summary: 'Read the active policy and its history',
    role: 'viewer',
    response: Type.Object(
      {
        active: Text,
        rules: Type.Array(Type.Object({ id: Type.String(), text: Type.String() })),
        packs: Type.Array(Type.Unknown(), { description: 'The guardrail packs' }),
        reviewers: Texts,
        history: Type.Array(
          Type.Object(
            { at: Type.Number(), kind: Type.String(), policy: Type.String(), by: Texts },
            { title: 'PolicyChange' },
          ),
        ),
      },
      { title: 'Policy' },
    ),
    handle: async ({ context }) =>
      (await context.deployments.forFleet()).withPolicy(async ({ files }) => {
        const { active, changes } = unwrap(policyState(files));
        const set = active === null ? null : (files.set(active) as StoredSet);
        return {
          active,
          rules: set?.policies.map(({ id, text }) => ({ id, text })) ?? [],
          packs: set?.packs ?? [],
          reviewers: set?.reviewers.map(({ name }) => name) ?? [],
          history: changes
            .map(({ record: { at, kind, policy }, by }) => ({ at, kind, policy, by }))
            .toReversed(),
        };
      }),
  }),
  route({
    id: 'listPolicyDecisions',
    method: 'GET',
    path: '/policy/decisions',
    summary: 'List the policy decisions in a ledger, newest first',
    role: 'viewer',
    query: Type.Object({
      ...PAGE,
      ledger: Type.String({
        description: 'The name of a ledger. host/flow/NAME covers every partition of that fleet',
      }),
      verdict: Type.Optional(Verdict),
    }),
    response: ScannedPage(
      Type.Object(
        {
          ledger: Type.String(),
          index: Type.Integer(),
          at: Type.Number(),
          verdict: Verdict,
          action: Type.String(),
          agent: Text,
          reason: Type.String(),
          rules: Type.Array(Type.String(), {
            description: 'Empty if no rule matched, or if the rules were not recorded',
          }),
        },
        { title: 'PolicyDecision' },
      ),
    ),
    async handle({ context, query }) {
      const all = await listLedgers(context.deployments);
      // Select the named ledger or, for the name of a fleet, the ledgers of all its partitions.
      const sources = all.filter(({ name }) =>
        [name, /^(host\/flow\/[^/]+)\/\d+$/.exec(name)?.[1]].includes(query.ledger),
      );
      if (sources.length === 0) throw notFound(`there is no ledger "${query.ledger}"`);
      let recorded: ReadonlyMap<string, readonly string[]> | undefined;
      return scanPage(sources, query, (entry) => {
        const decision = parsePolicyDecision(entry);
        if (decision === null || (query.verdict ?? decision.verdict) !== decision.verdict) {
          return null;
        }
        const { id, rules, ...rest } = decision;
        // Look up the rules behind the decision in the gate's log. The reason `own-work` marks a
        // host's own routine work, which is allowed without a rule, so there is nothing to find. A
        // decision's id is `KIND/ID`, followed by `@` and the policy.
        const mayHaveRules = id !== null && rest.reason !== 'own-work';
        const loggedRules = mayHaveRules
          ? (recorded ??= recordedRules(context.home)).get(`${id.split('@')[0]} ${rest.reason}`)
          : undefined;
        return {
          ledger: entry.ledger,
          index: entry.index,
          at: entry.at,
          ...rest,
          rules: loggedRules ?? rules,
        };
      });
    },
  }),
];

/**
 * Maps `KIND/ID REASON` of each recent decision to the ids of the rules that matched. A ledger
 * entry often omits the rules, but the policy gate also keeps a log of its own, which has its
 * recent decisions in full.
 */
function recordedRules(home: string): ReadonlyMap<string, readonly string[]> {
  const recorded = new PolicyFiles(home).decisions(RECORDED_MAX) as readonly LoggedDecision[];
  return new Map(
    recorded.map(({ action, reason, policies = [] }) => [
      `${action.kind}/${action.id} ${reason}`,
      policies,
    ]),
  );
}
