/**
 * Adds the memories to a verification. A memory's ledger records only decisions, such as erasures.
 * Its content is protected by the signed logs in its records, so those are verified separately.
 */
import { StoreError } from '../../core/ports/store.ts';
import { listMemories } from '../../features/memory/list-memories.ts';
import { verifyStoredMemory } from '../../features/memory/storage/verify.ts';
import type { LedgerReport } from '../../features/runs/types.ts';
import type { FleetLedgers, NamedMemoryVerdict } from './types.ts';

type StoredMemory = ReturnType<typeof listMemories>[number];

/**
 * Verifies the memories of a state directory that `selects` accepts. Each is named as its ledger
 * is.
 */
export async function verifyMemories(
  home: string,
  selects: (memory: StoredMemory) => boolean,
): Promise<NamedMemoryVerdict[]> {
  const verdicts: NamedMemoryVerdict[] = [];
  for (const memory of listMemories(home).filter(selects)) {
    try {
      verdicts.push({ name: memory.ledger, ...(await verifyStoredMemory(home, memory)) });
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      verdicts.push({
        name: memory.ledger,
        memories: 0,
        findings: [error.message],
        unchecked: null,
      });
    }
  }
  return verdicts;
}

/**
 * Adds the records of the memory whose store is at `path`, if it is one, to the report on its
 * ledger.
 */
export async function withMemoryRecords(
  home: string,
  path: string,
  report: LedgerReport,
): Promise<LedgerReport> {
  const [verdict] = await verifyMemories(home, ({ store }) => store === path);
  if (verdict === undefined) return report;
  const found = verdict.findings.map((detail) => ({
    index: report.entries,
    problem: 'record' as const,
    detail,
  }));
  const memory = { memories: verdict.memories, unchecked: verdict.unchecked };
  const sound = report.sound && found.length === 0;
  const findings = [...report.findings, ...found];
  return { ...report, sound, findings, memory, ...(verdict.keyMissing && { keyMissing: true }) };
}

/**
 * Adds the verdicts to a report. A memory's findings are also those of its ledger or, if that is
 * not listed, of the whole.
 */
export function withMemories<Report extends FleetLedgers>(
  report: Report,
  memories: readonly NamedMemoryVerdict[],
): Report {
  if (memories.length === 0) return report;
  const failed = new Map(
    memories.flatMap(({ name, findings }) =>
      findings.length === 0 ? [] : [[name, findings] as const],
    ),
  );
  const sound =
    report.sound && failed.size === 0 && memories.every(({ incomplete }) => incomplete !== true);
  const ledgers = report.ledgers.map((ledger) => {
    const [first, ...others] = failed.get(ledger.name) ?? [];
    if (first === undefined || !ledger.sound) return ledger;
    failed.set(ledger.name, others);
    return { ...ledger, sound: false, finding: first };
  });
  const findings = [...failed].flatMap(([name, own]) =>
    own.map((finding) => `${name}: ${finding}`),
  );
  const missing = memories.some(({ keyMissing }) => keyMissing === true)
    ? ({ keyMissing: true } as const)
    : {};
  return {
    ...report,
    sound,
    ledgers,
    findings: [...report.findings, ...findings],
    memories,
    ...missing,
  };
}
