/**
 * Applies halts to a live run, and resumes its agents in stages. Halts are read from the halt
 * record (`register`), the shared log of signed halt orders.
 *
 * `watchRun` handles a halt of the whole run by its level: at `FROZEN` or `REDUCING` the run
 * drains, which lets work in progress finish, and at a higher level it stops. A halt of only some
 * agents suspends those agents. The process supervisor kills the processes; this module informs the
 * run's actor so that interrupted work can continue later.
 *
 * After a resume, `StagedAgents` admits 10 %, then 50 %, then 100 % of the agents that the halt
 * stopped. It halts again if an agent fails or the agents are slow.
 */
import { setTimeout as timeout } from 'node:timers/promises';
import { abortsWork } from '../../core/protocol/halts/halt-levels.ts';
import { stageConcurrency, ResumeStage } from '../../core/host/index.ts';
import { haltId } from '../../core/protocol/index.ts';
import {
  type HaltRegister,
  type HaltWatch,
  type Operator,
  watchHalts,
} from '../../runtime/embedded/index.ts';

const SLOT_POLL_MS = 50; // how often a waiting agent checks for a free slot
// A stage is too slow above this multiple of the p95 duration of earlier agents.
const SLOWDOWN_FACTOR_MAX = 2;
const SAMPLES_MIN = 5; // the number of durations needed to compute that p95

export interface HaltableRun {
  drain(why: string): Promise<void>;
  kill(why: string): Promise<void>;
  /**
   * Suspends the agents in `scopes`: the scopes of all active halts that cover only a part of the
   * run.
   */
  hold(scopes: readonly string[]): Promise<void>;
}

/**
 * Watches the halt record at `path` and applies its halts to a run. Active halts have been read
 * when this returns. A halt is acknowledged once the run's actor has durably recorded it.
 */
export function watchRun(
  path: string,
  run: string,
  scopes: readonly string[],
  control: HaltableRun,
): HaltWatch {
  // The scope of each halt that covers only a part of the run, by halt id.
  const partialHalts = new Map<string, string>();
  const unconfirmed = new Set<string>();
  // Tracks a halt until the run's actor has applied it (`applied`). Until then, the returned name
  // stays in `unconfirmed`. The halt's acknowledgement lists the stopped work under that name.
  const track = (id: string, applied: Promise<void>): readonly string[] => {
    const name = `new work (${id})`;
    unconfirmed.add(name);
    // A rejection means that the run has already ended, so nothing is left to stop in that case
    // either.
    const confirm = (): void => void unconfirmed.delete(name);
    applied.then(confirm, confirm);
    return [name];
  };
  const hold = (): Promise<void> => control.hold([...new Set(partialHalts.values())]);
  // The callbacks:
  // - `halt` is called for a new halt. `whole` means that it covers the entire run.
  // - `left` returns the work that has not stopped yet.
  // - `over` is called when a halt is lifted.
  //
  // With `answers: 'ease'`, this host acknowledges only halts that block new work. The supervisor
  // acknowledges those that kill.
  return watchHalts(
    { path, who: `host run/${run}`, scopes, answers: 'ease' },
    {
      halt({ id, scope, level, by, reason, whole }) {
        const why = `${id} (${level} ${scope}) by ${by}${reason === '' ? '' : `: ${reason}`}`.slice(
          0,
          500,
        );
        if (whole) return track(id, abortsWork({ level }) ? control.kill(why) : control.drain(why));
        partialHalts.set(id, scope);
        return track(id, hold());
      },
      left: (names) => names.filter((name) => unconfirmed.has(name)),
      over({ id }) {
        // The run has ended; its next session reads the active halts itself.
        if (partialHalts.delete(id)) hold().catch(() => {});
      },
      // Called if the record is unreadable; the supervisor then stops the agents by itself.
      blind() {},
    },
  );
}

interface Stage {
  /** The percentage of agents that may run in this stage. */
  readonly share: number;
  /** Decides from the agents' outcomes whether to stay in this stage, advance or halt again. */
  readonly gate: ResumeStage;
  /** The number of running agents that started in this stage or an earlier one. */
  readonly running: { count: number };
}

export interface StagedOptions {
  /** True if the caller aborts every waiting agent that a halt covers. */
  readonly cancelsOnHalt?: boolean;
  readonly register: HaltRegister;
  /**
   * If the resume of a global halt fails here, only this scope is halted again, such as `run/12` or
   * `mesh`.
   */
  readonly scope: string;
  /** The scopes that cover all of these agents, including `global`. */
  readonly scopes: readonly string[];
  /**
   * When the work of these agents began. A halt that was lifted before then does not limit them.
   */
  readonly since: () => number;
  /** The number of agents that run concurrently when no staged resume is in progress. */
  readonly full: number;
  /**
   * How many agents the machine can run at the moment, given the other runs on it. Default:
   * unlimited.
   */
  readonly places?: () => number;
  readonly operator: () => Operator;
  /** The durations of the agents that succeeded, in milliseconds. */
  readonly durations: () => readonly number[];
  /** Waits between checks for a slot. Default: a real timer. */
  readonly pause?: (ms: number, signal: AbortSignal) => Promise<unknown>;
}

/**
 * Starts agents when both the machine and the current resume stage have a free slot. Their outcomes
 * decide the next stage.
 */
export class StagedAgents {
  readonly #options: StagedOptions;
  /** The current stage of each unfinished resume, by the epoch (sequence number) of its halt. */
  readonly #stages = new Map<number, Stage>();
  readonly #running = { count: 0 };
  /** The epochs of the halts whose resume has failed. Only the first failure writes a new halt. */
  readonly #failedResumes = new Set<number>();

  constructor(options: StagedOptions) {
    this.#options = options;
  }

  /**
   * Waits for a slot, runs `agent`, and counts its outcome towards the current stage. Rejects if
   * `signal` aborts the wait.
   *
   * `scopes` are the agent's own scopes. `isSuccess` returns whether a result is a success, or null
   * to ignore it. `onWait` receives the reason for waiting, and then '' just before an agent that
   * has waited starts.
   */
  async runWhenAdmitted<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    agent: () => Promise<T>,
    isSuccess: (value: T) => boolean | null,
    onWait: (why: string) => Promise<void> = async () => {},
  ): Promise<T> {
    const { pause = realPause } = this.#options;
    const allScopes = [...this.#options.scopes, ...scopes];

    let reportedReason = '';
    // When a halt kills agents, their slots become free. An agent that is waiting must not take
    // such a slot if the same halt is about to cancel it, because it would be charged for a useless
    // start.
    const waitReason = (): string =>
      reportedReason !== '' && this.#willBeCancelled(allScopes)
        ? reportedReason
        : this.#waitReason(allScopes);
    for (let why = waitReason(); why !== ''; why = waitReason()) {
      if (why !== reportedReason) await onWait(`waits for its turn: ${(reportedReason = why)}`);
      await pause(SLOT_POLL_MS, signal);
    }

    const found = this.#currentStage(allScopes);
    const began = performance.now();
    const onAgentEnded = (succeeded: boolean): void => {
      if (found === null) return;
      // The supervisor may have killed the agent for a halt that this process has not seen yet.
      // That does not count as a failure.
      const isStopped =
        signal.aborted ||
        this.#options.register.read().inForce(['global', ...allScopes]).length > 0;
      if (succeeded || !isStopped) {
        this.#recordOutcome(found.names, found.stage, succeeded, performance.now() - began);
      }
    };

    // The agent takes a slot of the machine and, during a staged resume, one of the current stage.
    const counts = found === null ? [this.#running] : [this.#running, found.stage.running];
    for (const each of counts) each.count += 1;

    try {
      if (reportedReason !== '') await onWait('');
      signal.throwIfAborted();
      const value = await agent();
      const succeeded = isSuccess(value);
      if (succeeded !== null) onAgentEnded(succeeded);
      return value;
    } catch (error) {
      onAgentEnded(false);
      throw error;
    } finally {
      for (const each of counts) each.count -= 1;
    }
  }

  /** Whether an agent with these scopes would start at once. */
  hasSlot(scopes: readonly string[]): boolean {
    return this.#waitReason([...this.#options.scopes, ...scopes]) === '';
  }

  /** Whether a staged resume limits the agents with these scopes. */
  isStaged(scopes: readonly string[]): boolean {
    return this.#currentStage([...this.#options.scopes, ...scopes]) !== null;
  }

  #willBeCancelled(scopes: readonly string[]): boolean {
    const { cancelsOnHalt = false, register } = this.#options;
    return cancelsOnHalt && register.read().inForce(scopes).some(abortsWork);
  }

  /** Returns why an agent with these scopes has to wait, or '' if it can start. */
  #waitReason(scopes: readonly string[]): string {
    const { full, places = () => Infinity } = this.#options;
    const found = this.#currentStage(scopes);
    if (found !== null && found.stage.running.count >= stageConcurrency(found.stage.share, full)) {
      return `after ${haltId(found.names)}, agents resume in stages (now ${found.stage.share} %)`;
    }
    return this.#running.count >= places()
      ? `this machine has capacity for ${places()} at a time`
      : '';
  }

  /**
   * Records an agent's outcome, and writes the order for the next stage or a new halt if one is
   * due. In an order, `names` is the epoch of the halt that is being resumed.
   */
  #recordOutcome(
    haltedEpoch: number,
    { share, gate }: Stage,
    isSuccess: boolean,
    durationMs: number,
  ): void {
    if (this.#failedResumes.has(haltedEpoch)) return;
    const stageDecision = gate.ended(isSuccess, durationMs);
    if (stageDecision === 'stay') return;
    const { register, scope: ownScope } = this.#options;
    const id = haltId(haltedEpoch);
    const operator = this.#options.operator();
    const { scope } = register.read().halt(haltedEpoch)!;
    const common = { by: `${operator.name} for ${ownScope}`, at: Date.now(), scope } as const;
    if (stageDecision === 'next') {
      const next = share === 10 ? 50 : 100;
      const reason = `${share} % of ${id} went well`;
      register.append(
        { ...common, kind: 'stage', level: null, names: haltedEpoch, share: next, reason },
        operator.sign,
      );
    } else {
      this.#failedResumes.add(haltedEpoch);
      const what = isSuccess ? 'agents became slow' : 'an agent failed';
      // If the resumed halt was global, halt only `options.scope`: other runs may be healthy, and a
      // global halt is an operator's decision.
      const scopeToHalt = scope === 'global' ? ownScope : scope;
      const reason = `${what} at ${share} % of the resume of ${id}`;
      register.append(
        {
          ...common,
          scope: scopeToHalt,
          kind: 'halt',
          level: 'HALTED',
          names: null,
          share: 0,
          reason,
        },
        operator.sign,
      );
    }
  }

  /**
   * The resume stage that applies to these scopes, or null. `names` is the epoch of the halt that
   * is being resumed.
   */
  #currentStage(
    scopes: readonly string[],
  ): { readonly names: number; readonly stage: Stage } | null {
    const { share, names } = this.#options.register.read().stage(scopes, this.#options.since());
    if (names === null) return null;
    const present = this.#stages.get(names);
    if (present?.share === share) return { names, stage: present };
    const places = stageConcurrency(share, this.#options.full);
    const stage = {
      share,
      gate: new ResumeStage({ places, p95MsMax: this.#durationLimitMs() }),
      running: present?.running ?? { count: 0 },
    };
    this.#stages.set(names, stage);
    return { names, stage };
  }

  #durationLimitMs(): number | null {
    const sorted = this.#options.durations().toSorted((a, b) => a - b);
    return sorted.length < SAMPLES_MIN
      ? null
      : SLOWDOWN_FACTOR_MAX * sorted[Math.ceil(sorted.length * 0.95) - 1]!;
  }
}

function realPause(ms: number, signal: AbortSignal): Promise<void> {
  return timeout(ms, undefined, { signal });
}
