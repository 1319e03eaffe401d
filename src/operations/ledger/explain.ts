/**
 * `skein explain` for a task or a message of one run: the steps from the first input to the
 * outcome, with times and authors. It reads the run's ledger and journal, and does not need a live
 * host.
 */
import type { JournaledIncarnation, JournalInput, LedgerEntry } from '../../core/ports/index.ts';
import { decodeLedgerHeader, type LedgerHeader } from '../../core/protocol/index.ts';
import { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { type Places, readWithEntries, verifyLedger } from '../../runtime/embedded/index.ts';
import { refuse } from '../../platform/problem.ts';
import { decisionLines } from '../../features/runs/agents/context/run-context.ts';
import { readCaller } from '../../features/runs/caller.ts';
import { ledgerDiscrepancies } from '../../features/runs/history/verify-records.ts';
import { viewFromRecords } from '../../features/runs/projection.ts';
import {
  parseEntryBody,
  journalGaps,
  readRunLogs,
  outcomeId,
  refuseIncompleteJournal,
  refuseLedgerMismatch,
} from '../../features/runs/history/run-logs.ts';
import { formatEntry } from './entry-text.ts';
import { LINES_MAX } from './explain-message.ts';
import { inputLine } from './input-text.ts';
import { plainTaskEntry } from './plain-text.ts';
import type { ExplanationLine, Outcome } from '../../platform/types.ts';
import type { Explanation } from './types.ts';

const TASKS_MAX = 20; // the most task names listed after a mistyped one

/**
 * Returns the lines that explain the task or message `subject`, oldest first. It merges two
 * sources: the journal's inputs that concern the subject, and the ledger's entries about it. It
 * refuses if the ledger does not verify or the journal has gaps.
 *
 * `logs.lives` is the journal, grouped by incarnation of the run's host. A line's `entry` is its
 * ledger index, or null if it has none.
 */
export function explainRun(places: Places, run: string, subject: string): Outcome<Explanation> {
  const [finding] = verifyLedger(places.store(run)).findings;
  if (finding !== undefined) return refuseLedgerMismatch(run, 'explained', [finding.detail]);
  const logs = readRunLogs(places.store(run));
  const gaps = journalGaps(logs);
  if (gaps.length > 0) return refuseIncompleteJournal(run, 'explained', gaps);
  // The subject, and the ids generated while its inputs were handled.
  const relatedIds = new Set<string>([subject]);
  const inputLines: ExplanationLine[] = [];
  // Activity results by commit and key, to merge with their ledger entries.
  const activityResults = new Map<string, ExplanationLine>();
  for (const input of journalInputs(logs.lives)) {
    if (!isInputAbout(input, subject)) continue;
    for (const id of input.ids) relatedIds.add(id);
    const { at, incarnation, commit } = input;
    const line = { entry: null, at, incarnation, commit, ...inputLine(input) };
    if (input.input.kind === 'activity') {
      activityResults.set(outcomeId(incarnation, commit, input.input.key), line);
    } else {
      inputLines.push(line);
    }
    inputLines.push(...statedDecisions(input).map((what) => ({ ...line, kind: 'stated', what })));
  }
  // The end of an activity is in both sources. Show it once: as the ledger's line, with the
  // journal's text.
  const ledgerLines = logs.entries
    .flatMap((entry) => entryLines(entry, subject, relatedIds))
    .map((line) => {
      if (line.kind !== 'activity.outcome') return line;
      const step = outcomeId(line.incarnation, line.commit, line.key);
      const what = activityResults.get(step)?.what ?? line.what;
      activityResults.delete(step);
      return { ...line, what: `${line.key} ended: ${what}` };
    });
  const lines = [...inputLines, ...activityResults.values(), ...ledgerLines]
    .map(
      ({ key: _key, ...line }: ExplanationLine & { readonly key?: string }): ExplanationLine =>
        line,
    )
    .toSorted(byTime);
  const fork = forkOriginLine(logs.entries, subject);
  if (fork !== null) lines.unshift(fork);
  const { records, entries } = readWithEntries(places.store(run));
  const view = viewFromRecords(records);
  const tasks = view?.tasks ?? [];
  const task = tasks.find(({ spec }) => spec.id === subject);
  const last = lines.at(-1);
  if (last === undefined || (last === fork && task === undefined)) {
    const names = tasks.slice(0, TASKS_MAX).map(({ spec }) => spec.id);
    return refuse({
      kind: 'missing',
      what: `run ${run} has no task or message named ${subject}`,
      details: [
        ...(names.length === 0
          ? []
          : [`tasks: ${names.join(', ')}${tasks.length > TASKS_MAX ? ', ...' : ''}`]),
        ...(fork === null ? [] : [`the run was ${fork.what}`]),
      ],
      next: `skein runs show ${run}`,
    });
  }
  // If a fleet's coding agent started this run, begin with the fleet messages that called that
  // agent.
  const { agent, calls = [] } = (task === undefined ? null : readCaller(places, run)) ?? {};
  for (const { message, at } of calls.toReversed()) {
    const what = `called with message ${message} of a fleet: skein explain ${message}`;
    lines.unshift({
      ...lines[0]!,
      at,
      entry: null,
      kind: 'caller',
      who: `agent ${agent}`,
      what,
      plain: `${agent} was ${what}`,
      attempt: undefined,
    });
  }
  const left = Math.max(0, lines.length - LINES_MAX);
  const shown = lines.slice(0, LINES_MAX);
  // A landing is an entry of the kind `effect`. Without one, end with the task's current state.
  if (task !== undefined && shown.every(({ kind }) => kind !== 'effect')) {
    shown.push({ ...last, plain: undefined, ...outcomeLine(task) });
  }
  const followUps = tasks.flatMap(({ spec, follows }) => (follows === subject ? spec.id : []));
  const record =
    task === undefined ? {} : { task, followUps, mismatches: ledgerDiscrepancies(view, entries) };
  return { ok: true, value: { subject, lines: shown, left, ...record } };
}

/**
 * The closing line for a task that has no ledger entry for a landing. In a fork (a run that was
 * copied from another), the task may have become ready before the fork point.
 */
function outcomeLine({
  spec,
  state,
  commit,
  detail,
}: work.TaskRecord): Pick<ExplanationLine, 'entry' | 'kind' | 'who' | 'what'> {
  const stateText =
    state === READY
      ? `already committed as ${commit}`
      : `${state}${detail === '' ? '' : `: ${detail}`}`;
  return { entry: null, kind: 'outcome', who: `task ${spec.id}`, what: stateText };
}

/** The decision record in the result of an agent. An agent that stated nothing adds no line. */
function statedDecisions({ input }: JournalInput): string[] {
  if (
    input.kind !== 'activity' ||
    !/^agent[/#]/.test(input.key) ||
    input.outcome.status !== 'done'
  ) {
    return [];
  }
  const { decisionRecord } = input.outcome.value as work.AgentResult;
  return decisionRecord?.status === 'none' ? [] : decisionLines(decisionRecord);
}

function* journalInputs(
  incarnations: readonly JournaledIncarnation[],
): Generator<JournalInput & Pick<ExplanationLine, 'incarnation' | 'commit'>> {
  for (const { commits, incarnation } of incarnations) {
    for (const { inputs, sequence } of commits) {
      for (const input of inputs) yield { ...input, incarnation, commit: sequence };
    }
  }
}

function byTime(a: ExplanationLine, b: ExplanationLine): number {
  const inputFirst = (line: ExplanationLine): number => (line.entry === null ? 0 : 1);
  return (
    a.incarnation - b.incarnation ||
    a.commit - b.commit ||
    a.at - b.at ||
    inputFirst(a) - inputFirst(b) ||
    (a.entry ?? 0) - (b.entry ?? 0)
  );
}

function isInputAbout({ input }: JournalInput, subject: string): boolean {
  switch (input.kind) {
    case 'message':
      return input.envelope.id === subject || namesTask(input.envelope.data, subject);
    case 'activity':
      return isKeyForTask(input.key, subject);
    case 'timer':
      return isKeyForTask(input.key, subject);
    case 'local':
    case 'records':
    case 'load':
      return false;
  }
}

/**
 * Whether an activity or timer key belongs to the task. Keys look like
 * `agent/<task>/<attempt number>`.
 */
function isKeyForTask(key: string, subject: string): boolean {
  return key.split('/')[1] === subject;
}

/**
 * Whether a message's data refers to the task. A start message lists all its tasks; other messages
 * name one.
 */
function namesTask(data: unknown, subject: string): boolean {
  if (typeof data !== 'object' || data === null) return false;
  const { task, tasks, spec } = data as { task?: unknown; tasks?: unknown; spec?: unknown };
  if (task === subject) return true;
  if (
    Array.isArray(tasks) &&
    tasks.some((one: unknown) => (one as { id?: unknown } | null)?.id === subject)
  ) {
    return true;
  }
  return namesTask(spec, subject);
}

type EntryLine = ExplanationLine & { readonly key: string };

function entryLines(
  entry: LedgerEntry,
  subject: string,
  relatedIds: ReadonlySet<string>,
): readonly EntryLine[] {
  const header = decodeLedgerHeader(entry.header);
  if (header === null) return [];
  const body = parseEntryBody(entry);
  const { task, key, tasks } = body;
  const isAboutSubject =
    task === subject ||
    (Array.isArray(tasks) && tasks.includes(subject)) ||
    (typeof key === 'string' && isKeyForTask(key, subject)) ||
    // An entry with a related id counts, unless it names another task, such as one that was in
    // the same batch. An entry that the subject caused directly always counts.
    (relatedIds.has(header.id) && (typeof task !== 'string' || header.causation === subject)) ||
    header.causation === subject;
  if (!isAboutSubject) return [];
  const { index, time: at, incarnation, commit } = header;
  const who = entryAuthor(header, body);
  const what = formatEntry(header.kind, entry.body === null ? null : body);
  return [
    {
      entry: index,
      at,
      incarnation,
      commit,
      kind: header.kind,
      key: String(key),
      who,
      what,
      ...plainTaskEntry(header.kind, body),
    },
  ];
}

function entryAuthor(
  { kind, host }: LedgerHeader,
  body: Readonly<Record<string, unknown>>,
): string {
  const { agent, room: actor, name } = body;
  if (kind === 'activity.intent' || kind === 'activity.outcome') {
    return `${String(actor)} (${String(name)})`;
  }
  return typeof agent === 'string'
    ? `${work.RUN_ACTOR} (agent ${agent})`
    : `${work.RUN_ACTOR} on ${host}`;
}

/** A line that points to the run from which this one was forked, or null if it is not a fork. */
function forkOriginLine([first]: readonly LedgerEntry[], subject: string): ExplanationLine | null {
  const header = first === undefined ? null : decodeLedgerHeader(first.header);
  const { run, forked, entry } = first === undefined ? {} : parseEntryBody(first);
  if (header === null || typeof forked !== 'string') return null;
  const { kind, time: at, incarnation, commit } = header;
  const what = `forked from run ${forked} at entry ${String(entry)}: skein explain ${subject} --run ${forked} shows the earlier steps`;
  return { entry: 0, at, incarnation, commit, kind, who: `run ${String(run)}`, what, plain: what };
}
