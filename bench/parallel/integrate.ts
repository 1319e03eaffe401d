/**
 * Puts the features of a list on one branch, once with Skein and once with plain `git merge`, and
 * judges both results.
 */
import { join } from 'node:path';
import type { RunEvent, RunSummary } from '../../src/surfaces/shared/schema.ts';
import { git } from '../../tools/bench/repositories.ts';
import { commitPatches, failingFeatures, type FeatureList, readTask } from './feature-lists.ts';
import { type Attempt, baseTree, laterCallKey, recorded, replay } from './recordings.ts';
import { readFolders, stored } from './results.ts';
import { type AgentCall, type Session, type Setup, withSession } from './session.ts';

type Task = RunSummary['tasks'][number];

export interface Work {
  readonly program: string;
  readonly list: FeatureList;
  readonly firstAttempt: (feature: string) => Attempt | Promise<Attempt>;
  /** Without a model, every call after a feature's first fails. */
  readonly hasModel: boolean;
}

export interface Branch {
  readonly ready: readonly string[];
  /** The ready features whose published tests fail on the branch. */
  readonly failing: readonly string[];
}

export interface SkeinBranch extends Branch {
  /** The calls so far after each feature's first. Their prompts say what was sent back. */
  readonly furtherCalls: readonly AgentCall[];
  readonly tasks: readonly Task[];
  /** From the base to the branch. */
  readonly diff: string;
}

export interface Approval {
  readonly feature: string;
  readonly reasons: Task['needsReview'];
}

export interface Integration {
  /** When `skein run` has ended. */
  readonly unattended: SkeinBranch;
  readonly approvals: readonly Approval[];
  /** When no feature is held any more. */
  readonly approved: SkeinBranch;
  readonly git: Branch;
}

/** Ends the benchmark if approving a feature never releases it. */
const MAX_APPROVALS_PER_FEATURE = 10;
const SETTLED_STATES: ReadonlySet<string> = new Set<Task['state']>([
  'landed',
  'held',
  'needs-input',
  'open',
  'failed',
]);

/** Returns the stored result if there is one, and prints it. */
export async function integrate(work: Work): Promise<Integration> {
  const result = await stored(join(readFolders().results, `${work.list.name}.json`), () =>
    integrateAnew(work),
  );
  const { unattended, approvals, approved } = result;
  console.log(
    `${work.list.name}: ${formatBranch(unattended)}; after ${approvals.length} approvals: ${formatBranch(approved)}`,
  );
  return result;
}

/** Whether both features of a pair are ready and pass their published tests. */
export function isFinished({ ready, failing }: Branch): boolean {
  return ready.length === 2 && failing.length === 0;
}

function formatBranch({ ready, failing, furtherCalls }: SkeinBranch): string {
  return `${ready.length} ready, ${failing.length} failing, ${furtherCalls.length} further calls`;
}

function integrateAnew(work: Work): Promise<Integration> {
  const { program, list } = work;
  const { agent, onEvent, furtherCalls } = orderedAgent(work);
  const setup = {
    program,
    list,
    tasks: list.features.map((id) => readTask(list, id)),
    agent,
    onEvent,
  };
  return withSession(setup, async (session) => {
    const { top } = session;
    const run = await session.run();
    if (run.sandbox !== 'full') {
      throw new Error(`the sandbox is "${run.sandbox}": see skein doctor`);
    }
    if (!['done', 'review', 'input'].includes(run.reason)) {
      throw new Error(`the run ended early: ${JSON.stringify(run)}`);
    }

    // Judging overwrites the checkout, so it gets its own.
    const judged = join(top, '../judged');
    git(top, 'clone', '--shared', '.', judged);
    const judge = async ({ tasks, tip }: RunSummary): Promise<SkeinBranch> => {
      const ready = tasks.filter(({ state }) => state === 'landed').map(({ id }) => id);
      const failing = await failingFeatures(list, judged, tip.commit, ready);
      return {
        ready,
        failing,
        furtherCalls: [...furtherCalls],
        tasks,
        diff: git(top, 'diff', 'main', tip.commit),
      };
    };
    const unattended = await judge(run);
    const { approvals, summary } = await approveAll(session, run);
    const approved = approvals.length === 0 ? unattended : await judge(summary);
    return { unattended, approvals, approved, git: await mergeWithGit(work, judged) };
  });
}

/**
 * All first attempts start on the base, and each finishes when the task before it has settled.
 * Every run therefore has the same conflicts, and finds their recordings.
 */
function orderedAgent({
  list,
  firstAttempt,
  hasModel,
}: Work): Required<Pick<Setup, 'agent' | 'onEvent'>> & { furtherCalls: AgentCall[] } {
  const started = new Set<string>();
  const furtherCalls: AgentCall[] = [];
  const turns = list.features.map(() => Promise.withResolvers<void>());

  const agent: Setup['agent'] = async (call, signal) => {
    const { task, checkout } = call;
    if (started.has(task)) {
      furtherCalls.push(call);
      return hasModel
        ? replay(list, checkout, await recorded(list, laterCallKey(list, call), call, signal))
        : null;
    }

    if (git(checkout, 'rev-parse', 'HEAD^{tree}') !== baseTree(list)) {
      throw new Error(`${task} did not start on the base`);
    }
    started.add(task);
    if (started.size === list.features.length) turns[0]?.resolve();
    await turns[list.features.indexOf(task)]?.promise;
    return replay(list, checkout, await firstAttempt(task));
  };
  const onEvent = (event: RunEvent): void => {
    if (event.type === 'task' && SETTLED_STATES.has(event.state)) {
      turns[list.features.indexOf(event.task) + 1]?.resolve();
    }
  };
  return { agent, onEvent, furtherCalls };
}

/** Approves one held feature at a time, as a person who accepts every change would. */
async function approveAll(
  session: Session,
  run: RunSummary,
): Promise<{ approvals: Approval[]; summary: RunSummary }> {
  const approvals: Approval[] = [];
  let summary = run;
  for (;;) {
    const held = summary.tasks.find(({ state }) => state === 'held');
    if (held === undefined) return { approvals, summary };
    if (
      approvals.filter(({ feature }) => feature === held.id).length === MAX_APPROVALS_PER_FEATURE
    ) {
      throw new Error(
        `${held.id} is still held after ${MAX_APPROVALS_PER_FEATURE} approvals: ${JSON.stringify(held)}`,
      );
    }

    approvals.push({ feature: held.id, reasons: held.needsReview });
    await session.skein('approve', run.run, held.id);
    summary = (await session.skein('runs', 'show', run.run)) as RunSummary;
  }
}

/** Merges the features in order, and leaves out each one that conflicts. */
async function mergeWithGit({ list, firstAttempt }: Work, top: string): Promise<Branch> {
  const ready: string[] = [];
  let tip = 'main';
  for (const feature of list.features) {
    commitPatches(top, (await firstAttempt(feature)).patches);
    try {
      git(top, 'merge', '--no-edit', tip);
      tip = git(top, 'rev-parse', 'HEAD');
      ready.push(feature);
    } catch {
      git(top, 'merge', '--abort'); // throws if the cause was not a conflict
    }
  }
  return { ready, failing: await failingFeatures(list, top, tip, ready) };
}
