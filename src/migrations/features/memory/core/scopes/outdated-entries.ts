/**
 * Corrects the entries that releases up to 0.3.0 derived. They knew neither metadata nor the
 * periods of facts, but may have received both from newer replicas. The scope's summary gets
 * `hasPeriods` only at a load that finds nothing left to correct, so a host that is killed halfway
 * starts over.
 */
import { memory } from '../../../../../core/contracts/index.ts';
import { getRecord, type RecordSource } from '../../../../../core/ports/record-source.ts';
import type {
  EntryChanges,
  EntryScope,
} from '../../../../../features/memory/core/entries/entry-scope.ts';
import type { ScopeSummary } from '../../../../../features/memory/core/scopes/scope-summary.ts';
import type { ScopeSettings } from '../../../../../features/memory/core/sharing/access.ts';

interface Correction {
  /** The value for the scope's next summary. */
  readonly hasPeriods: boolean;
  /** Whether entries were queued to be derived again. */
  readonly isDirty: boolean;
  /** The conflicts to report in place of all stored ones, or null to keep those. */
  readonly opened: EntryChanges['opened'] | null;
}

export function mayBeOutdated(summary: ScopeSummary | undefined): boolean {
  return summary?.hasPeriods !== true;
}

/** Whether the scope must be loaded at the start, in order to be corrected. */
export function needsCorrection(
  summary: ScopeSummary | undefined,
  { isRelayed, replicas, members }: ScopeSettings,
): boolean {
  return mayBeOutdated(summary) && (isRelayed === true || replicas.length > 0 || members !== null);
}

/**
 * Queues the wrong entries of a scope that was just loaded. `refreshed` is null if its entries have
 * not been derived yet.
 */
export function correctEntries(
  scope: EntryScope,
  summary: ScopeSummary,
  refreshed: EntryChanges | null,
  stored: RecordSource,
): Correction {
  if (!mayBeOutdated(summary)) return { hasPeriods: true, isDirty: false, opened: null };
  if (refreshed === null || !scope.periods.isInUse) {
    return {
      hasPeriods: refreshed !== null,
      isDirty: scope.invalidateWithMetadata(),
      opened: null,
    };
  }

  const wrong = refreshed.engrams.filter(
    (entry) => status(entry) !== status(getRecord(stored, memory.ENGRAM_TABLE, entry.id)),
  );
  for (const { id } of wrong) scope.invalidate(id);
  scope.invalidateWithMetadata();
  return { hasPeriods: wrong.length === 0, isDirty: true, opened: refreshed.opened };
}

function status(entry: memory.EngramRecord | null): string {
  return JSON.stringify([entry?.validFrom, entry?.validTo, entry?.archived, entry?.values]);
}
