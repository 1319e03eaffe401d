/**
 * Builds the table of one agent's (the viewer's) trust in each author of memories, in thousandths,
 * under whichever trust model is configured. The key `*` has the default for all other authors.
 */
import type { memory } from '../contracts/index.ts';
import type { Millis } from '../kernel/index.ts';
import type { Reputation } from './reputation.ts';
import { eigenTrust } from './eigen-trust.ts';
import { transitiveTrust, type Vouch } from './transitive.ts';

const DAY: Millis = 86_400_000;

/**
 * Every author starts at two thirds. A memory that another agent confirms gains its author a tenth
 * of what a refuted memory costs. Evidence has a half-life of a month.
 */
export const DEFAULT_TRUST: memory.TrustRules = {
  model: 'reputation',
  initial: 666,
  decay: 977,
  boost: 20,
  penalty: 200,
  bucket: DAY,
};

export interface TrustBasis {
  readonly viewer: string;
  /** Agents' confirmations and refutations of each other's memories. */
  readonly evidence: Reputation;
  /** Whether the viewer may read this scope. */
  readonly readable: (scope: string) => boolean;
  /** Agents' direct statements of how much they trust each other. */
  readonly vouches: readonly Vouch[];
  readonly now: Millis;
}

const NAMED_MAX = 1024; // authors per table, which is sent with every search

/**
 * Builds the viewer's trust table. If there are more than `NAMED_MAX` authors, it gives priority to
 * the least trusted of those below the default, and then to the most trusted.
 */
export function trustTable(
  rules: memory.TrustRules,
  basis: TrustBasis,
): Readonly<Record<string, number>> {
  switch (rules.model) {
    case 'uniform':
      return buildTable([], rules.trust, basis);
    case 'per-agent':
      return buildTable(Object.entries(rules.agents), rules.otherwise, basis);
    case 'reputation':
      return buildTable(
        [...basis.evidence.scores(rules, basis.now, basis.readable)],
        rules.initial,
        basis,
      );
    case 'transitive':
      return buildTable([...transitiveTrust(basis.viewer, basis.vouches, rules)], 0, basis);
    case 'eigen-trust':
      return buildTable(eigenTrustScores(basis.vouches, rules.pretrusted), 0, basis);
  }
}

/**
 * Returns the EigenTrust scores, in thousandths of the highest. A loose tolerance keeps this fast,
 * at an error of a few thousandths.
 */
function eigenTrustScores(
  vouches: readonly Vouch[],
  pretrusted: readonly string[],
): readonly (readonly [string, number])[] {
  const names = [...new Set([...pretrusted, ...vouches.flatMap(({ from, to }) => [from, to])])];
  const indexes = new Map(names.map((name, i) => [name, i]));
  const pretrustedCount = new Set(pretrusted).size;
  const graph = {
    peers: names.length,
    from: vouches.map(({ from }) => indexes.get(from)!),
    to: vouches.map(({ to }) => indexes.get(to)!),
    value: vouches.map(({ trust }) => trust),
    pretrust: names.map((_, i) => (i < pretrustedCount ? 1 : 0)),
  };
  const shares = eigenTrust(graph, 0.2, 1e-5);
  const most = shares.reduce((a, b) => Math.max(a, b));
  return names.map((name, i) => [name, Math.round((shares[i]! / most) * 1000)]);
}

function buildTable(
  scores: readonly (readonly [string, number])[],
  defaultTrust: number,
  { viewer }: TrustBasis,
): Readonly<Record<string, number>> {
  const rank = (trust: number): number => (trust < defaultTrust ? trust : 2000 - trust);
  const named =
    scores.length <= NAMED_MAX
      ? scores
      : scores.toSorted(([, a], [, b]) => rank(a) - rank(b)).slice(0, NAMED_MAX);
  const table: Record<string, number> = { '*': defaultTrust };
  for (const [author, trust] of named) table[author] = trust;
  table[viewer] = 1000;
  return table;
}
