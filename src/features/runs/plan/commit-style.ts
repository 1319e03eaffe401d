/**
 * Chooses how a run words its commits, and tries the repository's message hooks with them before
 * any agent is paid.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { Places } from '../../../runtime/embedded/index.ts';
import {
  findCommitHooks,
  type HookOutcome,
  withHookCheckout,
} from '../workspace/io/repository/commit-hooks.ts';
import { type GitIo, repositoryAt } from '../workspace/io/repository/git.ts';
import type { ReadTree } from '../workspace/io/repository/read-tree.ts';
import { commitMessage } from '../delivery/core/commit-message.ts';

const COMMITLINT_FILE = /^(?:\.commitlintrc(?:\.\w+)?|commitlint\.config\.\w+|package\.json)$/;
const MESSAGES_MAX = 20; // commitlint takes about a second for each
/** Stands for the tasks of a run that has yet to find them. */
const FOUND_TASK = { id: 'example', title: 'Repair a failing check', text: '' };

export const CONVENTIONAL_NOTE =
  'commits are conventional: a title without a type becomes "chore: ..." or "fix: ..."; to choose, start it with one, such as "feat: "';

/** Whether the repository configures commitlint with its conventional rules. */
export async function usesConventionalCommits(tree: ReadTree): Promise<boolean> {
  for (const path of tree.treeFiles.filter((name) => COMMITLINT_FILE.test(name))) {
    if ((await tree.readFile(path))?.includes('@commitlint/config-conventional') === true) {
      return true;
    }
  }
  return false;
}

/**
 * Runs the hooks that `skein land` will run on the messages, here on the base commit, so no agent's
 * code is involved. If they refuse the planned wording, it tries the other one, conventional or
 * plain. Returns the spec with the wording that they accept.
 */
export async function withAcceptedMessages(
  { io, places }: { readonly io: GitIo; readonly places: Places },
  spec: work.RunSpec,
): Promise<Outcome<work.RunSpec>> {
  const repository = await repositoryAt(io, spec.repository);
  const { directory, names } = await findCommitHooks(io, repository);
  // Husky installs a stub for every hook. Without a script behind it, the checkout would be made
  // for nothing.
  const isStub =
    directory.endsWith('/.husky/_') &&
    existsSync(join(directory, 'h')) &&
    !existsSync(join(directory, '../commit-msg'));
  if (!names.includes('commit-msg') || isStub) return { ok: true, value: spec };

  const { conventionalCommits, ...plain } = spec;
  const other: work.RunSpec =
    conventionalCommits === true ? plain : { ...plain, conventionalCommits: true };
  const checkout = {
    hooks: { directory, names: names.filter((name) => name !== 'pre-commit') },
    branch: `refs/heads/${spec.baseBranch ?? `skein/${spec.run}`}`,
    from: spec.userBase ?? spec.base,
    into: join(places.workspaces(spec.run), `hooks.${process.pid}`),
    prepare: async (tree: string) =>
      (await import('../workspace/io/environment/install/node.ts')).copyUserModules(
        tree,
        spec.repository,
        places.prepared,
      ),
  };
  return withHookCheckout(io, repository, checkout, async (runHooks, baseTree) => {
    const tryMessages = (candidate: work.RunSpec): Promise<HookOutcome> =>
      runHooks(
        plannedMessages(candidate).map((commit) => ({
          ...commit,
          parent: checkout.from,
          tree: baseTree,
        })),
      );
    const first = await tryMessages(spec);
    if (first.ok) return { ok: true, value: spec };
    if ((await tryMessages(other)).ok) return { ok: true, value: other };
    // Without an agent of the user's, nothing is paid for, and `skein land` can still be given
    // another message.
    if (spec.agents.every(({ only }) => only !== null)) return { ok: true, value: spec };

    const { message } = plannedMessages(spec).find(({ task }) => task === first.task)!;
    return refuse({
      kind: 'missing',
      what: `the ${first.hook} hook ${first.what} the message that task ${first.task} would get; nothing was started`,
      details: [`subject: ${message.split('\n', 1)[0]}`, ...first.lines],
      next: `change the task's title, or set a format that the hook accepts in skein.yaml, such as commit-message: 'PROJ-123 {title}'; --no-verify skips this trial`,
    });
  });
}

/** The messages of the first tasks, as if they had passed every check. */
function plannedMessages(run: work.RunSpec): { readonly task: string; readonly message: string }[] {
  const verdicts = run.checks.map(({ name }) => ({ check: name, status: 'green' as const }));
  const verdict = { verdicts, verifiedBy: [], newTests: [], later: 0, accepted: [] };
  const tasks = run.tasks.length === 0 ? [FOUND_TASK] : run.tasks.slice(0, MESSAGES_MAX);
  const attempt = { fence: 1, agent: run.agents[0]?.name ?? 'agent' };
  return tasks.map((task) => ({
    task: task.id,
    message: commitMessage({ run, task, attempt }, verdict),
  }));
}
