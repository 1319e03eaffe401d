/** All that a plan says about the prices of the user's agents. */
import type { work } from '../contracts/index.ts';
import { priceNotes } from '../agents/io/cost/price-notes.ts';
import { notionalPriceNotes } from './notional-prices.ts';

export function costNotes(spec: Pick<work.RunSpec, 'agents' | 'reviewer'>): string[] {
  const agents = spec.reviewer === undefined ? spec.agents : [...spec.agents, spec.reviewer];
  return [...priceNotes(agents, process.env), ...notionalPriceNotes(spec)];
}
