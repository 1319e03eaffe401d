/** `skein pr`: pushes a run's branch and opens or updates its pull request. */
import { findOnPath } from '../adapters/agents/presets/presets.ts';
import { asUser } from './as-user.ts';
import type { Halts } from '../../../platform/halt/halts.ts';
import { refuse } from '../../../platform/problem.ts';
import { pullRequestTarget } from './pull-request-target.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { PublishOptions, PullRequest, RunView } from '../types.ts';

export async function publishRun(
  { repository, halts }: { readonly repository: string; readonly halts: Halts },
  view: RunView,
  text: { readonly title: string; readonly body: string },
  options: PublishOptions,
): Promise<Outcome<PullRequest>> {
  const { run } = view.run.spec;
  const branch = `skein/${run}`;
  const target = await pullRequestTarget(repository, view.run.spec, options);
  if (!target.ok) return target;
  const { remote, flags } = target.value;
  const again = Object.entries(options).map(([name, value]) => ` --${name} ${value}`);
  const commands = [`git push ${remote ?? '<remote>'} ${branch}`, `skein pr ${run}${again.join('')}`];
  if (remote === null) return { ok: true, value: { published: false, why: 'this repository has no remote', commands } };
  if (findOnPath('gh', process.env.PATH ?? '') === null)
    return { ok: true, value: { published: false, why: 'gh is not on PATH', commands } };
  const halted = await halts.refusal([`run/${run}`]);
  if (halted !== null) return { ok: false, problem: halted };
  const pushed = await asUser(repository, ['git', 'push', remote, `refs/heads/${branch}:refs/heads/${branch}`]);
  if (pushed.exitCode !== 0)
    return refuse(
      'missing',
      `git push to ${remote} failed with exit code ${pushed.exitCode}`,
      [pushed.stderr.toString().trim()],
      commands[0]!,
    );
  const since = await halts.refusal([`run/${run}`]);
  if (since !== null) return { ok: false, problem: since };
  const content = ['--title', text.title, '--body-file', '-'];
  const created = await asUser(repository, ['gh', 'pr', 'create', ...flags, ...content], text.body);
  // gh knows which open pull request has this head and base, also across forks, and names it.
  const existing = created.exitCode === 0 ? undefined : /already exists:\s+(https?:\/\/\S+)/.exec(created.stderr.toString())?.[1];
  const made = existing === undefined ? created : await asUser(repository, ['gh', 'pr', 'edit', existing, ...content], text.body);
  if (made.exitCode !== 0)
    return refuse(
      'missing',
      `gh pr ${existing === undefined ? 'create' : 'edit'} failed with exit code ${made.exitCode}`,
      [made.stderr.toString().trim()],
      commands[1]!,
    );
  if (existing !== undefined) return { ok: true, value: { published: true, url: existing, updated: true } };
  return { ok: true, value: { published: true, url: made.stdout.toString().trim().split('\n').at(-1) ?? '' } };
}
