/**
 * Rebuilds the records of a run, in order to fork it. A fork normally confirms the run's records by
 * replay, but replay fails for a session that an earlier version of Skein recorded. The records are
 * then rebuilt from the ledger, and from the journaled activity outcomes whose hashes the ledger
 * has.
 *
 * A change that had not landed becomes an interrupted attempt: the next attempt starts from its
 * diff, and is screened and checked as usual.
 */
import { canonicalJson } from '../../../../core/kernel/index.ts';
import { work } from '../../../../features/runs/contracts/index.ts';
import { READY } from '../../../../features/runs/contracts/stored-names.ts';
import type { StoredWrite } from '../../../../core/ports/index.ts';
import { decodeLedgerHeader } from '../../../../core/protocol/index.ts';
import {
  hasSecret,
  newAttempt,
  newProbe,
  newRun,
  newTask,
  trimProbeResult,
  withAttempt,
} from '../../../../features/runs/core/index.ts';
import {
  parseEntryBody,
  hashOfOutcome,
  type Logs,
} from '../../../../features/runs/history/run-logs.ts';
import type { RunView } from '../../../../features/runs/types.ts';
import { viewFromRecords } from '../../../../features/runs/projection.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';

const FILES_IN_RECORD = 50;

/**
 * `stored` has the run's records. Only the parts that `ledgerDiscrepancies` verifies against the
 * ledger are taken from them.
 */
export function rebuildFromLedger(
  run: string,
  stored: readonly StoredWrite[],
  logs: Logs,
): Outcome<readonly StoredWrite[]> {
  const view = viewFromRecords(stored);
  const rebuilt = view === null ? [] : rebuildRunRecords(view, logs);
  if (rebuilt !== null) return { ok: true, value: rebuilt };
  const what = `run ${run} is a fork that an earlier version of Skein recorded: it can be forked only where it had stopped or finished`;
  return refuse({ kind: 'refused', what, next: `skein explain TASK --run ${run} --trace` });
}

/** Returns null if the run is itself a fork, because its ledger lacks the earlier history. */
function rebuildRunRecords(
  view: RunView,
  { entries, lives: sessions }: Logs,
): readonly StoredWrite[] | null {
  const outcomes = new Map<string, unknown>();
  for (const { input } of sessions.flatMap(({ commits }) =>
    commits.flatMap(({ inputs }) => inputs),
  )) {
    if (input.kind === 'activity' && input.outcome.status === 'done') {
      outcomes.set(hashOfOutcome(input.outcome), input.outcome.value);
    }
  }
  const state = new RunRebuilder(view);
  for (const entry of entries) {
    const { kind, time } = decodeLedgerHeader(entry.header)!;
    const body = parseEntryBody(entry) as Body;
    if (kind === 'config' && body.forked !== undefined) return null;
    if (kind === 'activity.outcome') state.onOutcome(body.key, outcomes.get(body.outcome));
    else state.onEntry(kind, body, time);
  }
  return state.records();
}

/** The fields of all kinds of ledger entry. Each kind has only some of them. */
type Body = Readonly<{
  forked?: string;
  /** The number of tasks that the run starts with, or the ids of tasks that were added later. */
  tasks?: number | readonly string[];
  key: string;
  outcome: string;
  task?: string;
  probe?: string;
  /** The number of an attempt within its task. */
  fence: number;
  agent: string;
  cost: number | null;
  /** The agent's declared price of an attempt, used if it reported no `cost`. */
  declared: number | null;
  durationMs: number;
  refused?: readonly work.Violation['rule'][];
  landed: string;
  /**
   * The commit on which the checks ran: the landed one, or the last commit of the batch that it
   * landed with.
   */
  checkedAs: string | null;
  verifiedBy?: readonly string[];
  newTests?: readonly string[];
  accepted?: readonly work.ReviewReason[];
  evidence?: work.Evidence;
}>;

class RunRebuilder {
  readonly #view: RunView;
  readonly #tasks = new Map<string, work.TaskRecord>();
  readonly #probes: Map<string, work.ProbeRecord>;
  /** The latest result of each activity, by its key. */
  readonly #results = new Map<string, unknown>();
  /** Maps each landed commit to its task. */
  readonly #taskByCommit = new Map<string, string>();
  #tip: string;
  #times: { readonly first: number; readonly last: number } | null = null;

  constructor(view: RunView) {
    const { base, probes, sandbox } = view.run.spec;
    this.#view = view;
    this.#tip = base;
    this.#probes = new Map(
      probes.map((spec, order) => [spec.name, newProbe(spec, order, sandbox)]),
    );
  }

  /**
   * Stores an activity's result. The result of a `take/<task>` activity also gives the task's
   * current attempt its diff.
   */
  onOutcome(key: string, value: unknown): void {
    if (value === undefined || value === null) return;
    this.#results.set(key, value);
    const task = key.startsWith('take/') ? this.#tasks.get(key.slice('take/'.length)) : undefined;
    if (task === undefined) return;
    const {
      commit,
      patch,
      files,
      filesTotal,
      violations,
      reproduction,
      fence: attemptNumber = task.fence,
    } = value as work.TakeResult;
    if (reproduction !== undefined) {
      this.#updateAttempt(task, attemptNumber, { role: 'reproduction' });
    } else if (filesTotal > 0 && !hasSecret(violations)) {
      this.#updateAttempt(task, attemptNumber, {
        change: commit,
        patch,
        files: files.slice(0, FILES_IN_RECORD),
        filesTotal,
      });
    }
  }

  /**
   * Applies one ledger entry. A `cost` entry adds an attempt. That attempt counts as interrupted
   * until a `decision` entry rejects it or an `effect` entry lands it.
   */
  onEntry(kind: string, body: Body, time: number): void {
    this.#times = { first: this.#times?.first ?? time, last: time };
    const { tasks = [], fence: attemptNumber, agent } = body;

    const isListed = ({ spec, order }: work.TaskRecord): boolean =>
      typeof tasks === 'number' ? order < tasks : tasks.includes(spec.id);
    if (body.tasks !== undefined) {
      for (const { spec } of this.#view.tasks.filter(isListed)) {
        this.#tasks.set(spec.id, newTask(spec, this.#tasks.size));
      }
    }

    if (kind === 'decision' && body.probe !== undefined) {
      const result = this.#results.get(`probe/${body.probe}`) as work.ProbeResult | undefined;
      const done = {
        state: 'done',
        fence: attemptNumber,
        endedAt: time,
        result: result === undefined ? null : trimProbeResult(result),
      } as const;
      this.#probes.set(body.probe, {
        ...this.#probes.get(body.probe)!,
        ...done,
        tasks: tasks as readonly string[],
      });
    }

    const task = this.#tasks.get(body.task ?? '');
    if (task === undefined) return;
    if (kind === 'cost') {
      const begun = newAttempt(
        { fence: attemptNumber, agent, base: this.#tip, tier: 1, budget: null },
        time - body.durationMs,
      );
      const ended = {
        outcome: 'interrupted',
        endedAt: time,
        cost: body.cost ?? body.declared,
        durationMs: body.durationMs,
      } as const;
      // Agents that ran at the same time may have ended in any order.
      const attempts = [...task.attempts, { ...begun, ...ended }].toSorted(
        (a, b) => a.fence - b.fence,
      );
      this.#tasks.set(task.spec.id, {
        ...task,
        fence: Math.max(task.fence, attemptNumber),
        attempts,
      });
    } else if (kind === 'decision' && body.refused !== undefined) {
      const violations = body.refused.map((rule) => ({
        rule,
        detail: `see run ${this.#view.run.spec.run}`,
      }));
      this.#updateAttempt(task, attemptNumber, {
        outcome: violations.length > 0 ? 'refused' : 'agent-failed',
        violations,
      });
    } else if (kind === 'effect') {
      const {
        landed: commit,
        checkedAs,
        verifiedBy = [],
        newTests = [],
        accepted = [],
        evidence,
      } = body;
      const proof = { verifiedBy, newTests, ...(evidence === undefined ? {} : { evidence }) };
      this.#updateAttempt(
        { ...task, state: READY, commit, checkedAs, ...proof, accepted },
        attemptNumber,
        {
          outcome: READY,
        },
      );
      this.#taskByCommit.set(commit, task.spec.id);
      this.#tip = commit;
    }
  }

  records(): readonly StoredWrite[] {
    const { spec, landed, spent, unknownCosts, used = {} } = this.#view.run;
    const measured = this.#results.get('baseline') as work.BaselineResult | undefined;
    const run: work.RunRecord = {
      ...newRun(spec, this.#times!.first),
      phase: 'stopped',
      reason: 'killed',
      endedAt: this.#times!.last,
      tip: this.#tip,
      baseline: measured === undefined ? null : { ...measured, red: [] },
      landed,
      spent,
      unknownCosts,
      used,
    };
    return [
      toStoredWrite('run', spec.run, run),
      ...[...this.#tasks].map(([id, task]) =>
        toStoredWrite('task', id, this.#completeRecord(task)),
      ),
      ...[...this.#probes].map(([name, probe]) => toStoredWrite('probe', name, probe)),
    ];
  }

  /**
   * Completes a task's record: a landed task gets its check verdicts, and an interrupted attempt
   * with a diff becomes resumable.
   */
  #completeRecord(task: work.TaskRecord): work.TaskRecord {
    const check = this.#results.get(`check/${this.#taskByCommit.get(task.checkedAs ?? '')}`) as
      | work.CheckResult
      | undefined;
    if (task.state === READY) return { ...task, verdicts: check?.verdicts ?? [] };
    const last = task.attempts.at(-1);
    const continues =
      last?.outcome === 'interrupted' && last.change !== null && task.spec.rivals.length === 0;
    return continues ? withAttempt(task, { ...last, resumable: true }) : task;
  }

  #updateAttempt(
    task: work.TaskRecord,
    attemptNumber: number,
    fields: Partial<work.AttemptRecord>,
  ): void {
    const attempts = task.attempts.map((attempt) =>
      attempt.fence === attemptNumber ? { ...attempt, ...fields } : attempt,
    );
    this.#tasks.set(task.spec.id, { ...task, attempts });
  }
}

function toStoredWrite(table: string, key: string, record: object): StoredWrite {
  return { actor: work.RUN_ACTOR, table, key, version: 1, value: canonicalJson(record) };
}
