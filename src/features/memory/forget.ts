/** Erases several memories and reports what was reached and what was not. */
import type { memory } from '../../contracts/index.ts';
import { checkArgument, is } from '../../kernel/index.ts';
import { ERASURE_TABLE, type ErasureReport, type KeptMemory } from './core/index.ts';
import type { MemoryRecords } from './records.ts';

const ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;
const QUOTE_CHARS_MIN = 20; // a shorter text occurs in other memories by chance

/** The result of `Memory.forget`. Everything that was asked for is erased on this replica if `missing` and `kept` are empty. */
export interface Erasure {
  /** The given ids that were erased. */
  readonly erased: readonly string[];
  /** How many promoted, accepted and consolidated copies were erased with them. */
  readonly copies: number;
  /** The given ids that this replica does not have, or had already erased. */
  readonly missing: readonly string[];
  /** What could not be erased: given ids, and up to 400 copies of each. */
  readonly kept: readonly KeptMemory[];
  /** The agents that were given a copy. Each erases it when it next syncs with this replica. */
  readonly recipients: readonly string[];
  /** Memories that contain the same text but are not copies, such as the original of an erased copy. They are not erased. */
  readonly sameText: readonly string[];
}

interface Eraser {
  readonly records: MemoryRecords;
  readonly say: (request: { id: string; reason?: string }) => Promise<memory.MemoryAnswer>;
  /** Resolves when the copies are erased and the files are scrubbed. */
  readonly finished: () => Promise<void>;
}

export async function forgetMemories(eraser: Eraser, given: readonly string[], reason: string | undefined): Promise<Erasure> {
  const anId = is.rule('a memory id', (value) => typeof value === 'string' && ID.test(value));
  checkArgument('forget', 'ids', given, is.listOf(anId));
  const { records, say, finished } = eraser;
  const ids = [...new Set(given)];
  const texts = new Map(ids.map((id) => [id, records.engram(id)?.text ?? null]));
  const erased: string[] = [];
  const missing: string[] = [];
  const refused: KeptMemory[] = [];
  for (const id of ids) {
    // oxlint-disable-next-line no-await-in-loop -- one may be a copy of another
    const answer = await say({ id, ...(reason === undefined ? {} : { reason }) });
    if (answer.ok) erased.push(id);
    else if (answer.reason !== 'not-found') refused.push({ id, reason: 'refused', message: answer.message });
    else (texts.get(id) !== null && records.engram(id) === null ? erased : missing).push(id);
  }
  await finished();
  const reports = erased.map((id) => erasureReport(records, id));
  const isLeft = ({ id, reason: why }: KeptMemory): boolean => why === 'refused' || records.engram(id) !== null;
  const kept = new Map([...reports.flatMap((each) => each.kept), ...refused].filter(isLeft).map((each) => [each.id, each]));
  const repeated = withText(
    records,
    erased.flatMap((id) => texts.get(id) ?? []),
  );
  return {
    erased,
    copies: reports.reduce((sum, { copies }) => sum + copies, 0),
    missing,
    kept: [...kept.values()],
    recipients: [...new Set(reports.flatMap(({ recipients }) => recipients))],
    sameText: repeated.filter((id) => !kept.has(id)),
  };
}

/** Complete once the memory has settled. */
export function erasureReport(records: MemoryRecords, id: string): ErasureReport {
  return (records.get(ERASURE_TABLE, id) as ErasureReport | null | undefined) ?? { copies: 0, kept: [], recipients: [] };
}

function withText(records: MemoryRecords, texts: readonly string[]): readonly string[] {
  if (texts.length === 0) return [];
  const whole = new Set(texts.map(comparable));
  const quotes = [...whole].filter(({ length }) => length >= QUOTE_CHARS_MIN);
  const ids: string[] = [];
  for (const { id, text } of records.engrams()) {
    const said = comparable(text);
    if (whole.has(said) || quotes.some((quote) => said.includes(quote))) ids.push(id);
  }
  return ids;
}

function comparable(text: string): string {
  return text.normalize('NFKC').toLowerCase().replaceAll(/\s+/g, ' ').trim();
}
