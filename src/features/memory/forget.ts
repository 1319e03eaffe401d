/** Erases several memories and reports which memories and copies were erased, and where their text remains. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { memory } from '../../core/contracts/index.ts';
import { checkArgument, is } from '../../core/kernel/index.ts';
import { ERASURE_TABLE, type ErasureReport, type KeptMemory } from './core/index.ts';
import type { MemoryRecords } from './records.ts';
import { removeProposals, type PendingLearnRequest } from './pending-learns.ts';

const ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;
const QUOTE_CHARS_MIN = 20; // a shorter text occurs in other memories by chance
// A running fleet deletes a pending `ctx.learn` shortly after storing or abandoning it.
const [PENDING_MS, PENDING_POLLS] = [100, 20];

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
  readonly home: string;
  readonly records: MemoryRecords;
  readonly say: (request: { id: string; reason?: string }) => Promise<memory.MemoryAnswer>;
  /** Resolves when the copies are erased and the files are scrubbed. */
  readonly finished: () => Promise<void>;
  readonly unlearned: () => Promise<readonly PendingLearnRequest[]>;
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
  const erasedTexts = new Map(erased.flatMap((id) => (texts.get(id) == null ? [] : [[id, texts.get(id)!] as const])));
  await removeProposals(eraser.home, textMatcher([...erasedTexts.values()]));
  const pending = await pendingWithText(eraser, erasedTexts);
  const repeated = idsWithText(records, [...erasedTexts.values()]);
  return {
    erased,
    copies: reports.reduce((sum, { copies }) => sum + copies, 0),
    missing,
    kept: [...kept.values(), ...pending],
    recipients: [...new Set(reports.flatMap(({ recipients }) => recipients))],
    sameText: repeated.filter((id) => !kept.has(id)),
  };
}

/** Reads the report of an erasure. It is complete once `Memory.settled` has resolved. */
export function erasureReport(records: MemoryRecords, id: string): ErasureReport {
  return (records.get(ERASURE_TABLE, id) as ErasureReport | null | undefined) ?? { copies: 0, kept: [], recipients: [] };
}

/**
 * Reports erased memories whose text is also in a fleet's pending `ctx.learn`, after waiting briefly for those to clear. `texts`
 * is keyed by memory id.
 */
async function pendingWithText({ unlearned }: Eraser, texts: ReadonlyMap<string, string>): Promise<readonly KeptMemory[]> {
  for (let polls = 0; texts.size > 0; polls++) {
    const requests = await unlearned();
    const kept = [...texts].flatMap(([id, text]): KeptMemory[] => {
      const matches = textMatcher([text]);
      const places = [...new Set(requests.flatMap((one) => (matches(one.text) ? [one.place] : [])))].join(', ');
      const message = `its text is also in a ctx.learn that is not stored (${places}); the running fleet stores or deletes that, unless it is a dead letter`;
      return places === '' ? [] : [{ id, reason: 'pending', message }];
    });
    if (kept.length === 0 || polls === PENDING_POLLS) return kept;
    await sleep(PENDING_MS);
  }
  return [];
}

function idsWithText(records: MemoryRecords, texts: readonly string[]): readonly string[] {
  if (texts.length === 0) return [];
  const matches = textMatcher(texts);
  const ids: string[] = [];
  for (const { id, text } of records.engrams()) if (matches(text)) ids.push(id);
  return ids;
}

/** Returns a predicate for whether a text equals or quotes one of these, ignoring case and spacing. */
export function textMatcher(texts: readonly string[]): (text: string) => boolean {
  const normalizedTexts = new Set(texts.map(normalizeText));
  const quotes = [...normalizedTexts].filter(({ length }) => length >= QUOTE_CHARS_MIN);
  return (text) => {
    const normalized = normalizeText(text);
    return normalizedTexts.has(normalized) || quotes.some((quote) => normalized.includes(quote));
  };
}

function normalizeText(text: string): string {
  return text.normalize('NFKC').toLowerCase().replaceAll(/\s+/g, ' ').trim();
}
