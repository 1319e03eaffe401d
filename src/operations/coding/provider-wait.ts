/**
 * Makes a supervised task wait while the provider of its agent fails. When the shared pause is
 * over, one task resumes its run as a probe, and the others sleep on without opening theirs.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { RUNNABLE } from '../../features/runs/contracts/stored-names.ts';
import { backoffMs } from '../../core/structures/retry.ts';
import { presetForAgent } from '../../features/runs/agents/io/presets/preset-table.ts';
import {
  FIRST_PAUSE_MS,
  PAUSE_MINUTES_MAX,
  type ProviderPause,
  ProviderPauses,
} from '../../features/runs/agents/io/provider-pauses.ts';
import { ATTEMPTS_MAX, type RunView, usageLimitWait } from '../../features/runs/index.ts';
import type { Progress } from './progress.ts';
import type { TaskCall } from './task-call.ts';

/** An agent program may retry for about this long before it reports an outage. */
const PROBE_MS_MAX = 180_000;
/**
 * The run that was refused last lets another go first, in case the provider fails only on its
 * requests.
 */
const YIELD_MS = 2000;
/** The attempts that a task's record keeps free for the work itself. */
const SPARE_ATTEMPTS = 25;

const CAUSES: Readonly<Record<ProviderPause['kind'], string>> = {
  login: 'refuses the login',
  quota: 'reports that the credit is used up',
  'usage-limit': 'reports a usage limit',
  'rate-limit': 'is unavailable or overloaded',
};

interface PausedAgent {
  readonly agent: work.AgentSpec;
  readonly pause: ProviderPause;
}

/** Lives for one step. */
export class ProviderWait {
  readonly #call: TaskCall;
  readonly #pauses: ProviderPauses | null;
  /** The agent that the task has last waited for. */
  #awaited: string | undefined;

  constructor(call: TaskCall) {
    const { supervisor, places } = call.workplace;
    this.#call = call;
    this.#pauses = supervisor === undefined ? null : new ProviderPauses(places.usageLimits);
  }

  /**
   * Reports the task's progress. Returns the time until which it has to sleep, or null if it may
   * continue, perhaps as the probe.
   */
  async admit(): Promise<number | null> {
    const call = this.#call;
    const current = this.#pauses?.isUsed() === true ? await call.findCurrentRun() : null;
    const first = current === null ? null : this.#firstToRetry(current.view);
    this.#awaited = first?.agent.name;
    call.progress.report(first === null ? { is: 'working' } : describePause(first));
    if (current === null || first === null) return null;

    const { agent, pause } = first;
    const { run, view } = current;
    const now = Date.now();
    if (now < retryTime(pause, run)) return retryTime(pause, run);

    this.#pauses!.write(agent, {
      ...pause,
      probe: { run, until: now + backoffMs(pause.pauses, FIRST_PAUSE_MS, PROBE_MS_MAX) },
    });
    // Each probe is an entry in the task's record. Before that is full, the task starts again, as
    // after the loss of its machine.
    if (
      view.tasks.some(
        ({ state, attempts }) =>
          state === RUNNABLE && attempts.length >= ATTEMPTS_MAX - SPARE_ATTEMPTS,
      )
    ) {
      await call.drop(run, call.state.runId!);
    }
    return null;
  }

  /**
   * Reports the progress of a session that waits for `limit`, and returns it. A probe counts as
   * waiting until it is served.
   */
  report(view: RunView, limit: ReturnType<typeof usageLimitWait>): Progress {
    const paused = this.#pausedAgents(view);
    this.#awaited = limit?.agent ?? this.#awaited;
    const awaited = paused.find(({ agent }) => agent.name === this.#awaited);

    const isReset = limit !== null && (this.#pauses === null || hasKnownReset(view, limit.agent));
    let progress: Progress = { is: 'working' };
    if (isReset) progress = { is: 'usage-limit', ...limit };
    else if (awaited !== undefined) progress = describePause(awaited);

    for (const { agent, pause } of paused) {
      if (pause.isReported === true) continue;
      this.#pauses!.write(agent, { ...pause, isReported: true });
      const { cause, detail } = describePause({ agent, pause });
      this.#call.progress.report(
        progress,
        `agent ${agent.name} is paused, because its provider ${cause}: ${detail.replaceAll('\n', ' ')}`,
      );
    }

    this.#call.progress.report(progress);
    return progress;
  }

  /**
   * If every agent that could continue the run is paused, returns the one that may be tried first.
   */
  #firstToRetry(view: RunView): PausedAgent | null {
    const paused = this.#pausedAgents(view);
    const shared = paused.map(({ agent, pause }) => ({
      ...pause,
      agent: agent.name,
      until: retryTime(pause, view.run.spec.run),
      isResetKnown: false,
    }));
    const resets = (view.run.usageLimits ?? []).filter(
      ({ isResetKnown, until }) => isResetKnown && until > Date.now(),
    );
    // At time 0, a pause that is due for a probe counts too.
    const wait = usageLimitWait(
      { ...view, run: { ...view.run, usageLimits: [...shared, ...resets] } },
      0,
    );
    return paused.find(({ agent }) => agent.name === wait?.agent) ?? null;
  }

  #pausedAgents({ run: { spec } }: RunView): PausedAgent[] {
    return [...spec.agents, ...(spec.reviewer === undefined ? [] : [spec.reviewer])].flatMap(
      (agent) => {
        const pause = this.#pauses?.read(agent) ?? null;
        return pause === null ? [] : { agent, pause };
      },
    );
  }
}

function hasKnownReset({ run }: RunView, name: string): boolean {
  return (run.usageLimits ?? []).some(({ agent, isResetKnown }) => agent === name && isResetKnown);
}

function retryTime({ until, probe, refusedRun }: ProviderPause, run: string): number {
  if (probe !== undefined) return probe.run === run ? until : probe.until;
  return refusedRun === run ? until + YIELD_MS : until;
}

function describePause({
  agent,
  pause: { kind, message },
}: PausedAgent): Extract<Progress, { is: 'provider' }> {
  const logIn = presetForAgent(agent)?.credentials ?? 'log in or set the API key';
  const remedy = {
    login: `On the service's machine, ${logIn}. A changed variable needs a restart.`,
    quota: 'Add credit, or raise the spending cap at the provider.',
    'usage-limit': 'Wait for the reset, or upgrade the plan.',
    'rate-limit': "If this lasts, check the provider's status and the service's network.",
  }[kind];
  const detail = `${message.replace(/\.?$/, '.')}\n${remedy}\nSkein tries again at least every ${PAUSE_MINUTES_MAX} minutes, and then continues by itself.`;
  return { is: 'provider', agent: agent.name, cause: CAUSES[kind], detail };
}
