/**
 * The memory actor's configuration, with its defaults and validation. Omitted settings take their
 * values from `DEFAULTS`. A conflict is a set of memories or revisions that contradict each other,
 * and each competing value is a "side".
 */
import { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { DEFAULT_TRUST } from '../../../core/trust/trust-table.ts';
import type { Quota } from './scopes/scope.ts';
import { type ConflictRules, DEFAULT_RULES, rulesProblem } from './entries/conflicts.ts';

export interface MemoryConfig {
  /**
   * By memory type, the scope to use when a request names none: `instance`, `agent`,
   * `collective/<id>` or `universal`.
   */
  readonly defaultScopes: Readonly<Record<memory.MemoryType, string>>;
  readonly conflicts: ConflictRules;
  /**
   * Relations that have only one value per subject at a time, so that a new value ends its author's
   * earlier one, and other values conflict. Must be the same on every host.
   */
  readonly functional: readonly string[];
  /**
   * @internal False if the program has set a rule for `belief`. A value without a date then
   *   conflicts with the earlier one.
   */
  readonly endsUndated: boolean;
  /**
   * @internal Whether agents may use `collective/<name>` without a federation, as those of a fleet
   *   do.
   */
  readonly hasNamedCollectives: boolean;
  readonly trust: memory.TrustRules;
  /**
   * By author, the maximum authority of their memories, in thousandths. Authority caps the
   * confidence that any reader sees. Must be the same on every host.
   */
  readonly ceilings: Readonly<Record<string, number>>;
  /** Addresses with full access to this host: `agent:<realm>/<path>` or `host:<realm>/<host>`. */
  readonly operators: readonly string[];
  /** This host's region, or null if it has none. */
  readonly region: string | null;
  /** How often hosts compare their scopes even if nothing has changed. */
  readonly syncEvery: Millis;
  /**
   * How to find a federation's leader: a list of host addresses, or a domain whose DNS records list
   * them. If null, each join request must name the host.
   */
  readonly discovery: readonly string[] | { readonly domain: string } | null;
  /** Addresses that are notified when a conflict opens or is resolved. */
  readonly listeners: readonly string[];
  /**
   * How long a person has to answer a question about a conflict. After that, both sides are kept.
   */
  readonly askFor: Millis;
  /**
   * Whether conflicts that no rule resolves go to the `memory.on-conflict` activity, which may
   * resolve them or ask a person.
   */
  readonly handler: boolean;
  /**
   * How much one host may write to one scope. Further writes are rejected and reported to the
   * operator. Must be the same on every host.
   */
  readonly quota: Quota;
  /**
   * How long operations that later ones have overwritten are kept before compaction may drop them.
   */
  readonly retention: Millis;
  /**
   * Compaction stops waiting for a host that has been absent this long. When that host returns, it
   * catches up from a snapshot and keeps its own writes.
   */
  readonly evictAfter: Millis;
  /**
   * Public keys of the hosts that certify memories of the `universal` scope. Such a memory is only
   * a proposal until `quorum` of them have signed it. If the list is empty, this host certifies
   * alone.
   */
  readonly voters: readonly string[];
  readonly quorum: number;
  /**
   * Who decides when hosts need a single answer, namely which of two competing universal memories
   * wins, and which host handles a conflict. With `register` the shared coordination store decides,
   * and with `ledger` each host decides for itself.
   */
  readonly arbiter: 'ledger' | 'register';
}

export const DEFAULTS: MemoryConfig = {
  defaultScopes: {
    instant: 'instance',
    episodic: 'instance',
    semantic: 'agent',
    procedural: 'agent',
  },
  conflicts: DEFAULT_RULES,
  functional: ['is'],
  endsUndated: true,
  hasNamedCollectives: false,
  trust: DEFAULT_TRUST,
  ceilings: {},
  operators: [],
  region: null,
  syncEvery: 30_000,
  discovery: null,
  listeners: [],
  askFor: 3_600_000,
  handler: false,
  quota: { operations: 4_000_000, bytes: 1_073_741_824 },
  retention: 7 * 86_400_000,
  evictAfter: 30 * 86_400_000,
  voters: [],
  quorum: 1,
  arbiter: 'ledger',
};

/** Returns why the configuration is invalid, or null if it is valid. */
export function configProblem({
  defaultScopes,
  conflicts,
  quorum,
  voters,
  arbiter,
}: MemoryConfig): string | null {
  if (!defaultScopes.instant.startsWith('instance')) {
    return 'defaultScopes.instant must be an instance scope';
  }
  for (const scope of Object.values(defaultScopes)) {
    if (!memory.LearnIntent.check({ text: 'x', scope })) {
      return `defaultScopes has an invalid scope name: ${scope}`;
    }
  }
  if (quorum < 1 || quorum > Math.max(1, voters.length)) {
    return `a quorum of ${quorum} is impossible with ${voters.length} voters`;
  }
  if (arbiter === 'ledger' && voters.length > 1) {
    return 'several voters require arbiter: "register", because their ledgers have no common order';
  }
  return rulesProblem(conflicts);
}
