/**
 * The client that the commands for a standalone mesh share. A standalone mesh is the single process of numbered agents that
 * `skein mesh up` starts. The other kind of mesh consists of a fleet's named members (`members.ts`).
 *
 * `callMesh` sends one request over the mesh's command socket. In the reply, `says` holds the lines of text to print, and `jobs`
 * lists work that continues in the background and can be polled. `synthetic` means that the agents run none of the user's code.
 */
import {
  callMesh,
  MESH_SYNTHETIC,
  type MeshCommandReply,
  type MeshCommandRequest,
  meshIsLive,
  type MeshTop,
} from '../../../compat/mesh/index.ts';
import { normalizeMeshTarget } from '../../../operations/mesh-targets.ts';
import { findProjectRoot, type Problem } from '../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { meshDocument } from '../../shared/documents.ts';
import type { Quorum, TargetTime } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';
import { meshFrame, meshNews } from './view.ts';
import { confirmRelaxation } from '../confirmation.ts';
import { Painter } from '../run/progress.ts';
import { emit, type ExitCode, streamStyle, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, type Style, wrap } from '../../shared/terminal.ts';

type Members = typeof import('./members.ts');

/** Commands that first ask the mesh what they would do (`plan: true`), and show that before they are carried out. */
const PLANNED_COMMANDS = new Set(['heal', 'freeze', 'thaw', 'kill', 'add', 'exclude', 'include']);
/** Commands that loosen a restriction, and so need the user's confirmation. */
const RELAXING_COMMANDS = new Set(['thaw', 'add', 'include']);

const NUMBERED_TARGET = /^(?:mesh$|(?:sector|cluster|agent|host)\/\d+$|class\/)/;

const FOLLOW_MS = 500;
const REFRESH_MS = 1_000;

/**
 * Outside a repository, `skein freeze` and `thaw` apply to the mesh that runs in this directory. Returns null in a repository, or
 * if no mesh runs.
 */
export async function freezeMesh(verb: 'freeze' | 'thaw', flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  // `openRuns` opens the runs of a repository, so it succeeds only inside one.
  if ((await surface.openRuns(surface.cwd)).ok || !meshIsLive(findProjectRoot(surface.cwd))) return null;
  return askMesh({ verb, target: normalizeMeshTarget(flags.words[0]) ?? 'mesh' }, flags, surface);
}

/** Runs `broadcast`, `ask` or `delegate` in either kind of mesh, with the target, timing and priority from the flags. */
export async function askAgents(
  request: { readonly verb: 'broadcast' | 'ask' | 'delegate' },
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const isMember = !NUMBERED_TARGET.test(normalizeMeshTarget(flags.text('to') ?? undefined) ?? 'mesh');
  if (hasFleetFlag(flags) || (await memberCommandsIfFleet(flags, surface, isMember)) !== null) {
    return (await import('./member-texts.ts')).sendText(request.verb, flags, surface);
  }
  const sample = flags.number('sample');
  const minutes = flags.number('minutes');
  const priority = flags.value<0 | 1 | 2 | 3>('priority');
  const target = normalizeMeshTarget(flags.text('to') ?? undefined);
  const capability = flags.text('capability');
  const quorum = flags.value<Quorum>('quorum');
  const at = flags.value<TargetTime>('at')?.(surface.now()) ?? null;
  const stages = flags.value<string[]>('stages') ?? undefined;
  const strategy = flags.value<MeshCommandRequest['strategy']>('strategy') ?? (stages === undefined ? undefined : 'pipeline');
  if (stages !== undefined && strategy !== 'pipeline') {
    throw new ProblemError({
      kind: 'usage',
      what: `--stages requires the pipeline strategy, not ${strategy}`,
      next: `skein help ${request.verb}`,
    });
  }
  if (quorum !== null && request.verb === 'delegate' && [undefined, 'direct', 'pipeline'].includes(strategy)) {
    throw new ProblemError({
      kind: 'usage',
      what: '--quorum needs a --strategy that addresses every agent',
      next: 'skein help delegate',
    });
  }
  const fullRequest: MeshCommandRequest = {
    ...request,
    text: flags.words.join(' '),
    ...(target === undefined ? {} : { target }),
    ...(capability === null ? {} : { capability }),
    ...(sample === null ? {} : { sample }),
    ...(strategy === undefined ? {} : { strategy }),
    ...(stages === undefined ? {} : { stages }),
    ...(minutes === null ? {} : { minutes }),
    ...(quorum === null ? {} : { quorum }),
    ...(flags.on('hedge') ? { hedge: true } : {}),
    ...(priority === null ? {} : { priority }),
    ...(at === null ? {} : { at }),
    ...(flags.on('yes') ? { approvedBy: surface.env['USER'] ?? 'operator' } : {}),
  };
  return askMesh(fullRequest, flags, surface);
}

/** Whether `broadcast`, `ask`, `delegate` or `top` has a flag that a standalone mesh would have to ignore. */
export function hasFleetFlag(flags: Parsed): boolean {
  return flags.all('label').length > 0 || ['key', 'timeout', 'home', 'nats'].some((name) => flags.text(name) !== null);
}

/**
 * Decides which kind of mesh a command addresses. Returns the module `members.ts` for a fleet's members, or null for a standalone
 * mesh. The first rule that applies decides:
 * 1. With `--fleet` or `--store`, it is the fleet.
 * 2. If a standalone mesh runs, it is that mesh, unless `isMember` says that the command's argument can only name a fleet's member.
 * 3. If there is a fleet, it is the fleet.
 */
export async function memberCommandsIfFleet(flags: Parsed, surface: Surface, isMember = false): Promise<Members | null> {
  const isNamed = flags.text('fleet') !== null || flags.text('store') !== null;
  if (!isNamed && !isMember && meshIsLive(findProjectRoot(surface.cwd))) return null;
  const members = await import('./members.ts');
  return isNamed || (await members.hasFleet(flags, surface)) ? members : null;
}

/** Sends one request and prints the answer. Exits with 1 if the mesh could not carry it out. */
export async function askMesh(request: MeshCommandRequest, flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const projectRoot = findProjectRoot(surface.cwd);
  const members = request.verb === 'status' ? await memberCommandsIfFleet(flags, surface) : null;
  if (members !== null) return members.listMembers(flags, surface, request.target);
  if (PLANNED_COMMANDS.has(request.verb)) {
    const plan = unwrap(await callMesh(projectRoot, { ...request, plan: true }));
    if (!plan.ok || flags.on('dry-run')) return printAnswer(request.verb, plan, json, surface);
    const planLines = plan.says.map(({ text }) => text);
    if (RELAXING_COMMANDS.has(request.verb) && !flags.on('yes')) {
      const refused = await confirmRelaxation(flags, surface, planLines);
      if (refused !== null) throw new ProblemError(refused);
    } else {
      const style = { width: Math.max(40, surface.stderr.columns) } as Style;
      for (const text of planLines) surface.stderr.write(`${wrap(style, clean(text), 0).join('\n')}\n`);
    }
  }
  const answer = unwrap(await callMesh(projectRoot, request));
  const { jobs = [] } = answer;
  if (jobs.length === 0 || request.verb === 'jobs') return printAnswer(request.verb, answer, json, surface);
  return followJobs(request.verb, answer, jobs, projectRoot, json, surface);
}

/**
 * Redraws the mesh's status every second until `stopped` resolves, and prints events above it. Returns the problem if the mesh
 * becomes unreachable, and otherwise null.
 */
export async function watchMesh(surface: Surface, stopped: Promise<unknown>): Promise<Problem | null> {
  const painter = new Painter((text) => surface.stdout.write(text));
  const style = streamStyle(surface, surface.stdout);
  const stopRequested = stopped.then(() => 'left' as const);
  let before: MeshTop | null = null;
  for (;;) {
    const answer = await callMesh(findProjectRoot(surface.cwd), { verb: 'top' });
    if (!answer.ok) return answer.problem;
    const top = answer.value.data as MeshTop;
    painter.paint(meshNews(before, top, style), meshFrame(top, top.at, style));
    before = top;
    if ((await Promise.race([stopRequested, delay(surface, REFRESH_MS)])) === 'left') return null;
  }
}

/**
 * Polls background jobs until all have ended. A job can be one stage of several, and the next stage is then polled too. A signal
 * stops the polling, but the jobs continue.
 */
async function followJobs(
  command: string,
  initial: MeshCommandReply,
  initialJobs: readonly number[],
  projectRoot: string,
  json: boolean,
  surface: Surface,
): Promise<ExitCode> {
  const style = streamStyle(surface, surface.stderr);
  const painter = new Painter((text) => surface.stderr.write(text));
  const isTerminal = surface.stderr.isTTY;
  if (!isTerminal) surface.stderr.write(`${meshLines(initial, style).join('\n')}\n`);
  let interrupt = (): void => {};
  const stopped = new Promise<'left'>((resolve) => (interrupt = () => resolve('left')));
  const stopListening = surface.onSignal(() => interrupt());
  let jobs = initialJobs;
  const finishedStageLines: MeshCommandReply['says'][number][] = [];
  try {
    for (;;) {
      const answers: MeshCommandReply[] = [];
      for (const job of jobs) {
        const answer = unwrap(await callMesh(projectRoot, { verb: 'job', job }));
        answers.push(answer);
      }
      const all: MeshCommandReply = {
        ok: answers.every(({ ok }) => ok),
        says: [...finishedStageLines, ...answers.flatMap(({ says }) => says)],
        data: answers.length === 1 ? answers[0]!.data : answers.map(({ data }) => data),
      };
      if (answers.every((each) => each.jobs === undefined)) {
        painter.clear();
        return printAnswer(command, all, json, surface);
      }
      if (isTerminal) painter.paint([], meshLines(all, style));
      // A reply's `jobs` are the jobs to poll next: the same job while it runs, or its next stage. A finished job has none, and
      // stays in the list so that its final output is still shown.
      const next = answers.flatMap((answer, i) => answer.jobs ?? [jobs[i]!]);
      // Keep the output of a finished stage above that of the next.
      for (const [i, { says }] of answers.entries()) if (!next.includes(jobs[i]!)) finishedStageLines.push(...says);
      jobs = next;
      if ((await Promise.race([stopped, delay(surface, FOLLOW_MS)])) === 'left') {
        surface.stderr.write('still running in the background; see: skein mesh jobs\n');
        return 0;
      }
    }
  } finally {
    stopListening();
  }
}

/** Resolves after `ms` milliseconds of the surface's clock. The value only lets a `Promise.race` tell which promise won. */
export function delay(surface: Surface, ms: number): Promise<'look'> {
  return new Promise((resolve) => {
    const stop = surface.every(ms, () => {
      stop();
      resolve('look');
    });
  });
}

function printAnswer(command: string, answer: MeshCommandReply, json: boolean, surface: Surface): ExitCode {
  emit(surface, json, meshDocument(command, answer), (style) => meshLines(answer, style));
  return answer.ok ? 0 : 1;
}

export function meshLines({ says, next = '', synthetic }: MeshCommandReply, style: Style): string[] {
  const lines = says.map(({ text, tone }) => style.paint(tone ?? 'plain', clean(text)));
  if (synthetic === true) lines.push(style.paint('dim', MESH_SYNTHETIC));
  return next === '' ? lines : [...lines, `${style.paint('dim', 'next:')}  ${clean(next)}`];
}
