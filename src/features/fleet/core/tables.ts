/**
 * Declares the tables of the actors that run beside the flow actor. Erasure cannot change them, so
 * they may hold no user's data.
 */
import type { DeclaredTable, TableEffects, UnownedTable } from '../../../core/ports/index.ts';

type FleetTables = {
  cursor: { owner: 'none'; reason: 'the output numbers of subscriptions' };
  flag: { owner: 'none'; reason: "an operator's settings" };
  position: { owner: 'none'; reason: 'offsets in the logs of sources' };
};

export type FleetEffects = TableEffects<DeclaredTable<FleetTables, UnownedTable>>;
