/**
 * `skein logs [run] [task] [--follow]`: prints the transcripts of a run's agents. If the argument
 * names a fleet or flow instead, the command is passed on to `printLogs`. It only reads files, so
 * it works from any terminal.
 */
import type { Runs } from '../../../../operations/repo/index.ts';
import {
  chosenRun,
  newestRunWithTask,
  runNumber,
  completeTaskIds,
} from '../../../../operations/run-names.ts';
import { hostTarget } from '../../../../operations/targets.ts';
import type { Outcome } from '../../../../platform/index.ts';
import { operate } from '../../deployment.ts';
import type { RunReading } from '../../../../features/runs/index.ts';
import { storedOutput } from '../../../../migrations/features/runs/history/stored-output.ts';
import {
  RunTranscripts,
  type Transcript,
  type TranscriptEvent,
} from '../../../../features/runs/history/transcripts.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { attemptRole, byNumber } from '../../../shared/attempt-text.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import { type ExitCode, streamStyle, type Surface, wantsJson } from '../../../shared/surface.ts';
import { outcomeText } from '../../../shared/summary-text.ts';
import { clean } from '../../../shared/terminal.ts';
import { eventLines } from '../transcript-text.ts';
import { withChosenRun } from '../chosen-task.ts';

const POLL_MS = 250;
// Finished transcripts rarely grow, so they are read only on every eighth poll.
const SWEEP_POLLS = 8;
const TASKS_LISTED = 20;

interface Selection {
  readonly reading: RunReading;
  /** Null selects every task. */
  readonly task: string | null;
  /** Set if the user named no run, and the task is not in the newest. */
  readonly isEarlierRun?: true;
}

interface Attempt extends Transcript {
  /** How the attempt ended, or null if that is not known yet. */
  readonly outcome: string | null;
  /** Explains why events are incomplete or missing. */
  readonly note: string | null;
}

/** Prints one attempt at a time, because the transcripts of a whole run may not fit in memory. */
interface Printer {
  attempt(attempt: Attempt): void;
  end(): void;
}

export async function logsCommand(given: Parsed, surface: Surface): Promise<ExitCode> {
  const flags = await withChosenRun(given, surface);
  const [word = null, only] = flags.words;
  return operate(flags, surface, hostTarget(word), async (deployment) => {
    const runs = deployment.kind === 'directory' ? await deployment.runs() : null;
    const selected = runs && (await selectExactly(runs, flags.words, false));
    // Arguments that name no run, and no task of the newest run, may name a fleet or flow.
    const logs = selected?.ok === true ? null : await deployment.flowLogs(word);
    if (logs !== null) {
      return (await import('../../home/logs.ts')).printLogs(logs, only, flags, surface);
    }
    return printRun(
      runs!,
      unwrap(selected?.ok === true ? selected : await selectRunAndTask(runs!, flags.words)),
      flags,
      surface,
    );
  });
}

async function printRun(
  { repository }: Runs,
  selected: Selection,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  if (flags.text('last') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: '--last applies to a fleet or flow, not to a run',
      next: 'skein logs FLEET --last N',
    });
  }
  const { reading, task } = selected;
  const { run } = reading.view.run.spec;
  const follows = flags.on('follow');
  const printer = !json
    ? textPrinter(surface, selected, flags.on('full'))
    : follows
      ? linePrinter(surface, run)
      : documentPrinter(surface, run, task);
  if (!json) for (const line of earlierRunNote(selected)) surface.stdout.write(`${line}\n`);
  const transcripts = new RunTranscripts(repository, run);
  // People read a task with its follow-ups, whereas JSON has one round.
  const rounds = [
    task,
    ...reading.view.tasks.flatMap((other) =>
      !json && other.follows === task ? other.spec.id : [],
    ),
  ];
  for (const round of rounds) {
    for await (const attempt of attemptsSoFar(repository, { reading, task: round }, transcripts)) {
      printer.attempt(attempt);
    }
  }
  if (follows) await follow(transcripts, rounds.at(-1) ?? null, printer, surface);
  printer.end();
  return 0;
}

/**
 * Resolves `[run] [task]`. A single argument names a run if it exists, and otherwise a task, in the
 * newest run that has it.
 */
export async function selectRunAndTask(
  runs: Runs,
  words: readonly string[],
): Promise<Outcome<Selection>> {
  const completed = await completeTaskIds(runs, words.at(-2), words.slice(-1));
  return completed.ok
    ? selectExactly(runs, [...words.slice(0, -1), ...completed.value], true)
    : completed;
}

async function selectExactly(
  runs: Runs,
  [first, second]: readonly string[],
  searchesEarlierRuns: boolean,
): Promise<Outcome<Selection>> {
  const read = async (word: string | undefined): Promise<Outcome<RunReading>> => {
    const run = await chosenRun(runs, word);
    return run.ok ? runs.read(run.value) : run;
  };
  if (first === undefined || second !== undefined) {
    return withTask(await read(first), second ?? null);
  }
  const findTask = async (): Promise<Outcome<Selection>> => {
    const newest = withTask(await read(undefined), first);
    if (newest.ok || !searchesEarlierRuns) return newest;
    const run = await newestRunWithTask(runs, first);
    if (!run.ok) return run;
    if (run.value === null) return newest;
    const earlier = withTask(await read(run.value), first);
    return earlier.ok ? { ok: true, value: { ...earlier.value, isEarlierRun: true } } : earlier;
  };
  if (!runNumber(first).ok) return findTask();
  const asRun = withTask(await read(first), null);
  if (asRun.ok || asRun.problem.kind !== 'usage') return asRun;
  const asTask = await findTask();
  return asTask.ok ? asTask : asRun;
}

/** A line that names the selected run, if the user may expect another. */
export function earlierRunNote({ reading, task, isEarlierRun }: Selection): string[] {
  return isEarlierRun === true
    ? [clean(`run ${reading.view.run.spec.run} is the newest run with the task ${task}`)]
    : [];
}

function withTask(found: Outcome<RunReading>, task: string | null): Outcome<Selection> {
  if (!found.ok) return found;
  const { run, tasks } = found.value.view;
  const ids = tasks.map(({ spec }) => spec.id);
  if (task === null || ids.includes(task)) {
    return { ok: true, value: { reading: found.value, task } };
  }
  const { problem } = usage(
    `run ${run.spec.run} has no task "${task}"${hint(task, ids)}`,
    `skein status ${run.spec.run}`,
  );
  const more = ids.length > TASKS_LISTED ? ` and ${ids.length - TASKS_LISTED} more` : '';
  const details =
    ids.length === 0 ? [] : [`its tasks: ${ids.slice(0, TASKS_LISTED).join(', ')}${more}`];
  return { ok: false, problem: { ...problem, details } };
}

/**
 * Yields the recorded transcript of each selected attempt, followed by its reviewer's transcript if
 * there is one. If a finished attempt has no transcript file, one is rebuilt from the agent's
 * stored output.
 */
async function* attemptsSoFar(
  repository: string,
  { reading, task: wanted }: Selection,
  transcripts: RunTranscripts,
): AsyncGenerator<Attempt> {
  const { view, state } = reading;
  const rebuildTranscript = storedOutput(repository, view);
  for (const task of view.tasks.filter(({ spec }) => wanted === null || spec.id === wanted)) {
    for (const attempt of byNumber(task.attempts)) {
      const { fence: attemptNumber, agent } = attempt;
      const key = { task: task.spec.id, attemptNumber };
      const heading = { task: task.spec.id, fence: attemptNumber };
      const isRunning = attempt.outcome === 'running' && state === 'live';
      // An attempt that is stored as running was interrupted if no process has the run open.
      const outcome = attempt.outcome === 'running' && !isRunning ? 'interrupted' : attempt.outcome;
      const transcript = transcripts.read(key, agent);
      if (transcript !== null && transcript.events.length > 0) {
        const isIncomplete = !isRunning && transcript.events.at(-1)?.type !== 'end';
        yield {
          ...transcript,
          outcome,
          note: isIncomplete
            ? 'the transcript is incomplete: Skein was killed or the disk was full'
            : null,
        };
      } else if (isRunning) {
        yield { ...heading, role: 'agent', agent, outcome, events: [], note: null };
      } else {
        yield {
          ...heading,
          role: 'agent',
          agent,
          outcome,
          ...(await rebuildTranscript(task, attempt)),
        };
      }
      const review = transcripts.read(
        { ...key, role: 'reviewer' },
        view.run.spec.reviewer?.name ?? '',
      );
      if (review !== null) yield { ...review, outcome, note: null };
    }
  }
}

/** Prints new events until no process works on the run any more. */
async function follow(
  transcripts: RunTranscripts,
  task: string | null,
  printer: Printer,
  surface: Surface,
): Promise<void> {
  for (let polls = 0, isLive = true; isLive; polls++) {
    isLive = transcripts.isLive(); // checked before reading, so that the last events are not missed
    for (const transcript of transcripts.readNew(task, !isLive || polls % SWEEP_POLLS === 0)) {
      printer.attempt({ ...transcript, outcome: null, note: null });
    }
    if (!isLive) break;
    await new Promise<void>((resolve) => {
      const stop = surface.every(POLL_MS, () => resolve(stop()));
    });
  }
}

function withIsoTime({ task: _task, ...event }: TranscriptEvent): object {
  return { ...event, at: new Date(event.at).toISOString() };
}

/** For `--json`: writes one JSON document, piece by piece. */
function documentPrinter({ stdout }: Surface, run: string, task: string | null): Printer {
  const head = `{"schema":"skein.logs.v1","run":${JSON.stringify(run)},"task":${JSON.stringify(task)},"attempts":[`;
  let count = 0;
  return {
    attempt: ({ events, ...rest }) =>
      stdout.write(
        `${count++ === 0 ? head : ','}\n${JSON.stringify({ ...rest, events: events.map(withIsoTime) }, null, 2)}`,
      ),
    end: () => stdout.write(`${count === 0 ? head : '\n'}]}\n`),
  };
}

/** For `--json --follow`: writes one JSON line per event. */
function linePrinter(surface: Surface, run: string): Printer {
  return {
    attempt: ({ task, fence: attemptNumber, role, agent, events, note }) => {
      const eventsWithNote =
        note === null
          ? events
          : [
              ...events,
              { at: events.at(-1)?.at ?? surface.now(), type: 'truncated' as const, text: note },
            ];
      const line = (event: TranscriptEvent): string =>
        `${JSON.stringify({ schema: 'skein.log-event.v1', run, task, fence: attemptNumber, role, agent, ...withIsoTime(event) })}\n`;
      surface.stdout.write(eventsWithNote.map(line).join(''));
    },
    end: () => {},
  };
}

/**
 * For a terminal: writes a heading whenever the attempt changes, and times relative to the
 * attempt's first event.
 */
function textPrinter(
  surface: Surface,
  { reading, task: wanted }: Selection,
  full: boolean,
): Printer {
  const startTimes = new Map<string, number>();
  let currentKey = '';
  return {
    attempt: ({ task, fence: attemptNumber, role, agent, outcome, events, note }) => {
      const style = streamStyle(surface, surface.stdout);
      const key = `${role}/${attemptNumber}/${task}`;
      const since = startTimes.get(key) ?? events[0]?.at;
      if (since !== undefined) startTimes.set(key, since);
      // With `--follow`, an attempt that started after the run was read has no record here.
      const { attempts = [] } = reading.view.tasks.find(({ spec }) => spec.id === task) ?? {};
      const record = attempts.find((attempt) => attempt.fence === attemptNumber);
      const parts = [
        agent,
        record === undefined ? '' : attemptRole(record, attempts),
        outcomeText(outcome ?? '', record?.role),
      ];
      const about =
        role === 'reviewer' ? `reviewer ${agent}` : parts.filter((part) => part !== '').join('  ');
      const heading = `${style.paint('strong', `${clean(task)}#${attemptNumber}`)}  ${style.paint('dim', clean(about).trimEnd())}`;
      const lines = [
        ...(key === currentKey ? [] : currentKey === '' ? [heading] : ['', heading]),
        ...events.flatMap((event) => eventLines(event, since!, full, style)),
        ...(note === null ? [] : [style.paint('dim', `  ${clean(note)}`)]),
      ];
      currentKey = key;
      surface.stdout.write(lines.map((line) => `${line}\n`).join(''));
    },
    end: () => {
      const where = `${wanted === null ? '' : `task ${clean(wanted)} of `}run ${reading.view.run.spec.run}`;
      if (currentKey === '') surface.stdout.write(`No agent has worked on ${where}.\n`);
    },
  };
}
