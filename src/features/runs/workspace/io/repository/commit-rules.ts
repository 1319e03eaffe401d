/**
 * Applies the user's commit rules to the commits that `skein land` plans to add, as `git commit`
 * would: it runs the commit hooks, and signs the commits if `commit.gpgSign` is set. The trees stay
 * exactly as they were checked. It writes objects but moves no ref.
 */
import { type HookName, findCommitHooks, runAsUser, withHookCheckout } from './commit-hooks.ts';
import { type CommitText, commitId, readCommit, trailers, writeCommit } from './commits.ts';
import { type GitIo, type Repository, repositoryAt } from './git.ts';
import { parseLandingKeys } from './landing.ts';
import type { LandPlan, LandRefusal } from './land-on-user-branch.ts';
import { commitAsUser } from './user-commits.ts';

export interface CommitRules {
  /** False skips the hooks, like `git commit --no-verify`. */
  readonly hooks: boolean;
  /** A temporary path for the checkout in which the hooks run. */
  readonly scratch: string;
  readonly prepare?: (tree: string) => Promise<unknown>;
  /**
   * Returns a new message for a commit that was rebased, so that its tree differs from the one on
   * the run's branch. `later` is the number of commits that follow it in the plan.
   */
  readonly rebased?: (
    commit: { readonly task: string; readonly tree: string; readonly message: string },
    later: number,
  ) => string;
  /** Returns the message that the user wants for a task's commit instead. */
  readonly reword?: ((task: string, message: string) => string) | undefined;
}

/** A commit of the plan before the hooks and signing. `parent` is its first parent. */
type Draft = CommitText & { readonly task: string; readonly parent: string };

/**
 * Returns the plan with its final commits and notes for the user, or a refusal if a hook or signing
 * failed.
 */
export async function applyCommitRules(
  io: GitIo,
  top: string,
  plan: LandPlan,
  rules: CommitRules,
): Promise<(LandPlan & { readonly notes: readonly string[] }) | LandRefusal> {
  const repository = await repositoryAt(io, top);
  const drafts = await draftCommits(io, repository, plan, rules);

  const notes: string[] = [];
  let messages: readonly string[] = drafts.map(({ message }) => message);
  const hooks = await findCommitHooks(io, repository);
  const hookNames = hooks.names.join(', ');
  if (hookNames !== '' && !rules.hooks) {
    notes.push(`hooks skipped (--no-verify): ${hookNames}`);
  } else if (hookNames !== '') {
    const checkout = {
      hooks,
      branch: plan.branch,
      from: drafts[0]!.parent,
      into: rules.scratch,
      prepare: rules.prepare,
    };
    const hookOutcome = await withHookCheckout(io, repository, checkout, (runHooks) =>
      runHooks(drafts),
    );
    if (!hookOutcome.ok) {
      const message = `the ${hookOutcome.hook} hook ${hookOutcome.what} the commit of ${hookOutcome.task}; nothing was landed`;
      return {
        ok: false,
        reason: 'hook',
        message,
        todo: remedyFor(hookOutcome.hook),
        paths: hookOutcome.lines,
      };
    }

    messages = hookOutcome.messages.map((message, i) =>
      withSkeinTrailers(message, drafts[i]!.message),
    );
    notes.push(`hooks accepted every commit: ${hookNames}`);
    if (hookOutcome.kept.length > 0) {
      notes.push(
        `the hooks ran your version of files that this run changes: ${hookOutcome.kept.join(', ')}`,
      );
    }
  }

  const setting = await runAsUser(io, top, [
    'config',
    '--type=bool',
    '--default=false',
    'commit.gpgSign',
  ]);
  if (setting.exitCode !== 0) return signingRefusal(setting.stderr.toString().trim().split('\n'));
  const signs = setting.stdout.toString().trim() === 'true';

  // Rebuild the chain of commits with their final messages. A commit whose id is unchanged already
  // exists and is not written again.
  let parent = plan.from;
  const commits: LandPlan['commits'][number][] = [];
  for (const [i, draft] of drafts.entries()) {
    const planned = plan.commits[i]!;
    const text = { ...draft, parents: [parent, ...draft.parents.slice(1)], message: messages[i]! };
    if (signs) {
      const signed = await commitAsUser(io, top, text, { signs, keepsAuthor: true });
      if (!signed.ok) return signingRefusal(signed.problem.details);
      parent = signed.value;
    } else {
      const id = commitId(text);
      parent = id === planned.commit ? id : await writeCommit(repository.objects, text);
    }
    commits.push({ ...planned, commit: parent });
  }

  if (signs) notes.push('every commit is signed (commit.gpgSign), with you as its committer');
  const kind = commits.every(({ was, commit }) => was === commit) ? 'fastForward' : 'rebase';
  return { ...plan, kind, to: parent, commits, notes };
}

/** Reads the commits of the plan, and gives them the messages that the rules ask for. */
async function draftCommits(
  io: GitIo,
  repository: Repository,
  plan: LandPlan,
  rules: CommitRules,
): Promise<Draft[]> {
  const inside = { cwd: repository.commonDir, gitDir: repository.commonDir };
  const drafts: Draft[] = [];
  // In the plan, `was` is a task's commit on the run's branch, and `commit` is its counterpart for
  // the user's branch.
  for (const [i, { task, was, commit }] of plan.commits.entries()) {
    const before = await readCommit(io, was, inside);
    const draft = await readCommit(io, commit, inside);

    let { message } = draft;
    if (before.tree !== draft.tree) {
      message = rules.rebased?.({ ...draft, task }, plan.commits.length - 1 - i) ?? message;
    }
    message = rules.reword?.(task, message) ?? message;
    drafts.push({ ...draft, task, parent: draft.parents[0]!, message });
  }
  return drafts;
}

function remedyFor(hook: HookName): string {
  const skip = '`skein land --no-verify` skips the hooks';
  if (hook === 'pre-commit') {
    return `add the hook's command to \`checks:\` in skein.yaml, so that agents must pass it; ${skip}`;
  }
  return `give another message, for example \`skein land -m 'feat: {title}'\`, and set \`commit-message\` in skein.yaml for later runs; ${skip}`;
}

function signingRefusal(output: readonly string[]): LandRefusal {
  return {
    ok: false,
    reason: 'signing',
    message: 'commit.gpgSign is set and a commit could not be signed; nothing was landed',
    todo: 'unlock the key in gpg-agent or ssh-agent, so that `git commit -S` asks for nothing, then run `skein land` again',
    paths: output,
  };
}

/**
 * Restores the `Skein-Run`, `Skein-Task` and `Skein-Identity` trailers that identify a ready task,
 * if a hook removed them.
 */
function withSkeinTrailers(message: string, original: string): string {
  const hasIdentity =
    trailers(message, 'Skein-Identity').join() === trailers(original, 'Skein-Identity').join();
  const hasKey = parseLandingKeys(message).at(-1) === parseLandingKeys(original).at(-1);
  if (hasIdentity && hasKey) return message;

  const lines = original.match(/^Skein-(?:Run|Task|Identity): (?:.*\\\n)*.*\n/gm) ?? [];
  return `${message.trimEnd()}\n\n${lines.join('')}`;
}
