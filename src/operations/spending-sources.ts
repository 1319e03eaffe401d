/**
 * Reads the spending of runs and of fleets into one form. The code for each is loaded only if there
 * is something to read.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorMessage } from '../core/kernel/errors.ts';
import type { FleetSource } from '../features/fleet/index.ts';
import type { SpendingRecord } from '../features/fleet/engine/index.ts';
import { listHosts } from '../platform/stored-hosts.ts';
import { repositoryPlaces } from '../runtime/embedded/places.ts';
import { FLOW_HOST } from './host-names.ts';

export interface SpendingRange {
  /** The start of the first day and the end of the last, in epoch milliseconds. */
  readonly from: number;
  readonly until: number;
  readonly hasRuns: boolean;
  readonly hasFleets: boolean;
  readonly fleet: string | undefined;
  readonly user: string | undefined;
  readonly byUser: boolean;
}

/** `fleet` is null for a run. */
export type SpendingEntry = SpendingRecord & { readonly fleet: string | null };

export interface SpendingSheet {
  readonly totals: readonly SpendingEntry[];
  /** The part of `totals` that has an end user, if the range asks for it. */
  readonly byUser: readonly SpendingEntry[];
  readonly notes: readonly string[];
}

const EMPTY: SpendingSheet = { totals: [], byUser: [], notes: [] };

/** `moved` names the fleets that now live in a cluster, which has their records too. */
export async function directorySpending(
  home: string,
  moved: readonly string[],
  range: SpendingRange,
): Promise<SpendingSheet> {
  const { hosts = [], unreadable = [] } = range.hasFleets ? listHosts(home) : {};
  const names = hosts.flatMap(({ label }) =>
    label.startsWith(FLOW_HOST) ? [label.slice(FLOW_HOST.length)] : [],
  );
  const read = (name: string): Promise<SpendingSheet> =>
    fleetSpending(name, range, async () =>
      (await import('../features/fleet/inspect/source.ts')).embeddedSource(home, name),
    );
  const sheets = await Promise.all([
    runSpending(home, range),
    ...names.filter((name) => !moved.includes(name)).map(read),
  ]);
  return {
    totals: sheets.flatMap(({ totals }) => totals),
    byUser: sheets.flatMap(({ byUser }) => byUser),
    notes: [
      ...unreadable.map((cause) => `Not included: ${cause}`),
      ...sheets.flatMap(({ notes }) => notes),
    ],
  };
}

export async function runSpending(
  home: string,
  { hasRuns, from }: SpendingRange,
): Promise<SpendingSheet> {
  if (!hasRuns || !['runs', 'spending'].some((name) => existsSync(join(home, name)))) return EMPTY;
  const { readRunSpending } = await import('../features/runs/history/spending.ts');
  const { charges, unreadable } = await readRunSpending(
    repositoryPlaces(dirname(home), process.env, home),
    from,
  );
  const totals = charges.map(
    ({ at, agent, model, cost, tokens, isEstimate, unknownAttempts }): SpendingEntry => {
      const amounts = {
        nanoUsd: cost * 1000,
        estimatedNanoUsd: isEstimate ? cost * 1000 : 0,
        tokens,
        unknownAttempts,
      };
      return { fleet: null, at, agent, ...(model !== null && { model }), ...amounts };
    },
  );
  return { totals, byUser: [], notes: unreadable.map((cause) => `Not included: ${cause}`) };
}

export async function fleetSpending(
  fleet: string,
  range: SpendingRange,
  open: () => Promise<FleetSource | null>,
): Promise<SpendingSheet> {
  if (!range.hasFleets || fleet !== (range.fleet ?? fleet)) return EMPTY;
  try {
    const [{ readFleetSpending }, source] = await Promise.all([
      import('../features/fleet/inspect/spending.ts'),
      open(),
    ]);
    if (source === null) return EMPTY;
    const { totals, byUser, notes } = await readFleetSpending(source, range);
    const withFleet = (record: SpendingRecord): SpendingEntry => ({ ...record, fleet });
    return {
      totals: totals.map(withFleet),
      byUser: byUser.map(withFleet),
      notes: notes.map((note) => `${fleet}: ${note}`),
    };
  } catch (error) {
    return { ...EMPTY, notes: [`Not included: ${fleet}: ${errorMessage(error)}`] };
  }
}
