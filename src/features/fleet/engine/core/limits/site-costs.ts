/**
 * The most that a step has cost at each *call site*, which its later steps reserve. A step has two
 * sites: its name and, for names that vary, the source text of its function. A site is named
 * `<agent>/#<hash>`.
 *
 * To `holds.ts`, a site whose cost is unknown is an account with room for one step. So the first
 * step of a site runs alone, in a whole cluster.
 */
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Effects } from '../tables.ts';
import type { Amount } from './budgets.ts';
import type { Demand, OwnedAccounts } from './holds.ts';

/** Has an `Amount` under the name of each site. */
export const SITE_COST_TABLE: TableOf<'site-cost', Amount> = 'site-cost';

/**
 * Beyond this, the site that was used longest ago is forgotten, and its next step is a first one
 * again.
 */
const SITES_MAX = 10_000;
const ONE: Amount = { tokens: 1, nanoUsd: 1 };

export const FIRST_STEP: Demand = { amount: ONE };

export function siteName(agent: string, hash: string): string {
  return `${agent}/#${hash}`;
}

export function isSite(account: string): boolean {
  return account.includes('/#');
}

export class SiteCosts implements OwnedAccounts {
  /** In the order of their last use. */
  readonly #costs = new Map<string, Amount>();

  load(site: string, cost: Amount): void {
    this.#costs.set(site, cost);
  }

  get(site: string): Amount | undefined {
    return this.#costs.get(site);
  }

  balance(site: string): ReturnType<OwnedAccounts['balance']> {
    return this.#costs.has(site) ? null : { left: ONE, renewsAt: Infinity };
  }

  /** Notes what a step of the site has cost. */
  learn(site: string, cost: Amount, out: Effects): void {
    const known = this.#costs.get(site);
    const most = {
      tokens: Math.max(cost.tokens, known?.tokens ?? 0),
      nanoUsd: Math.max(cost.nanoUsd, known?.nanoUsd ?? 0),
    };
    this.#costs.delete(site);
    this.#costs.set(site, most);
    if (most.tokens !== known?.tokens || most.nanoUsd !== known.nanoUsd) {
      out.put(SITE_COST_TABLE, site, most);
    }

    if (this.#costs.size <= SITES_MAX) return;
    const oldest = this.#costs.keys().next().value!;
    this.#costs.delete(oldest);
    out.put(SITE_COST_TABLE, oldest, null);
  }
}
