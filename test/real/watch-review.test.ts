// Reviewing and merging through `skein watch`, on a real Gitea with an agent that is a shell
// script.
import { expect, it } from 'vitest';
import { hasGitea } from './gitea.ts';
import { RARELY, SLOWLY, watched } from './watch-service.ts';

const withGitea = it.skipIf(!hasGitea);
const PNG = Buffer.from('89504e470d0a1a0a0000000d49484452', 'hex');

// It acts on the last keyword of its prompt, and otherwise records what it was given.
const REVIEWED = `case "$(echo "$1" | grep -o 'DO-[a-z]*' | tail -1)" in
  DO-explain) printf '[1] It keeps the order.\\n[2] It is the default.\\n' ;;
  DO-ask) echo 'Which name?' ;;
  DO-workflow) mkdir -p .github/workflows; echo 'on: push' > .github/workflows/ci.yml ;;
  *) printf '%s\\n' one two >> list.txt; ls "$SKEIN_ATTACHMENTS" > files.txt; echo "$1" > prompt.txt; echo 'Extended the list.' ;;
esac
`;

withGitea(
  'with Gitea, review happens on the pull request, and conversational comments start no agent',
  async () => {
    const files = {
      'agent.sh': REVIEWED,
      '.gitea/pull_request_template.md': '## Summary\n\n## Checklist\n\n- [ ] Tried by hand\n',
    };
    using site = await watched('review', 'merge: approved, rounds: 9', '--max-cost 5', files);
    const { repository, maintainer, stranger, bot } = site;
    const ticket = await repository.issue(maintainer, 'Start a list');
    await repository.comment(
      maintainer,
      ticket,
      `Like this: ![screen](${await repository.upload(maintainer, ticket, PNG)})`,
    );
    await repository.label(maintainer, ticket, 'skein');
    await site.reaches(ticket, 'in-review');
    const { number, body } = await site.pullOf(ticket);
    expect(body.includes('- [ ] Tried by hand')).toBe(true);
    expect(await site.file(ticket, 'files.txt')).toMatch(/\.png\n/);
    const answers = async (text, by = maintainer) => {
      const { length } = await site.written(number);
      await repository.comment(by, number, text);
      await expect
        .poll(async () => (await site.written(number)).length, SLOWLY)
        .toBeGreaterThan(length);
      return (await site.written(number))[length];
    };

    await repository.comment(maintainer, number, `Thanks!\n\n> ask @${bot.name}`);
    expect(await answers('/skein aprove')).toContain('`aprove` is not a command');
    expect(await answers('/skein retry', stranger)).toContain('not in `watch.people`');
    expect(site.causes(ticket)).toHaveLength(1);

    const lines = [1, 2].map((line) => ({ path: 'list.txt', line, body: 'DO-explain this' }));
    await repository.review(maintainer, number, 'COMMENT', '', lines);
    const replies = async () => {
      const reviews = await maintainer.api('GET', `${repository.path}/pulls/${number}/reviews`);
      const own = reviews.filter(({ user }) => user.login === bot.name);
      const comments = await Promise.all(
        own.map(({ id }) =>
          maintainer.api('GET', `${repository.path}/pulls/${number}/reviews/${id}/comments`),
        ),
      );
      return comments.flat().map((one) => [one.position, /It .*/.exec(one.body)[0]]);
    };
    await expect.poll(replies, RARELY).toEqual([
      [1, 'It keeps the order.'],
      [2, 'It is the default.'],
    ]);

    expect(await answers(`@${bot.name} DO-ask me`)).toContain('Which name?');
    expect(await answers('DO-extend it')).toMatch(/changed in [0-9a-f]{40}[^]*Extended the list/);
    const prompt = await site.file(ticket, 'prompt.txt');
    expect(/@@.*\n\+one\n\+two/.test(prompt)).toBe(true);
    expect(prompt.includes('Thanks!')).toBe(false);

    expect(await answers('/skein DO-workflow please')).toMatch(/```diff\n[^]*\+on: push/);
    expect(await answers('/skein reject')).toContain('discarded');
    await site.reaches(ticket, 'in-review');
    expect(await answers('/skein DO-extend again')).toContain('/skein budget 10');
    expect(await answers('/skein budget 10')).toContain('Work continues');
    await expect.poll(() => site.file(ticket, 'list.txt'), RARELY).toBe('one\ntwo\n'.repeat(3));
    await site.reaches(ticket, 'in-review');
    await repository.review(maintainer, number, 'APPROVED', `Thank you, @${bot.name}`);
    await site.reaches(ticket, 'merged');
    expect(site.causes(ticket).map((cause) => cause.replace(/ (by|from) review-.*/, ''))).toEqual([
      'a new ticket',
      'a line comment',
      'a comment',
      'a comment',
      'a comment',
      'a rejection',
      'a comment',
      '/skein retry',
    ]);
    await site.running.stop();
  },
);

withGitea(
  "with Gitea, a pull request's approval survives an update from its base, which waits for CI and for a writer's consent",
  async () => {
    using site = await watched('update', 'merge: approved');
    const { repository, maintainer, stranger } = site;
    await maintainer.api('PUT', `${repository.path}/collaborators/${stranger.name}`, {
      permission: 'write',
    });
    const rule = {
      rule_name: 'main',
      enable_push: true,
      block_on_outdated_branch: true,
      dismiss_stale_approvals: true,
    };
    await maintainer.api('POST', `${repository.path}/branch_protections`, rule);
    const ticket = await site.open('Change file-a');
    await site.reaches(ticket, 'in-review');
    const waitsFor = (text) =>
      expect
        .poll(async () => (await site.written(ticket))[0], SLOWLY)
        .toContain(`waits for ${text}`);
    const { number, head } = await site.pullOf(ticket);
    const moved = await repository.commit(maintainer, 'main', 'other.txt', 'other\n');
    await repository.review(stranger, number, 'REQUEST_CHANGES', 'INTRUDER');
    await repository.status(head.sha, 'ci', 'success');
    await repository.review(maintainer, number, 'APPROVED', '');
    await waitsFor(`the approval of everyone who requested changes: ${stranger.name}`);
    await repository.review(stranger, number, 'APPROVED', '');
    await waitsFor('CI to report on the latest commit: ci');
    const updated = (await site.pullOf(ticket)).head.sha;
    const { parents } = await maintainer.api('GET', `${repository.path}/git/commits/${updated}`);
    expect(parents.map(({ sha }) => sha)).toEqual([head.sha, moved]);
    await repository.status(updated, 'ci', 'success');
    await site.reaches(ticket, 'merged');
    expect((await site.written(ticket))[0]).toContain('1.00 USD');
    await site.running.stop();
  },
);

withGitea('with Gitea, a ticket says whether it waits for an agent or for the budget', async () => {
  using site = await watched('waits', '', '--max-agents 1 --max-cost-day 1');
  const summary = (ticket) =>
    site.events().findLast((one) => one.ticket === String(ticket))?.summary;
  const hanging = await site.open('Hang on file-a');
  await site.reaches(hanging, 'working');
  const second = await site.open('Change file-b');
  await expect.poll(() => summary(second), SLOWLY).toBe('waiting for a free agent');
  await expect.poll(site.isHanging, RARELY).toBe(true);
  await site.repository.edit(site.maintainer, hanging, { state: 'closed' });
  await expect.poll(() => summary(second), SLOWLY).toContain('waiting for the daily budget');
  await site.running.stop();
});
