/** `skein logs [run] [task] [--follow]`: what each agent said and did. It reads files only, from any terminal. */
import type { Fleet } from '../../../../operations/repo/index.ts';
import { listHosts } from '../../../../platform/home-hosts.ts';
import type { Outcome, Problem } from '../../../../platform/index.ts';
import { findHost, unknownHost } from '../../home/host-names.ts';
import type { RunReading } from '../../../../features/run/index.ts';
import { storedOutput } from '../../../../features/run/stored-output.ts';
import { RunTranscripts, type Transcript, type TranscriptEvent } from '../../../../features/run/transcripts.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import { openState } from '../../../shared/home.ts';
import { chosenRun, type ExitCode, fail, runNumber, styleOf, type Surface, wantsJson } from '../../../shared/surface.ts';
import { outcomeText } from '../../../shared/summary-text.ts';
import { clean } from '../../../shared/terminal.ts';
import { eventLines } from '../transcript-text.ts';

const POLL_MS = 250;
const SWEEP_POLLS = 8; // how often transcripts that have ended are looked at
const TASKS_LISTED = 20;

interface Selection {
  readonly reading: RunReading;
  /** Null = every task. */
  readonly task: string | null;
}

interface Attempt extends Transcript {
  /** Null when it is not known yet. */
  readonly outcome: string | null;
  /** What the events lack, or why there are none. */
  readonly note: string | null;
}

/** Prints one attempt at a time: the transcripts of a whole run may not fit in memory. */
interface Printer {
  attempt(attempt: Attempt): void;
  end(): void;
}

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const selected = await select(here.value, flags.words);
  if (!selected.ok) return withoutRun(here.value, selected.problem, flags, surface);
  if (flags.text('last') !== null)
    return fail(surface, json, usage('--last applies to a fleet or flow, not to a run', 'skein logs FLEET --last N').problem);
  const { reading, task } = selected.value;
  const { run } = reading.view.run.spec;
  const follows = flags.on('follow');
  const printer = !json
    ? textPrinter(surface, selected.value, flags.on('full'))
    : follows
      ? linePrinter(surface, run)
      : documentPrinter(surface, run, task);
  const transcripts = new RunTranscripts(here.value.repository, run);
  for await (const attempt of attemptsSoFar(here.value.repository, selected.value, transcripts)) printer.attempt(attempt);
  if (follows) await follow(transcripts, task, printer, surface);
  printer.end();
  return 0;
}

/** The words name no run or task, so they may name a fleet or flow. `problem` says why they do not. */
async function withoutRun(fleet: Fleet, problem: Problem, flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [word, only] = flags.words;
  const { hosts } = listHosts(fleet.home);
  const flows = hosts.filter(({ realm }) => realm === 'flow');
  const named = word === undefined ? null : findHost(hosts, word);
  if (named !== null && !flows.includes(named))
    return fail(
      surface,
      json,
      usage(`${named.label} is not a fleet or flow, so it has no logs`, 'skein explain MESSAGE').problem,
    );
  if (named === null && (flows.length === 0 || (await fleet.list()).length > 0)) return fail(surface, json, problem);
  if (named === null && word !== undefined) return fail(surface, json, unknownHost(flows, word, fleet.home));
  return (await import('../../home/logs.ts')).flowLogs(fleet.home, named === null ? flows : [named], only, flags, surface);
}

/** One word names a run if there is such a run, and otherwise a task of the newest run. */
export async function select(fleet: Fleet, [first, second]: readonly string[]): Promise<Outcome<Selection>> {
  const read = async (word: string | undefined): Promise<Outcome<RunReading>> => {
    const run = await chosenRun(fleet, word);
    return run.ok ? fleet.read(run.value) : run;
  };
  if (first === undefined || second !== undefined) return withTask(await read(first), second ?? null);
  if (!runNumber(first).ok) return withTask(await read(undefined), first);
  const asRun = withTask(await read(first), null);
  if (asRun.ok || asRun.problem.kind !== 'usage') return asRun;
  const asTask = withTask(await read(undefined), first);
  return asTask.ok ? asTask : asRun;
}

function withTask(found: Outcome<RunReading>, task: string | null): Outcome<Selection> {
  if (!found.ok) return found;
  const { run, tasks } = found.value.view;
  const ids = tasks.map(({ spec }) => spec.id);
  if (task === null || ids.includes(task)) return { ok: true, value: { reading: found.value, task } };
  const { problem } = usage(`run ${run.spec.run} has no task "${task}"${hint(task, ids)}`, `skein status ${run.spec.run}`);
  const more = ids.length > TASKS_LISTED ? ` and ${ids.length - TASKS_LISTED} more` : '';
  const details = ids.length === 0 ? [] : [`its tasks: ${ids.slice(0, TASKS_LISTED).join(', ')}${more}`];
  return { ok: false, problem: { ...problem, details } };
}

async function* attemptsSoFar(
  repository: string,
  { reading, task: wanted }: Selection,
  transcripts: RunTranscripts,
): AsyncGenerator<Attempt> {
  const { view, state } = reading;
  const rebuild = storedOutput(repository, view);
  for (const task of view.tasks.filter(({ spec }) => wanted === null || spec.id === wanted))
    for (const attempt of task.attempts) {
      const { fence, agent } = attempt;
      const key = { task: task.spec.id, fence };
      const isRunning = attempt.outcome === 'running' && state === 'live';
      const outcome = attempt.outcome === 'running' && !isRunning ? 'interrupted' : attempt.outcome;
      const own = transcripts.read(key, agent);
      if (own !== null && own.events.length > 0) {
        const isCut = !isRunning && own.events.at(-1)?.type !== 'end';
        yield { ...own, outcome, note: isCut ? 'the transcript is incomplete: Skein was killed or the disk was full' : null };
      } else if (isRunning) yield { ...key, role: 'agent', agent, outcome, events: [], note: null };
      // oxlint-disable-next-line no-await-in-loop -- one attempt in memory at a time
      else yield { ...key, role: 'agent', agent, outcome, ...(await rebuild(task, attempt)) };
      const review = transcripts.read({ ...key, role: 'reviewer' }, view.run.spec.reviewer?.name ?? '');
      if (review !== null) yield { ...review, outcome, note: null };
    }
}

/** Returns when no process works on the run any more. */
async function follow(transcripts: RunTranscripts, task: string | null, printer: Printer, surface: Surface): Promise<void> {
  for (let polls = 0, isLive = true; isLive; polls++) {
    isLive = transcripts.isLive(); // before reading, so that the last events are not missed
    for (const transcript of transcripts.readNew(task, !isLive || polls % SWEEP_POLLS === 0))
      printer.attempt({ ...transcript, outcome: null, note: null });
    if (!isLive) break;
    // oxlint-disable-next-line no-await-in-loop -- polling
    await new Promise<void>((resolve) => {
      const stop = surface.every(POLL_MS, () => resolve(stop()));
    });
  }
}

function withIsoTime({ task: _task, ...event }: TranscriptEvent): object {
  return { ...event, at: new Date(event.at).toISOString() };
}

function documentPrinter({ stdout }: Surface, run: string, task: string | null): Printer {
  const head = `{"schema":"skein.logs.v1","run":${JSON.stringify(run)},"task":${JSON.stringify(task)},"attempts":[`;
  let count = 0;
  return {
    attempt: ({ events, ...rest }) =>
      stdout.write(`${count++ === 0 ? head : ','}\n${JSON.stringify({ ...rest, events: events.map(withIsoTime) }, null, 2)}`),
    end: () => stdout.write(`${count === 0 ? head : '\n'}]}\n`),
  };
}

function linePrinter(surface: Surface, run: string): Printer {
  return {
    attempt: ({ task, fence, role, agent, events, note }) => {
      const noted =
        note === null ? events : [...events, { at: events.at(-1)?.at ?? surface.now(), type: 'truncated' as const, text: note }];
      const line = (event: TranscriptEvent): string =>
        `${JSON.stringify({ schema: 'skein.log-event.v1', run, task, fence, role, agent, ...withIsoTime(event) })}\n`;
      surface.stdout.write(noted.map(line).join(''));
    },
    end: () => {},
  };
}

function textPrinter(surface: Surface, { reading, task: wanted }: Selection, full: boolean): Printer {
  const began = new Map<string, number>();
  let current = '';
  return {
    attempt: ({ task, fence, role, agent, outcome, events, note }) => {
      const style = styleOf(surface, surface.stdout);
      const key = `${role}/${fence}/${task}`;
      const since = began.get(key) ?? events[0]?.at;
      if (since !== undefined) began.set(key, since);
      const about = [
        role === 'reviewer' ? `reviewer ${agent}` : agent,
        role === 'reviewer' ? '' : outcomeText(outcome ?? ''),
      ].join('  ');
      const heading = `${style.paint('strong', `${clean(task)}#${fence}`)}  ${style.paint('dim', clean(about).trimEnd())}`;
      const lines = [
        ...(key === current ? [] : current === '' ? [heading] : ['', heading]),
        ...events.flatMap((event) => eventLines(event, since!, full, style)),
        ...(note === null ? [] : [style.paint('dim', `  ${clean(note)}`)]),
      ];
      current = key;
      surface.stdout.write(lines.map((line) => `${line}\n`).join(''));
    },
    end: () => {
      const where = `${wanted === null ? '' : `task ${clean(wanted)} of `}run ${reading.view.run.spec.run}`;
      if (current === '') surface.stdout.write(`No agent has worked on ${where}.\n`);
    },
  };
}
