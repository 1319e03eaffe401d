/**
 * Follows a run until it ends, and prints its summary. Progress is a live display on a terminal,
 * and otherwise one JSON line per event. The first Ctrl-C lets running tasks finish, and the second
 * stops at once. SIGTERM and SIGHUP stop at once too, and the run can be resumed.
 */
import type { Runs } from '../../../operations/repo/index.ts';
import type { LiveRun, Prepared, RunView } from '../../../features/runs/index.ts';
import { Notifier } from '../../../features/runs/delivery/notifications.ts';
import { ActivityWatch } from '../../shared/agent-activity.ts';
import { eventsBetween, eventWriter, newsEvent, planEvent, withSteps } from './events.ts';
import { preamble } from './plan-text.ts';
import {
  type Details,
  frame,
  type ProbeProgress,
  newsBetween,
  newsLines,
  Painter,
  ROWS_MAX,
} from './progress.ts';
import { runReportLines } from './report.ts';
import { traceSession } from './trace.ts';
import { isAttended } from '../questions.ts';
import { keepReport } from '../../report/write.ts';
import { summarise, estimateSwarm } from '../../shared/summary.ts';
import {
  emit,
  type ExitCode,
  fail,
  streamStyle,
  type Surface,
  wantsPipedText,
} from '../../shared/surface.ts';
import { dismissedTasks } from '../../../features/runs/delivery/dismissals.ts';
import { readChangeSizes } from '../../../features/runs/history/task-change.ts';
import { READY } from '../../../features/runs/contracts/stored-names.ts';

export interface RunDisplay {
  /** Shows the plan, before anything that costs money is started. */
  plan(prepared: Prepared): void;
  /** The notes that `plan` has shown as text, which the summary does not repeat. */
  readonly shownNotes: ReadonlySet<string>;
  /**
   * Shows progress until the run ends, and resolves with its final state. `activity` reports what
   * the agents are doing.
   */
  follow(live: LiveRun, activity: ActivityWatch): Promise<RunView>;
}

const FINDINGS_SHOWN = 3; // per kind during the run; the final report has more
const KEEP_ALIVE_MS = 60_000;
// How often the clock and the agents' steps are refreshed; other changes are shown at once.
const CLOCK_MS = 250;

export function createRunDisplay(surface: Surface, json: boolean): RunDisplay {
  return surface.stderr.isTTY || (!json && wantsPipedText(surface))
    ? terminalDisplay(surface)
    : eventDisplay(surface);
}

function eventDisplay(surface: Surface): RunDisplay {
  const write = eventWriter(
    (line) => surface.stderr.write(line),
    () => surface.now(),
  );
  return {
    shownNotes: new Set(),
    plan: (prepared) => {
      if (prepared.spec.tasks.length > 0) write(null, planEvent(prepared));
      for (const text of prepared.notes) write(null, { type: 'note', text });
    },
    follow: (live, activity) => {
      let before: RunView | null = null;
      const show = (view: RunView): void => {
        for (const event of withSteps(eventsBetween(before, view), activity.poll(view))) {
          write(live.run, event);
        }
        before = view;
      };
      const stopListening = live.onNews((news) => {
        if (news.kind !== 'progress') write(live.run, newsEvent(news));
      });
      const stop = surface.every(CLOCK_MS, () => {
        if (before !== null) {
          for (const event of withSteps([], activity.poll(before))) write(live.run, event);
        }
      });
      return followUntilEnd(live, surface, show, (text) =>
        write(live.run, { type: 'note', text }),
      ).finally(() => {
        stop();
        stopListening();
      });
    },
  };
}

function terminalDisplay(surface: Surface): RunDisplay {
  const style = streamStyle(surface, surface.stderr);
  const shownNotes = new Set<string>();
  return {
    shownNotes,
    plan: (prepared) => {
      const lines = preamble(prepared, style);
      for (const line of lines) surface.stderr.write(`${line}\n`);
      if (lines.length > 0) for (const note of prepared.notes) shownNotes.add(note);
    },
    follow: async (live, activity) => {
      const painter = new Painter((text) => surface.stderr.write(text));
      // What happened in an earlier session is not news.
      let before: RunView | null = live.view().run.sittings > 1 ? live.view() : null;
      const progress: ProbeProgress = new Map();
      // Read the terminal size each time, because it may have been resized.
      const show = (view: RunView, permanentLines: readonly string[] = []): void => {
        const currentStyle = streamStyle(surface, surface.stderr);
        const linesMax = surface.stderr.rows - 4;
        const rows = Math.min(ROWS_MAX, linesMax);
        activity.poll(view);
        const details: Details = { of: (task) => activity.forTask(task), linesMax };
        // A pipe cannot be redrawn, and below 40 columns every line would wrap. Only the permanent
        // lines are printed then.
        const canRedraw = surface.stderr.isTTY && surface.stderr.columns >= 40;
        const lines = canRedraw
          ? frame(view, surface.now(), currentStyle, rows, progress, details)
          : [];
        painter.paint([...newsBetween(before, view, currentStyle), ...permanentLines], lines);
        before = view;
      };
      const stop = surface.every(CLOCK_MS, () => show(live.view()));
      // "News" is what a run reports before it commits: check verdicts, findings and probe
      // progress. `said` counts the findings of each kind, so that only the first few are printed.
      // Verdicts get the kind '', and are always printed.
      const said = new Map<string, number>();
      const stopListening = live.onNews((news) => {
        if (news.kind === 'progress') {
          return void progress.set(news.probe, `${news.done} of ${news.of}`);
        }
        const kind = news.kind === 'finding' ? `${news.probe}/${news.finding.kind}` : '';
        const count = (said.get(kind) ?? 0) + 1;
        said.set(kind, count);
        if (kind === '' || count <= FINDINGS_SHOWN) {
          show(live.view(), newsLines(news, streamStyle(surface, surface.stderr)));
        }
      });
      try {
        return await followUntilEnd(live, surface, show, (text) => show(live.view(), [text]));
      } finally {
        stop();
        stopListening();
        painter.clear();
      }
    },
  };
}

/**
 * Shows every change until the run ends. The first Ctrl-C drains the run, which lets running tasks
 * finish. A second Ctrl-C or any other signal kills it.
 */
async function followUntilEnd(
  live: LiveRun,
  surface: Surface,
  show: (view: RunView) => void,
  printNote: (text: string) => void,
): Promise<RunView> {
  let interrupts = 0;
  const stopListening = surface.onSignal((signal) => {
    if (signal !== 'SIGINT') {
      printNote(`${signal}: stopping; continue with skein resume ${live.run}`);
      live.kill();
      return;
    }
    interrupts += 1;
    if (interrupts === 1) {
      printNote(
        'finishing running tasks and starting no new ones; press Ctrl-C again to stop immediately',
      );
      live.drain();
    } else {
      printNote(`stopping immediately; continue with skein resume ${live.run}`);
      live.kill();
    }
  });
  const unsubscribe = live.onChange(show);
  if ((live.address ?? null) !== null) {
    printNote(`metrics and health: ${live.address}/metrics, /healthz, /readyz`);
  }
  // Keeps the process alive even if the run holds nothing open.
  const stopKeepAlive = surface.every(KEEP_ALIVE_MS, () => {});
  try {
    show(live.view());
    const last = await live.ended;
    show(last);
    return last;
  } finally {
    stopKeepAlive();
    unsubscribe();
    stopListening();
  }
}

/**
 * Follows a run to its end, saves its HTML report, prints its summary and returns its exit code. It
 * also exports the run's trace, and sends notifications to the target in `SKEIN_NOTIFY`.
 *
 * With `failOnOpen`, failing checks and the unfinished tasks that Skein found affect the exit code
 * too.
 */
export async function superviseRun(
  live: LiveRun,
  display: RunDisplay,
  surface: Surface,
  options: {
    fleet: Runs;
    json: boolean;
    failOnOpen: boolean;
    agentsFound: Prepared['agentsFound'];
    notes: readonly string[];
  },
): Promise<ExitCode> {
  const { fleet: runs } = options;
  const exportTrace = traceSession(live.view(), surface);
  const target = surface.env['SKEIN_NOTIFY'] ?? '';
  const notifier = target === '' ? null : new Notifier(runs.repository, live.run, target);
  if (notifier !== null) live.onChange((changed) => notifier.update(changed));
  let view: RunView;
  try {
    view = await display.follow(live, new ActivityWatch(runs.repository, live.run));
  } catch (error) {
    const what = `run ${live.run} failed: ${(error as Error).message}`;
    const next = `finished changes are kept; continue with skein resume ${live.run}`;
    return fail(surface, options.json, { kind: 'refused', what, details: [], next });
  }
  const { failOnOpen, agentsFound } = options;
  const workingTreeChanges = (await live.meanwhile()).map(
    (change) => `changed in your working tree during the run: ${change}`,
  );
  const activeHalts = view.run.phase === 'stopped' ? await runs.halts() : null;
  const halts = activeHalts?.ok === true ? activeHalts.value : [];
  notifier?.update(view);
  const notes = [
    ...options.notes,
    ...(notifier === null ? [] : await closeNotifier(notifier, runs, live.run)),
    ...uncheckedWarning(view),
    ...workingTreeChanges,
    ...(await exportTrace(view)),
  ];
  // Estimates whether concurrent agents would speed up the tasks that the run found.
  const swarm = await estimateSwarm(view);
  const common = {
    versions: surface.versions,
    now: surface.now(),
    failOnOpen,
    agentsFound,
    notes,
    swarm,
  };
  const ended = summarise(view, {
    ...common,
    interrupted: false,
    halts,
    sizes: await readChangeSizes(runs.repository, view),
    dismissed: await dismissedTasks(runs.repository, view),
  });
  const savedReport = await keepReport(runs, ended, view, surface);
  const summary = {
    ...ended,
    report: savedReport.path,
    notes: [...ended.notes, ...(savedReport.note === null ? [] : [savedReport.note])],
  };
  emit(surface, options.json, summary, (style) =>
    runReportLines(summary, style, display.shownNotes),
  );
  if (
    summary.exit.code === 4 &&
    view.run.reason === 'baseline-failed' &&
    !options.json &&
    isAttended(surface)
  ) {
    await (await import('./leave-out-job.ts')).offerToLeaveOutJobs(view, surface);
  }
  return summary.exit.code as ExitCode;
}

async function closeNotifier(notifier: Notifier, runs: Runs, run: string): Promise<string[]> {
  const { recordNotifications } = await import('../../../operations/repo/open.ts');
  return [...(await notifier.close()), ...(await recordNotifications(runs, run, notifier.sent))];
}

/**
 * Warns if changes became ready although nothing passed at the start, not even a single test. The
 * checks could then not have detected a regression.
 */
function uncheckedWarning({ run, tasks }: RunView): string[] {
  if (run.baseline === null || run.landed === 0) return [];
  if (run.baseline.verdicts.some(({ status, passed }) => status === 'green' || passed > 0)) {
    return [];
  }
  const hasPassed = tasks.some(
    ({ state, verdicts }) => state === READY && verdicts.some(({ status }) => status === 'green'),
  );
  if (run.baseline.verdicts.length === 0 && hasPassed) {
    return ['the checks came with the tasks themselves, so review them too'];
  }
  const why =
    run.baseline.verdicts.length === 0 ? 'no check was found' : 'no check passed at the start';
  return [`${why}, so the changes are largely unchecked; review them before you use them`];
}
