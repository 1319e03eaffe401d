// Required checks, failures on the base and merge styles, on a real Gitea.
import { expect, it } from 'vitest';
import { openForge } from '../../src/features/runs/forges/index.ts';
import { hasGitea } from './gitea.ts';
import { RARELY, SLOWLY, watched } from './watch-service.ts';

const withGitea = it.skipIf(!hasGitea);

/** A ticket in review. */
async function inReview(site) {
  const ticket = await site.open('Write file-a');
  await site.reaches(ticket, 'in-review');
  const { number } = await site.pullOf(ticket);
  const summary = () => site.events().findLast((event) => event.ticket === String(ticket)).summary;
  return {
    ticket,
    number,
    forge: await openForge({
      kind: 'gitea',
      remoteUrl: site.remoteUrl,
      env: { GITEA_TOKEN: site.bot.token },
    }),
    head: async () => (await site.pullOf(ticket)).head.sha,
    awaits: (text) => expect.poll(summary, SLOWLY).toContain(text),
    pushToMain: (file) => site.repository.commit(site.maintainer, 'main', file, 'theirs\n'),
  };
}

withGitea(
  'with Gitea, only required checks are awaited, and a check that also fails on the base starts no agent',
  async () => {
    using site = await watched('required', 'merge: true');
    const { repository, maintainer } = site;
    const rule = {
      rule_name: 'ma*',
      enable_push: true,
      enable_status_check: true,
      status_check_contexts: ['C? / {test,e2e} (*)', 'l[!a]nt*'],
    };
    await maintainer.api('POST', `${repository.path}/branch_protections`, rule);
    const { ticket, head, awaits, pushToMain } = await inReview(site);
    await awaits('required CI to report');
    const broken = await pushToMain('broken');
    await repository.status(broken, 'CI / test (push)', 'pending');
    await repository.status(broken, 'audit', 'failure');
    await pushToMain('without-results');
    const first = await head();
    await repository.status(first, 'audit', 'failure');
    await repository.status(first, 'CI / test (pull_request)', 'failure');
    await awaits('CI on main, which may have the same failure');
    await repository.status(broken, 'CI / test (push)', 'failure');
    await awaits('required CI that also fails on main');

    await repository.status(await pushToMain('repaired'), 'CI / test (push)', 'success');
    await expect.poll(head, RARELY).not.toBe(first);
    const results = {
      audit: 'failure',
      coverage: 'pending',
      'CI / test (pull_request)': 'success',
    };
    for (const [job, state] of Object.entries(results)) {
      await repository.status(await head(), job, state);
    }
    await awaits('required CI to report on the latest commit: l[!a]nt*');
    await repository.status(await head(), 'lint/js', 'success');
    await site.reaches(ticket, 'merged');
    expect(site.causes(ticket).slice(1)).toEqual([
      'an update from main, which has fixed CI / test (pull_request)',
    ]);
  },
);

withGitea(
  'with Gitea, a resolved conflict is merged after the repository has changed to rebasing',
  async () => {
    using site = await watched('rebasing', 'merge: approved', '', {
      'agent.sh': `{ grep -v '^[<=>|]' file-a.ini; echo turn; } > next; mv next file-a.ini\n`,
      'file-a.ini': '',
    });
    const { repository, maintainer } = site;
    const { ticket, number, forge, head, awaits, pushToMain } = await inReview(site);
    const first = await head();
    const base = await pushToMain('file-a.ini');
    await expect.poll(head, RARELY).not.toBe(first);
    await awaits('an approving review');
    const resolved = await site.file(ticket, 'file-a.ini');
    // The default style stays one that is no longer allowed.
    await maintainer.api('PATCH', repository.path, {
      has_pull_requests: true,
      allow_merge_commits: false,
      allow_squash_merge: false,
    });
    await expect
      .poll(async () => forge.merge(number, await head()), RARELY)
      .toContain('Merge conflict in file-a.ini');

    await repository.review(maintainer, number, 'APPROVED', '');
    await site.reaches(ticket, 'merged');
    const [merged] = await maintainer.api('GET', `${repository.path}/commits?sha=main&limit=1`);
    const { content } = await maintainer.api('GET', `${repository.path}/contents/file-a.ini`);
    expect(merged.parents.map(({ sha }) => sha)).toEqual([base]);
    expect(atob(content)).toEqual(resolved);
  },
);
