/** The monitoring data of a running mesh: its readiness for the health endpoint, and the operations recorded in its ledger. */
import { fromUtf8 } from '../../../core/kernel/index.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import { readEntries, type Readiness } from '../../../runtime/embedded/index.ts';
import type { OperationEntry } from '../kpis.ts';
import type { SectorHealth } from './types.ts';

export function meshReadiness(sectors: readonly SectorHealth[], alerts: OpenHost['alerts']): Readiness {
  if (sectors.every(({ isFrozen }) => isFrozen)) return { status: 'not-ready', reasons: ['the whole mesh is frozen'] };
  const frozen = sectors.flatMap(({ isFrozen }, sector) => (isFrozen ? [`sector/${sector} is frozen`] : []));
  const lost = sectors.flatMap(({ permille }, sector) =>
    permille < 950 ? [`sector/${sector} has ${permille / 10} % of its agents`] : [],
  );
  const reasons = [...alerts.map(({ rule, detail }) => `${rule}: ${detail}`), ...frozen, ...lost];
  return { status: reasons.length > 0 ? 'degraded' : 'ready', reasons };
}

export function readOperations(store: string): readonly OperationEntry[] {
  return readEntries(store).flatMap(({ body }): OperationEntry[] => {
    const entry = body === null ? null : (JSON.parse(fromUtf8(body) ?? 'null') as Partial<OperationEntry> | null);
    return isOperation(entry) ? [entry] : [];
  });
}

/** Distinguishes operation entries from the other kinds of ledger entry. */
function isOperation(entry: Partial<OperationEntry> | null): entry is OperationEntry {
  return entry?.operation !== undefined && entry.invited !== undefined && entry.missed !== undefined;
}
