/**
 * Follows the transcripts of a run's attempts, to show what each agent is doing now and what it
 * last said. An attempt can have two transcripts: that of the agent that does the task, and that of
 * the agent that reviews its change.
 */
import { withRunningLanes } from '../../features/runs/projection.ts';
import type { RunView } from '../../features/runs/index.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import { RunTranscripts, type TranscriptEvent } from '../../features/runs/history/transcripts.ts';
import { clean, clip, type Style, symbol } from './terminal.ts';

/** The current activity in one attempt at a task. */
export interface Activity {
  readonly task: string;
  /** The attempt's number, under its name in the JSON output. */
  readonly fence: number;
  readonly role: 'agent' | 'reviewer';
  /**
   * The agent's latest tool call, denied tool call, retry or error. Null before the first one, and
   * after the agent has ended.
   */
  readonly doing: string | null;
  /** The agent's last message. For a script, it is the last line printed. */
  readonly said: string | null;
}

/**
 * One thing that an agent did, such as a message or a tool call, for the progress events of
 * `skein run`.
 */
export interface AgentStep extends Pick<Activity, 'task' | 'fence' | 'role'> {
  readonly kind: string;
  readonly tool: string | null;
  readonly text: string;
}

const TEXT_MAX = 500; // `skein logs` has the rest
const STEP_TYPES: ReadonlySet<string> = new Set([
  'message',
  'tool-call',
  'denial',
  'retry',
  'error',
  'truncated',
]);

/**
 * Tracks the activity of all tasks of one run. The caller calls `poll` repeatedly with the run's
 * current records.
 */
export class ActivityWatch {
  readonly #transcripts: RunTranscripts;
  /**
   * The state of each task, by id. `record` is the task as of the last poll. `trackers` read the
   * transcripts of its attempts, by their numbers, and are null once an attempt has ended.
   */
  readonly #tasks = new Map<
    string,
    { record: work.TaskRecord | null; trackers: Map<number, Tracker[] | null> }
  >();
  #isFirst = true;

  constructor(repository: string, run: string) {
    this.#transcripts = new RunTranscripts(repository, run);
  }

  /**
   * Reads the transcripts, and returns the steps since the last call. The first call only catches
   * up, and returns none.
   */
  poll({ run, tasks }: RunView): AgentStep[] {
    const steps: AgentStep[][] = [];
    const roles =
      run.spec.reviewer === undefined ? (['agent'] as const) : (['agent', 'reviewer'] as const);
    for (const task of tasks) {
      if (task.attempts.length === 0) continue;
      const { id } = task.spec;
      const tracked = this.#tasks.get(id) ?? {
        record: null,
        trackers: new Map<number, Tracker[] | null>(),
      };
      this.#tasks.set(id, tracked);
      // An unchanged task without a running agent cannot have new events.
      if (tracked.record === task && !withRunningLanes(task).some(hasProcess)) continue;
      tracked.record = task;
      for (const { fence: attemptNumber, outcome } of task.attempts) {
        const known = tracked.trackers.get(attemptNumber);
        if (known === null) continue;
        // The first poll skips the transcripts of attempts that have already ended.
        const isRead = !this.#isFirst || outcome === 'running';
        const trackers = isRead
          ? (known ??
            roles.map(
              (role) => new Tracker({ task: id, fence: attemptNumber, role }, this.#transcripts),
            ))
          : [];
        for (const tracker of trackers) steps.push(tracker.read());
        tracked.trackers.set(attemptNumber, outcome === 'running' ? trackers : null);
      }
    }
    const newSteps = this.#isFirst ? [] : steps.flat();
    this.#isFirst = false;
    return newSteps;
  }

  /**
   * A task's activity as of the last `poll`. Null if no agent is working on it, or the agent has
   * printed nothing yet.
   */
  forTask(task: work.TaskRecord): Activity | null {
    if (!hasProcess(task)) return null;
    // The reviewer's tracker comes last, so it takes over once it has events.
    const trackers = this.#tasks.get(task.spec.id)?.trackers.get(task.attempts.at(-1)!.fence);
    const activity = trackers?.findLast(({ hasEvents }) => hasEvents)?.activity;
    return activity === undefined || (activity.doing === null && activity.said === null)
      ? null
      : activity;
  }
}

/** Formats an activity as one line that is safe to print in a terminal. */
export function activityText({ role, doing, said }: Activity, style: Style): string {
  const shortened =
    doing === null || said === null
      ? doing
      : clip(style, clean(doing), Math.floor(style.width / 2));
  const parts = [shortened, said === null ? null : `"${said}"`].filter((part) => part !== null);
  return clean(
    `${role === 'reviewer' ? 'reviewer: ' : ''}${parts.join(` ${symbol(style, 'between')} `)}`,
  );
}

/**
 * Whether an agent may be running for the task. In the state `vetting`, its change is being
 * evaluated or reviewed.
 */
function hasProcess({ state }: work.TaskRecord): boolean {
  return state === 'working' || state === 'vetting';
}

/** Reads one transcript incrementally, and keeps `activity` up to date. */
class Tracker {
  readonly #read: () => readonly TranscriptEvent[];
  #hasMessage = false;
  activity: Activity;
  hasEvents = false;

  constructor(key: Pick<Activity, 'task' | 'fence' | 'role'>, transcripts: RunTranscripts) {
    this.#read = transcripts.watch({ task: key.task, attemptNumber: key.fence, role: key.role });
    this.activity = { ...key, doing: null, said: null };
  }

  /**
   * Reads the new events, and returns them as steps. Among the new plain output (stdout and
   * stderr), only the last line becomes a step, so that a noisy script does not flood the progress
   * events.
   */
  read(): AgentStep[] {
    const events = this.#read();
    this.hasEvents ||= events.length > 0;
    const { task, fence: attemptNumber, role } = this.activity;
    const lastPlain = events.findLast(({ type }) => type === 'stdout' || type === 'stderr');
    return events.flatMap((event) => {
      if (event.type === 'end') this.activity = { ...this.activity, doing: null };
      if (event !== lastPlain && !STEP_TYPES.has(event.type)) return [];
      const whole = event.text.trim();
      const line =
        event === lastPlain
          ? whole.slice(Math.max(whole.lastIndexOf('\n'), whole.lastIndexOf('\r')) + 1)
          : whole;
      // `\p{Cs}` removes half of a surrogate pair that the cut has split.
      const text =
        line.length > TEXT_MAX ? `${line.slice(0, TEXT_MAX - 3).replace(/\p{Cs}$/u, '')}...` : line;
      this.#updateActivity(event, text);
      return [
        { task, fence: attemptNumber, role, kind: event.type, tool: event.tool ?? null, text },
      ];
    });
  }

  /**
   * Updates `activity` from an event. Plain output counts as the last message only until the agent
   * has sent a real message.
   */
  #updateActivity({ type, tool }: TranscriptEvent, text: string): void {
    const isPlain = type === 'stdout' || type === 'stderr';
    if (isPlain && this.#hasMessage) return;
    this.#hasMessage ||= type === 'message';
    const prefix = type === 'tool-call' ? '' : `${type === 'denial' ? 'denied' : type}: `;
    const doing = `${prefix}${tool === undefined ? '' : `${tool} `}${text}`;
    this.activity = {
      ...this.activity,
      ...(isPlain || type === 'message' ? { said: text } : { doing }),
    };
  }
}
