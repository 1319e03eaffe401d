/**
 * The part of the run's actor that runs probes: a goal's programs that inspect the repository and
 * report new tasks. Only one runs at a time, and it takes a check slot because it competes for the
 * same cores. The landing queue has priority, so a landing never waits for a probe that has not
 * started.
 */
import { assert } from '../../../../core/kernel/index.ts';
import type { work } from '../../contracts/index.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import {
  admitFoundTasks,
  unassignedAgents,
  trimProbeResult,
} from '../../tasks/core/found-tasks.ts';
import { isPermanentFailure, describeOutcome } from '../outcomes.ts';
import { probePayload } from '../payloads.ts';
import { getId, isOver } from '../records.ts';
import { regularAgents } from '../../plan/core/routing/eligibility.ts';
import type { RunState } from './run-state.ts';

// Per session of the run; `run.sittings` is the number of sessions so far.
const PROBE_TRIES_MAX = 3;

export class Probes {
  readonly #state: RunState;

  constructor(state: RunState) {
    this.#state = state;
  }

  /**
   * Starts the next waiting probe. A probe with `when: 'first'` runs alongside the tasks. A probe
   * with `when: 'last'` starts only once all tasks have ended.
   */
  startNext(): void {
    const { spec, phase, deadline, baseline } = this.#state.active;
    const probes = [...this.#state.probes.values()];
    const remainingMs = deadline - this.#state.now;
    if (
      phase !== 'working' ||
      remainingMs <= 0 ||
      probes.some(({ state }) => state === 'running')
    ) {
      return;
    }
    if (baseline === null || this.#state.runningChecks() >= spec.limits.checksMax) return;

    const waiting = (when: work.ProbeSpec['when']): work.ProbeRecord[] =>
      probes.filter((probe) => probe.state === 'waiting' && probe.spec.when === when);
    const first = waiting('first')[0];
    const last = waiting('last');
    const idle = [...this.#state.tasks.values()].every((task) => isOver(task.state));
    const probe = first ?? (idle ? last[0] : undefined);
    if (probe === undefined) return;

    const tryNumber = probe.fence + 1;
    // The `last` probes share the remaining time equally.
    const timeLimitMs = Math.min(
      probe.spec.timeout,
      first === undefined ? Math.floor(remainingMs / last.length) : remainingMs,
    );
    const payload = probePayload(this.#state.active, probe.spec, tryNumber, timeLimitMs);
    this.#state.putProbe({
      ...probe,
      state: 'running',
      fence: tryNumber,
      startedAt: this.#state.now,
      endedAt: null,
      detail: '',
    });
    const key = `probe/${probe.spec.name}`;
    this.#state.effects.perform(key, {
      name: 'work.probe',
      kind: 'idempotent',
      payload,
      fence: tryNumber,
      attempt: 1,
      deadline: null,
    });
  }

  /**
   * Stores a probe's result and adds the tasks that it found. A probe that did not complete is
   * retried.
   */
  onProbe(name: string, tryNumber: number, outcome: ActivityOutcome<work.ProbeResult>): void {
    const probe = this.#state.probes.get(name);
    assert(probe, `an outcome came for the unknown probe ${name}`);
    if (tryNumber !== probe.fence || probe.state !== 'running') {
      return this.#state.effects.measure('skein_work_stale_outcomes_total', 1);
    }

    const run = this.#state.active;
    const ended = { ...probe, endedAt: this.#state.now };
    if (outcome.status !== 'done') {
      const mayRetry = !isPermanentFailure(outcome) && tryNumber < PROBE_TRIES_MAX * run.sittings;
      const state = mayRetry || run.phase !== 'working' ? 'waiting' : 'failed';
      return this.#state.putProbe({ ...ended, state, detail: describeOutcome(outcome) });
    }

    const { value } = outcome;
    const userTasks = [...this.#state.tasks.values()]
      .map((task) => task.spec)
      .filter((spec) => spec.given);
    // If no user-written (`given`) task names one of the user's agents, that agent becomes a rival
    // on the found tasks.
    const extraRivals = unassignedAgents(regularAgents(this.#state.active.spec), userTasks);
    const { tasks, refused } = admitFoundTasks(
      value.tasks,
      probe.spec.goal,
      new Set(this.#state.tasks.keys()),
      extraRivals,
    );

    const result = trimProbeResult({ ...value, notes: [...value.notes, ...refused] });
    this.#state.putProbe({ ...ended, state: 'done', detail: '', result, tasks: tasks.map(getId) });
    const found = {
      findings: result.findings.length + result.more,
      ...this.#state.addTasks(tasks),
    };
    this.#state.effects.audit({
      kind: 'decision',
      body: { run: run.spec.run, probe: name, fence: tryNumber, ...found },
    });
  }
}
