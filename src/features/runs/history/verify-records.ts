/**
 * Verifies that a run's records agree with its ledger. Skein shows the records to users, but anyone
 * with access to the file can edit them, whereas the ledger is signed. Without this comparison, a
 * tampered record could be shown next to a valid ledger.
 */
import { dirname, join } from 'node:path';
import { canonicalJson, InvariantError, type Json, sha256Hex } from '../../../core/kernel/index.ts';
import type { JournaledIncarnation, LedgerEntry, StoredWrite } from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import * as work from '../contracts/work.ts';
import type { VerifyOptions } from '../../../runtime/embedded/index.ts';
import { readWithEntries } from '../../../runtime/embedded/store/ledger/entries.ts';
import { readJournal } from '../../../runtime/embedded/store/history/journal.ts';
import { verifyLedger } from '../../../runtime/embedded/store/ledger/ledger-check.ts';
import { hashOfRecords, hashOfRequest } from './core/record-hash.ts';
import { viewFromRecords } from '../projection.ts';
import { parseEntryBody, changedOutcomes } from './run-logs.ts';
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import type { LedgerReport, RunView } from '../types.ts';
import { damagedBlobs, type Referrer } from './stored-blobs.ts';
import { READY } from '../contracts/stored-names.ts';

/** The running totals of a run. A fork starts with those of its parent. */
interface RunTotals {
  readonly landed: number;
  readonly spent: number;
  readonly unknownCosts: number;
  readonly used: Readonly<Record<string, work.Used>>;
}

interface Attempt {
  readonly agent: string;
  /** 0 if the cost is unknown. Such attempts are counted in `unknownCosts`. */
  readonly cost: number;
  /**
   * How the attempt ended: `landed as <commit>`, or `refused` if it failed. It is '' otherwise, for
   * example if the attempt is running, was interrupted or lost to a rival.
   */
  readonly end: string;
}

/**
 * The state of a run according to its ledger. A field is missing if the version that wrote the
 * ledger did not record it.
 */
interface LedgerState {
  readonly run: Partial<RunTotals & Pick<Attempt, 'end'> & Pick<work.RunSpec, 'limits'>>;
  /** Keyed by `attemptLabel`. */
  readonly attempts: Map<string, Partial<Attempt>>;
  /** The hash of each attempt's decision record, keyed by `attemptLabel`. */
  readonly decisions: ReadonlyMap<string, string>;
  /** How many tasks the run started with. */
  readonly tasks: number;
  /** The hash of the run's request, including those tasks. */
  readonly asked: string | undefined;
  /**
   * The groups of tasks that were added later. Each has their ids, and the hash of their specs
   * (`asked`).
   */
  readonly found: readonly { readonly tasks: readonly string[]; readonly asked?: string }[];
  /**
   * The hash of all records at the end of the last session. Null if there is none, or a later
   * session may have changed the records.
   */
  readonly records: string | null;
  /** Null unless the run is a fork. */
  readonly inherited: Partial<Inherited> | null;
}

/** What the first ledger entry of a fork records about its parent run. */
export interface Inherited {
  readonly sums: RunTotals;
  readonly tasks: number;
  /** The hash of all attempts that were ready or refused at the time of the fork. */
  readonly decided: string;
  readonly limits: work.Limits;
  readonly asked: string;
  /** The hash of all records that the fork starts with. */
  readonly records: string;
}

const FIELD_LABELS: Readonly<Record<keyof RunTotals | keyof Attempt | 'limits', string>> = {
  landed: 'finished tasks',
  spent: 'micro-units spent',
  unknownCosts: 'attempts of unknown cost',
  used: 'usage by agent',
  agent: 'agent',
  cost: 'cost in micro-units',
  end: 'outcome',
  limits: 'limits',
};

/**
 * Verifies a run's ledger, and its records and blobs against it. It is safe on a live run, because
 * ledger and records are read as of one commit.
 */
export function verifyRun(path: string, options: VerifyOptions = {}): LedgerReport {
  const report = verifyLedger(path, options);
  if (!report.sound) return report;
  if (report.skipped !== undefined) {
    // A run's records are derived from its whole ledger, so a run with new entries is verified in
    // full.
    const { since: _, ...inFull } = options;
    return report.entries === report.skipped + 1 ? report : verifyRun(path, inFull);
  }
  const { records, entries } = readWithEntries(path);
  const findings: LedgerReport['findings'][number][] = [];
  const addFinding = (index: number, detail: string): void =>
    void findings.push({ index, problem: 'record', detail });
  try {
    const sessions = readJournal(path);
    for (const { entry, detail } of changedOutcomes({ entries, lives: sessions })) {
      addFinding(entry, detail);
    }
    const view = viewFromRecords(records);
    const discrepancies = ledgerDiscrepancies(view, entries);
    for (const detail of discrepancies) addFinding(entries.length, detail);
    if (discrepancies.length > 0) {
      for (const detail of describeChangedRecords(records, sessions)) {
        addFinding(entries.length, detail);
      }
    }
    for (const detail of damagedBlobs(join(dirname(path), 'blobs'), referrers(view, sessions))) {
      findings.push({ index: entries.length, problem: 'blob', detail });
    }
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    addFinding(entries.length, error.message);
  }
  return { ...report, sound: findings.length === 0, findings };
}

/**
 * Yields each value that may refer to blobs, with a label. The journaled activity outcomes are
 * included, because nothing else refers to the output of agents and of later checks.
 */
function* referrers(
  view: RunView | null,
  sessions: readonly JournaledIncarnation[],
): Generator<Referrer> {
  for (const task of view?.tasks ?? []) yield [`task ${task.spec.id}`, task];
  yield ['the baseline', view?.run];
  for (const { commits } of sessions) {
    for (const { inputs } of commits) {
      for (const { input } of inputs) {
        if (input.kind === 'activity') yield [input.key, input.outcome];
      }
    }
  }
}

/** Locates tampering by listing the records that differ from their last write in the journal. */
function* describeChangedRecords(
  records: readonly StoredWrite[],
  sessions: readonly JournaledIncarnation[],
): Generator<string> {
  const written = new Map<string, string | null>();
  for (const { commits } of sessions) {
    for (const { writes } of commits) {
      for (const { actor, table, key, value } of writes) {
        written.set(`${actor}/${table}/${key}`, value);
      }
    }
  }
  for (const { actor, table, key, value } of records) {
    if (actor === work.RUN_ACTOR && (written.get(`${actor}/${table}/${key}`) ?? value) !== value) {
      yield `the record of ${table} ${key} was changed after it was written`;
    }
  }
}

export function summarizeForFork({ run, tasks, probes }: RunView): Inherited {
  return {
    sums: runTotals(run),
    tasks: tasks.length,
    decided: hashAttempts(recordedAttempts(tasks).filter(([, { end }]) => end !== '')),
    limits: run.spec.limits,
    asked: hashOfRequest(run.spec, tasks.map(taskSpec)),
    records: hashOfRecords([run, ...tasks, ...probes]),
  };
}

/** Returns a message for each way in which the records differ from the ledger. */
export function ledgerDiscrepancies(
  view: RunView | null,
  entries: readonly LedgerEntry[],
): readonly string[] {
  try {
    return compareWithLedger(view, entries);
  } catch (error) {
    if (!(error instanceof InvariantError)) throw error;
    // Such as a fractional number.
    return [`the records contain an invalid value: ${error.message}`];
  }
}

/**
 * Whether these entries end with a hash of all records, so that the records can be verified without
 * the journal.
 */
export function hasRecordsHash(entries: readonly LedgerEntry[]): boolean {
  return foldLedger(entries).records !== null;
}

/**
 * Compares the run's totals, each attempt, the task specs and the hash of all records with the
 * ledger. The attempts that a fork inherited are not in its ledger, so they are compared by hash.
 */
function compareWithLedger(
  view: RunView | null,
  entries: readonly LedgerEntry[],
): readonly string[] {
  const erased = entries.find(
    ({ body, header }) =>
      body === null && COMPARED_ENTRY_KINDS.has(decodeLedgerHeader(header)?.kind ?? ''),
  );
  if (erased !== undefined) {
    return [`the records can no longer be verified: ledger entry ${erased.index} was erased`];
  }

  const ledger = foldLedger(entries);
  if (view === null) {
    return ledger.tasks + ledger.found.length > 0
      ? ['the ledger shows that the run started, but the run has no record']
      : [];
  }

  const { run, tasks, probes } = view;
  const discrepancies = [
    ...describeDifferences(
      'the run',
      { ...runTotals(run), end: describeRunEnd(run), limits: run.spec.limits },
      ledger.run,
    ),
  ];

  const inheritedAttempts: [string, Attempt][] = [];
  for (const [name, recorded] of recordedAttempts(tasks)) {
    const known = ledger.attempts.get(name);
    ledger.attempts.delete(name);
    if (known !== undefined || ledger.inherited === null) {
      discrepancies.push(...describeDifferences(name, recorded, { end: '', ...known }));
    } else if (recorded.end !== '') {
      inheritedAttempts.push([name, recorded]);
    }
  }

  for (const { spec, attempts } of tasks) {
    for (const { fence: attemptNumber, decisionRecord } of attempts) {
      const name = attemptLabel(spec.id, attemptNumber);
      // A very large task record drops the decisions of old attempts, and a fork's ledger lacks the
      // hashes that it inherited.
      if (
        decisionRecord === undefined ||
        (ledger.inherited !== null && !ledger.decisions.has(name))
      ) {
        continue;
      }
      if (ledger.decisions.get(name) !== hashOfRecords([decisionRecord])) {
        discrepancies.push(`the decisions of ${name} do not match their hash in the ledger`);
      }
    }
  }

  if (
    ledger.inherited?.decided !== undefined &&
    ledger.inherited.decided !== hashAttempts(inheritedAttempts)
  ) {
    discrepancies.push('the task records differ from their state when this run was forked');
  }

  const initialTasks = tasks.filter(({ order }) => order < ledger.tasks).map(taskSpec);
  if (initialTasks.length !== ledger.tasks) {
    discrepancies.push(
      `the ledger starts with ${ledger.tasks} tasks, but the records have ${initialTasks.length} of them`,
    );
  } else if (ledger.asked !== undefined && ledger.asked !== hashOfRequest(run.spec, initialTasks)) {
    discrepancies.push(
      'the recorded tasks, agents, checks or sandbox differ from the request in the ledger',
    );
  }

  const specs = new Map(tasks.map(({ spec }) => [spec.id, spec]));
  for (const { tasks: names, asked } of ledger.found) {
    const missing = names.filter((name) => !specs.has(name));
    for (const name of missing) {
      discrepancies.push(`task ${name} is in the ledger but has no record`);
    }
    if (
      missing.length === 0 &&
      asked !== undefined &&
      asked !== hashOfRecords(names.map((name) => specs.get(name)))
    ) {
      discrepancies.push(
        `the records of discovered tasks differ from the ledger: ${names.join(', ')}`,
      );
    }
  }

  for (const name of ledger.attempts.keys()) {
    discrepancies.push(`${name} is in the ledger but has no record`);
  }
  for (const { spec, state, attempts } of tasks) {
    if (state === READY && attempts.every(({ outcome }) => outcome !== READY)) {
      discrepancies.push(
        `task ${spec.id} is recorded as finished, but none of its attempts was accepted`,
      );
    }
  }

  if (ledger.records !== null && ledger.records !== hashOfRecords([run, ...tasks, ...probes])) {
    discrepancies.push('the records do not match their hash in the ledger');
  }

  return discrepancies;
}

type Compared = Partial<RunTotals & Attempt & Pick<work.RunSpec, 'limits'>>;

function* describeDifferences(
  name: string,
  recorded: Compared,
  ledger: Compared,
): Generator<string> {
  for (const each of Object.keys(ledger) as (keyof typeof ledger)[]) {
    const [ours, theirs] = [recorded[each], ledger[each]].map((value) =>
      canonicalJson(value as unknown as Json),
    );
    if (ours !== theirs) {
      yield `the record of ${name} has ${FIELD_LABELS[each]}: ${ours}, but the ledger has ${theirs}`;
    }
  }
}

// ---- what the records state
// -----------------------------------------------------------------------------------------

function runTotals({ landed, spent, unknownCosts, used = {} }: work.RunRecord): RunTotals {
  // Leave out cached tokens, which the ledger does not record.
  const counted = Object.entries(used).map(
    ([agent, { cost, tokens, ...rest }]) =>
      [agent, { cost, tokens, ...estimateFlag([rest]) }] as const,
  );
  return { landed, spent, unknownCosts, used: Object.fromEntries(counted) };
}

function describeRunEnd({
  phase,
  reason,
  tip,
}: Pick<work.RunRecord, 'phase' | 'reason' | 'tip'>): string {
  return phase === 'finished' || phase === 'stopped' ? `${phase}, ${reason}, at ${tip}` : '';
}

function recordedAttempts(tasks: RunView['tasks']): (readonly [string, Attempt])[] {
  return tasks.flatMap(({ spec, state, commit, attempts }) =>
    attempts.map(({ fence: attemptNumber, agent, cost, outcome }) => {
      const readyEnd =
        state === READY ? `landed as ${commit}` : `landed, though its task is ${state}`;
      const end =
        outcome === READY
          ? readyEnd
          : outcome === 'refused' || outcome === 'agent-failed'
            ? 'refused'
            : '';
      return [attemptLabel(spec.id, attemptNumber), { agent, cost: cost ?? 0, end }] as const;
    }),
  );
}

function taskSpec({ spec }: work.TaskRecord): work.TaskSpec {
  return spec;
}

function attemptLabel(task: string, attemptNumber: number): string {
  return `attempt ${attemptNumber} of task ${task}`;
}

function hashAttempts(attempts: readonly (readonly [string, Attempt])[]): string {
  return sha256Hex(canonicalJson(attempts));
}

// ---- what the ledger states
// -----------------------------------------------------------------------------------------

/** The kinds of ledger entry that the comparison depends on. */
const COMPARED_ENTRY_KINDS: ReadonlySet<string> = new Set([
  'config',
  'cost',
  'effect',
  'decision',
  'checkpoint',
]);

interface Cost extends Pick<work.AgentResult, 'cost' | 'tokens'> {
  readonly task?: string;
  /** Set instead of `task` for the cost of a reviewer, which belongs to no attempt. */
  readonly reviewed?: string;
  readonly fence: number;
  readonly agent: string;
  readonly declared: number | null;
  readonly decisionsHash?: string;
  readonly isEstimate?: true;
}

/**
 * Derives the run's state from its ledger entries, by kind:
 * - `config` starts, resumes or forks the run;
 * - `cost` records what an attempt spent;
 * - `effect` records a landing, and `decision` a rejection or delivery. Both can also add tasks;
 * - `checkpoint` records the end of a session.
 */
function foldLedger(entries: readonly LedgerEntry[]): LedgerState {
  let sums: RunTotals | null = { landed: 0, spent: 0, unknownCosts: 0, used: {} };
  let end: string | null = '';
  let limits: work.Limits | undefined;
  let tasks: number = 0;
  let asked: LedgerState['asked'] = undefined;
  let inherited: LedgerState['inherited'] = null;
  let records: LedgerState['records'] = null;
  let hashBeforeSession: LedgerState['records'] = null;
  const attempts: LedgerState['attempts'] = new Map();
  const decisions = new Map<string, string>();
  const addedTasks: LedgerState['found'][number][] = [];

  const updateAttempt = (task: string, attemptNumber: number, what: Partial<Attempt>): void => {
    const name = attemptLabel(task, attemptNumber);
    attempts.set(name, { ...attempts.get(name), ...what });
  };

  for (const entry of entries) {
    const kind = decodeLedgerHeader(entry.header)?.kind ?? '';
    // Once the run is opened again its records may change, so their last hash no longer applies.
    if (kind === 'host.started') {
      hashBeforeSession = records;
      records = null;
    }
    if (!COMPARED_ENTRY_KINDS.has(kind)) continue;

    const body = parseEntryBody(entry);
    if ((kind === 'effect' || kind === 'decision') && Array.isArray(body['tasks'])) {
      addedTasks.push(body as unknown as (typeof addedTasks)[number]);
    }

    if (kind === 'cost') {
      const cost = body as unknown as Cost;
      sums = sums && withCost(sums, cost);
      if (cost.task !== undefined) {
        updateAttempt(cost.task, cost.fence, {
          agent: cost.agent,
          cost: cost.cost ?? cost.declared ?? 0,
        });
      }
      if (cost.task !== undefined && cost.decisionsHash !== undefined) {
        decisions.set(attemptLabel(cost.task, cost.fence), cost.decisionsHash);
      }
    } else if (kind === 'effect') {
      const {
        task,
        fence: attemptNumber,
        agent,
        landed: readyCommit,
      } = body as {
        task: string;
        fence: number;
        agent: string;
        landed: string;
      };
      sums = sums && { ...sums, landed: sums.landed + 1 };
      updateAttempt(task, attemptNumber, { agent, end: `landed as ${readyCommit}` });
    } else if (kind === 'checkpoint') {
      end = describeRunEnd(body as unknown as work.RunRecord);
      records = (body['records'] as string | undefined) ?? null;
    } else if (kind === 'decision') {
      const {
        task,
        fence: attemptNumber,
        agent,
      } = body as { task: string; fence: number; agent: string };
      if (body['refused'] !== undefined) {
        updateAttempt(task, attemptNumber, { agent, end: 'refused' });
      }
      // If an ended run is opened only to record a delivery, a dismissal or an external action,
      // such as a push, no record changes. So restore the hash that `host.started` cleared.
      if ((body['delivered'] ?? body['dismissed'] ?? body['sent']) !== undefined && end !== '') {
        records ??= hashBeforeSession;
      }
    } else if (body['forked'] !== undefined) {
      inherited = body;
      sums = inherited.sums ?? null;
      end = null;
      tasks = inherited.tasks ?? 0;
      ({ limits, asked, records = null } = inherited);
    } else if (body['tasks'] !== undefined || body['resumed'] !== undefined) {
      const config = body as {
        readonly tasks?: number;
        readonly asked?: string;
        readonly limits: work.Limits;
      };
      end = '';
      tasks = config.tasks ?? tasks;
      asked = config.asked ?? asked;
      limits = config.limits;
      records = null;
    }
  }

  const run = {
    ...sums,
    ...(end === null ? {} : { end }),
    ...(limits === undefined ? {} : { limits }),
  };
  return { run, attempts, decisions, tasks, asked, found: addedTasks, records, inherited };
}

/**
 * Adds a cost entry to the totals. An entry that names no task does not count towards its agent's
 * usage.
 */
function withCost(
  sums: RunTotals,
  { task, reviewed, agent, cost, declared, tokens, ...entry }: Cost,
): RunTotals {
  const paid = cost ?? declared;
  const before = sums.used[agent] ?? { cost: 0, tokens: 0 };
  const own = {
    cost: before.cost + (paid ?? 0),
    tokens: before.tokens + (tokens ?? 0),
    ...estimateFlag([before, entry]),
  };
  const unknownCosts = sums.unknownCosts + (paid === null ? 1 : 0);
  const used =
    task === undefined && reviewed === undefined ? sums.used : { ...sums.used, [agent]: own };
  return { ...sums, spent: sums.spent + (paid ?? 0), unknownCosts, used };
}
