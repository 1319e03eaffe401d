/**
 * Reads the ledger and journal of a run, and checks that the journal is complete and matches the
 * ledger. It reads the store's files directly and changes nothing. In this file a "session" is one
 * incarnation of the run's host, and `lives` holds the journal of each one.
 */
import { canonicalJson, InvariantError, sha256Hex } from '../../../core/kernel/index.ts';
import * as work from '../contracts/work.ts';
import type { JournaledIncarnation, LedgerEntry } from '../../../core/ports/index.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import { readEntries } from '../../../runtime/embedded/store/ledger/entries.ts';
import { readJournal } from '../../../runtime/embedded/store/history/journal.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';

export interface Logs {
  readonly entries: readonly LedgerEntry[];
  readonly lives: readonly JournaledIncarnation[];
}

export function readRunLogs(path: string): Logs {
  return { entries: readEntries(path), lives: readJournal(path) };
}

/** Parses an entry's body. Returns an empty object if it was erased or is not a JSON object. */
export function parseEntryBody({ body }: LedgerEntry): Readonly<Record<string, unknown>> {
  if (body === null) return {};
  try {
    const value: unknown = JSON.parse(Buffer.from(body).toString());
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

/**
 * Whether a session was recorded by a version of Skein with other decision rules. That is the case
 * if no `config` entry of the ledger, up to that session, names the current `RULES_VERSION`.
 */
export function isOfEarlierVersion(entries: readonly LedgerEntry[], session: number): boolean {
  return !entries.some((entry) => {
    const { kind, incarnation = 0 } = decodeLedgerHeader(entry.header) ?? {};
    return (
      kind === 'config' &&
      incarnation <= session &&
      parseEntryBody(entry)['rules'] === work.RULES_VERSION
    );
  });
}

/**
 * Lists what is missing from the journal or contradicts the ledger, for all sessions or just the
 * session `only`.
 */
export function journalGaps(logs: Logs, only: number | null = null): readonly string[] {
  const lives = logs.lives.filter(({ incarnation }) => only === null || incarnation === only);
  /** For each session, the last commit that a ledger entry refers to. */
  const reached = new Map<number, number>();
  for (const { header } of logs.entries) {
    const { incarnation, commit } = decodeLedgerHeader(header) ?? {};
    if (incarnation !== undefined && (only === null || incarnation === only)) {
      reached.set(incarnation, commit!);
    }
  }
  const journaled = new Set(lives.map(({ incarnation }) => incarnation));
  const unknown = [...reached.keys()].filter((incarnation) => !journaled.has(incarnation));
  return [
    ...unknown.map((incarnation) => `session ${incarnation} was not journaled`),
    ...lives.flatMap(({ incarnation, gaps, commits }) => {
      const last = commits.at(-1)?.sequence ?? 0;
      const end = reached.get(incarnation) ?? 0;
      const truncated = last < end ? [`commits ${last + 1} to ${end} are missing`] : [];
      return [...gaps, ...truncated].map((gap) => `session ${incarnation}: ${gap}`);
    }),
    ...changedOutcomes({ ...logs, lives }).map(({ detail }) => detail),
  ];
}

interface ChangedOutcome {
  readonly entry: number;
  /** Identifies the outcome, in the format of `outcomeId`. */
  readonly step: string;
  readonly detail: string;
}

/** Returns the activities whose journaled outcome does not match its hash in the ledger. */
export function changedOutcomes({ entries, lives }: Logs): readonly ChangedOutcome[] {
  // Outcome keys and hashes, by session and commit.
  const journaledOutcomes = new Map<string, Set<string>>();
  for (const { incarnation, commits } of lives) {
    for (const { sequence, inputs } of commits) {
      const outcomes = inputs.flatMap(({ input }) =>
        input.kind === 'activity' ? `${input.key} ${hashOfOutcome(input.outcome)}` : [],
      );
      journaledOutcomes.set(`${incarnation}/${sequence}`, new Set(outcomes));
    }
  }
  return entries.flatMap((entry) => {
    const { kind, incarnation, commit } = decodeLedgerHeader(entry.header) ?? {};
    const { key, outcome } = (kind === 'activity.outcome' ? parseEntryBody(entry) : {}) as {
      key?: string;
      outcome?: string;
    };
    if (
      outcome === undefined ||
      journaledOutcomes.get(`${incarnation}/${commit}`)?.has(`${key} ${outcome}`) !== false
    ) {
      return [];
    }
    const detail = `the journaled outcome of ${key} does not match its hash in ledger entry ${entry.index}`;
    return [{ entry: entry.index, step: outcomeId(incarnation!, commit!, key!), detail }];
  });
}

export function hashOfOutcome(outcome: unknown): string {
  try {
    return sha256Hex(canonicalJson(outcome));
  } catch (error) {
    if (!(error instanceof InvariantError)) throw error;
    return 'none'; // a host never writes such a value
  }
}

/** Returns the id that links an activity's outcome in the journal to its entry in the ledger. */
export function outcomeId(incarnation: number, commit: number, key: string): string {
  return `${incarnation}/${commit}/${key}`;
}

/**
 * Returns the refusal for a run whose data does not match its ledger. `action` is the refused
 * action, such as "forked", and `shownBy` the command that shows the details.
 */
export function refuseLedgerMismatch(
  run: string,
  action: string,
  details: readonly string[],
  shownBy = 'verify',
): Outcome<never> {
  const what = `run ${run} cannot be ${action}: its stored data does not match its ledger`;
  return refuse({
    kind: 'refused',
    what,
    details: details.slice(0, 10),
    next: `skein ${shownBy} ${run}`,
  });
}

export function refuseIncompleteJournal(
  run: string,
  action: string,
  gaps: readonly string[],
): Outcome<never> {
  const what = `run ${run} cannot be ${action}: its journal is incomplete`;
  return refuse({
    kind: 'missing',
    what,
    details: gaps.slice(0, 10),
    next: 'start the next run with --record to journal every input',
  });
}
