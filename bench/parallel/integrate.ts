/** Puts the features of a list on one branch, once with Skein and once with plain `git merge`, and judges both results. */
import { spawn } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import type { RunSummary } from '../../src/surfaces/shared/schema.ts';
import { git, temporary } from '../../tools/bench/repositories.ts';
import { type AgentCall, startAgentServer } from './agent-server.ts';
import { failingFeatures, type FeatureList } from './feature-lists.ts';

type Task = RunSummary['tasks'][number];
/** Runs a command of the CLI in the list's repository, and returns its JSON document. */
type Skein = (...args: string[]) => Promise<unknown>;

export interface Branch {
  readonly ready: readonly string[];
  /** The ready features whose published tests fail on the branch. */
  readonly failing: readonly string[];
}

export interface SkeinBranch extends Branch {
  /** The calls so far after each feature's first, as the agent itself reported them. Their prompts say what was sent back. */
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

/** `resolver` is a shell line that gets Skein's prompt on stdin. If it is null, every call after a feature's first fails. */
export async function integrate(program: string, list: FeatureList, resolver: string | null): Promise<Integration> {
  const home = temporary('parallel');
  const agent = await startAgentServer(list, resolver);
  try {
    const top = join(home, 'repository');
    git(home, 'clone', join(list.folder, 'tree'), top);
    git(top, 'remote', 'remove', 'origin');
    const skein: Skein = (...args) => runCommand([program, ...args], top, join(home, 'cache'));

    const taskFile = join(home, 'tasks.json');
    writeFileSync(taskFile, JSON.stringify(list.features.map((id) => readTask(list, id))));
    const flags = [`--agent=${agent.command}`, `--check=${list.check}`, `--max-agents=${list.features.length}`];
    const run = (await skein('run', taskFile, ...flags)) as RunSummary;
    if (run.sandbox !== 'full') throw new Error(`${list.name}: the sandbox is "${run.sandbox}": see skein doctor`);
    const stray = list.features.find((id) => agent.firstCalls.get(id)?.tree !== run.base.tree);
    if (stray !== undefined) throw new Error(`${list.name}: ${stray} did not start on the base: ${JSON.stringify(run)}`);

    // Judging overwrites the checkout, so it gets its own.
    const judged = join(home, 'judged');
    git(top, 'clone', '--shared', '.', judged);
    const judge = async ({ tasks, tip }: RunSummary): Promise<SkeinBranch> => {
      const ready = tasks.filter(({ state }) => state === 'landed').map(({ id }) => id);
      const failing = await failingFeatures(list, judged, tip.commit, ready);
      return { ready, failing, furtherCalls: [...agent.furtherCalls], tasks, diff: git(top, 'diff', 'main', tip.commit) };
    };
    const unattended = await judge(run);
    const { approvals, summary } = await approveAll(skein, run);
    const approved = approvals.length === 0 ? unattended : await judge(summary);
    return { unattended, approvals, approved, git: await mergeWithGit(list, judged) };
  } finally {
    agent.close();
    rmSync(home, { recursive: true, force: true });
  }
}

function readTask(list: FeatureList, id: string): { id: string; title: string; text: string } {
  const [heading = '', ...lines] = readFileSync(join(list.folder, id, 'feature.md'), 'utf8').split('\n');
  const title = heading.replaceAll('*', '').replace(/^\w+: /, '');
  return { id, title: title.trim(), text: lines.join('\n').trim() };
}

async function runCommand(argv: readonly string[], cwd: string, cache: string): Promise<unknown> {
  const env = { PATH: process.env.PATH, HOME: process.env.HOME, SKEIN_CACHE: cache, GIT_CONFIG_GLOBAL: '/dev/null' };
  const child = spawn(process.execPath, argv, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const [stdout, stderr] = await Promise.all([readText(child.stdout), readText(child.stderr)]);
  if (stdout === '' || stdout.includes('"skein.problem.v1"')) throw new Error(`skein ${argv[1]} failed: ${stdout}${stderr}`);
  return JSON.parse(stdout);
}

/** Approves one held feature at a time, as a person who accepts every change would. */
async function approveAll(skein: Skein, run: RunSummary): Promise<{ approvals: Approval[]; summary: RunSummary }> {
  const approvals: Approval[] = [];
  let summary = run;
  for (;;) {
    const held = summary.tasks.find(({ state }) => state === 'held');
    if (held === undefined) return { approvals, summary };
    if (approvals.filter(({ feature }) => feature === held.id).length === MAX_APPROVALS_PER_FEATURE) {
      throw new Error(`${held.id} is still held after ${MAX_APPROVALS_PER_FEATURE} approvals: ${JSON.stringify(held)}`);
    }

    approvals.push({ feature: held.id, reasons: held.needsReview });
    await skein('approve', run.run, held.id);
    summary = (await skein('runs', 'show', run.run)) as RunSummary;
  }
}

/** Merges the features in order, and leaves out each one that conflicts. */
async function mergeWithGit(list: FeatureList, top: string): Promise<Branch> {
  const ready: string[] = [];
  let tip = 'main';
  for (const feature of list.features) {
    git(top, 'checkout', '--force', '--detach', 'main');
    git(top, 'apply', '--index', join(list.folder, feature, 'feature.patch'), join(list.folder, feature, 'tests.patch'));
    git(top, 'commit', '-m', feature);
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
