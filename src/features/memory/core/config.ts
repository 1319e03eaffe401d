/** What a fleet may decide about its memory. What it leaves out is as below. */
import { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { DEFAULT_TRUST } from '../trust/index.ts';
import type { Quota } from './scope.ts';
import { type ConflictRules, DEFAULT_RULES, rulesProblem } from './conflicts.ts';

export interface MemoryConfig {
  /** Where a memory goes whose scope nobody named: `instance`, `agent`, `collective/<id>`, `universal`. */
  readonly defaultScopes: Readonly<Record<memory.MemoryType, string>>;
  readonly conflicts: ConflictRules;
  /** Relations that have one answer at a time; the same on every host. */
  readonly functional: readonly string[];
  readonly trust: memory.TrustRules;
  /** How far the word of an author counts at most, whoever reads it, in thousandths; the same on every host. */
  readonly ceilings: Readonly<Record<string, number>>;
  /** Who may see and do everything on this host: `agent:<realm>/<path>`, `host:<realm>/<host>`. */
  readonly operators: readonly string[];
  /** Where this host stands; null: nowhere that is named. */
  readonly region: string | null;
  /** How often hosts compare their scopes when nothing changed. */
  readonly syncEvery: Millis;
  /** Where the leaders of federations are found: hosts by name, or a domain whose records name them; null: only who is told. */
  readonly discovery: readonly string[] | { readonly domain: string } | null;
  /** Who is told of conflicts and their ends. */
  readonly listeners: readonly string[];
  /** How long a person has for an answer; then both sides stay. */
  readonly askFor: Millis;
  /** Whether the activity `memory.on-conflict` is asked about what no rule settles, before a person. */
  readonly handler: boolean;
  /** What one host may write to one scope; the same on every host. Beyond it nothing more of it is taken, and its operator is told. */
  readonly quota: Quota;
  /** How long what was superseded stays to be read. */
  readonly retention: Millis;
  /** Logs are cut without waiting for a host that was away for so long. When it is back it gets the state, and keeps what it said. */
  readonly evictAfter: Millis;
  /** Keys of hosts that certify universal memories, and how many have to; none: this host alone. */
  readonly voters: readonly string[];
  readonly quorum: number;
  /** Where there has to be one answer among hosts: the register that all of them share, or each one's own ledger. Decides which of
   *  two universal memories holds, and who asks about a conflict. */
  readonly arbiter: 'ledger' | 'register';
}

export const DEFAULTS: MemoryConfig = {
  defaultScopes: { instant: 'instance', episodic: 'instance', semantic: 'agent', procedural: 'agent' },
  conflicts: DEFAULT_RULES,
  functional: ['is'],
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

/** Why a room cannot be made with this, or null. */
export function configProblem({ defaultScopes, conflicts, quorum, voters, arbiter }: MemoryConfig): string | null {
  if (!defaultScopes.instant.startsWith('instance')) return 'defaultScopes.instant must be an instance scope';
  for (const scope of Object.values(defaultScopes)) {
    if (!memory.LearnIntent.check({ text: 'x', scope })) return `defaultScopes has an invalid scope name: ${scope}`;
  }
  if (quorum < 1 || quorum > Math.max(1, voters.length))
    return `a quorum of ${quorum} is impossible with ${voters.length} voters`;
  if (arbiter === 'ledger' && voters.length > 1)
    return 'several voters require arbiter: "register", because their ledgers have no common order';
  return rulesProblem(conflicts);
}
