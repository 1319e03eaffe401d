/**
 * `skein open --shell` and `--agent`: runs the user's own session on a task, and then hands in its
 * edits.
 */
import type { work } from '../../../features/runs/contracts/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import type { LiveRun } from '../../../features/runs/index.ts';
import { siteOf } from '../../../operations/repo/open.ts';
import {
  openSession,
  sessionProgram,
  startRunForSession,
} from '../../../operations/repo/session.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { type ExitCode, type Reply, skeinFile, type Surface } from '../../shared/surface.ts';
import { buildRunRequest, resolveSettings } from '../config/config.ts';
import { type ChosenTask, chosenTask } from './chosen-task.ts';
import { sendReply } from './commands/reply.ts';
import { prepareRunFromFlags } from './request.ts';
import { userTerminal } from './user-terminal.ts';

const PROBLEM_KINDS = { interrupted: 'policy', stopped: 'policy', failed: 'refused' } as const;

export async function sessionCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const isNew = flags.all('message').length > 0;
  checkUsage(flags, surface, isNew);
  const existing = isNew ? null : await chosenTask('open', flags, surface);
  const repository = (existing?.runs ?? unwrap(await surface.openRuns(surface.cwd))).repository;
  const agent = await chosenProgram(flags, surface, repository);

  const stop = new AbortController();
  const terminal = userTerminal(() => stop.abort());
  const { live, ...chosen } =
    existing === null
      ? await startTask(flags, surface, terminal.note)
      : { ...existing, live: null };
  const { runs, run, task } = chosen;
  const stopListening = surface.onSignal(() => stop.abort());
  stop.signal.addEventListener('abort', () => live?.kill());
  const name = `${run} ${shellWord(task)}`;
  try {
    terminal.note(
      `starting ${agent.name} on task ${task} of run ${run}. When it exits, your edits are checked`,
    );
    const { reason, detail, path, hasEdits } = await openSession(siteOf(runs), run, task, {
      agent,
      terminal,
      signal: stop.signal,
    });
    const saved = hasEdits
      ? [`your edits are saved in ${path}; \`skein reply ${name}\` hands them in`]
      : [];
    const next = `skein open ${name} ${agent.kind === 'preset' ? `--agent ${shellWord(flags.all('agent')[0]!)}` : '--shell'}`;
    if (reason !== 'exited') {
      throw new ProblemError({ kind: PROBLEM_KINDS[reason], what: detail, details: saved, next });
    }
    if (!hasEdits) {
      const document = {
        schema: 'skein.checkout.v1',
        run,
        task,
        path,
        hasEdits,
        setup: [],
        notes: [],
        next,
      };
      return { document, text: () => ['nothing was edited, so nothing was handed in'] };
    }

    terminal.note(`your edits are saved in ${path}`);
    if (live?.view().run.endedAt === null) terminal.note('waiting for the checks of the base');
    await live?.ended;
    if (stop.signal.aborted) {
      throw new ProblemError({
        kind: 'policy',
        what: 'nothing was handed in',
        details: saved,
        next,
      });
    }
  } finally {
    if (live?.view().run.endedAt === null) live.kill();
    await live?.ended;
    stopListening();
  }
  return sendReply(chosen, flags, surface);
}

function checkUsage(flags: Parsed, surface: Surface, isNew: boolean): void {
  const usage = (what: string, next: string): never => {
    throw new ProblemError({ kind: 'usage', what, next });
  };
  const agents = flags.all('agent').filter((spec) => spec !== '');
  if (!flags.on('shell') && agents.length === 0) {
    usage('a session needs a program', flags.commandLine('--shell'));
  }
  if (agents.length > 1) usage('a session has one agent', 'give --agent once');
  if (isNew && (flags.words.length > 0 || flags.all('message').length > 1)) {
    usage('a session has one task', "name an existing task, or give one -m for a new task's title");
  }
  if (!isNew && flags.on('shell') && agents.length > 0) {
    usage('a session runs a shell or an agent', 'leave out --shell or --agent');
  }
  if (!process.stdin.isTTY || !surface.stdout.isTTY) {
    usage('a session needs a terminal', 'run it without a pipe or redirection');
  }
}

async function chosenProgram(
  flags: Parsed,
  surface: Surface,
  repository: string,
): Promise<work.AgentSpec> {
  if (flags.on('shell')) return sessionProgram(null);
  const file = unwrap(await skeinFile(repository));
  const settings = unwrap(resolveSettings(flags, surface.env, file));
  return sessionProgram(
    unwrap(buildRunRequest(surface.cwd, { ...flags, words: [] }, surface.env, file, settings)),
  );
}

async function startTask(
  flags: Parsed,
  surface: Surface,
  note: (text: string) => void,
): Promise<ChosenTask & { live: LiveRun }> {
  const { fleet: runs, prepared } = unwrap(await prepareRunFromFlags(flags, surface));
  const [task] = prepared.spec.tasks;
  if (task === undefined) {
    throw new ProblemError({
      kind: 'refused',
      what: 'that task is done already',
      details: prepared.notes,
      next: 'skein status',
    });
  }
  for (const text of prepared.notes) note(text);
  const live = await startRunForSession(siteOf(runs), prepared, surface.env['SKEIN_ON_BEHALF_OF']);
  return { runs, run: live.run, task: task.id, live };
}
