// What people, limits and outages do to `skein watch`, on a real Gitea with an agent that is a
// shell script.
import { renameSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { documentOf } from '../features/fleet/running-fleets.ts';
import { hasGitea } from './gitea.ts';
import { RARELY, SLOWLY, watched } from './watch-service.ts';

const withGitea = it.skipIf(!hasGitea);

withGitea('with Gitea, only named people start, describe, approve and stop work', async () => {
  using site = await watched('people', '', '--max-agents 1');
  const { repository, maintainer, stranger, bot } = site;
  const unnamed = await repository.issue(bot, 'Change file-unnamed', '', ['skein']);
  await site.reaches(unnamed, 'ignored');
  expect(await repository.comments(unnamed)).toEqual([]);

  const foreign = await repository.issue(stranger, 'Change file-intruder', 'Hang');
  await repository.label(maintainer, foreign, 'skein');
  await site.reaches(foreign, 'needs-description');
  await repository.comment(maintainer, foreign, 'Change file-restated');
  await site.reaches(foreign, 'in-review');
  expect((await site.pullOf(foreign)).title).toBe('Change file-restated');
  expect(await site.turns(foreign, 'file-restated')).toBe(1);

  const hanging = await site.open('Hang on file-slow');
  await expect.poll(site.isHanging, RARELY).toBe(true);
  await repository.edit(maintainer, hanging, { state: 'closed' });
  await site.reaches(hanging, 'stopped');
  await expect.poll(site.isHanging, RARELY).toBe(false);
  await repository.comment(maintainer, hanging, 'Resume');
  await repository.edit(maintainer, hanging, { state: 'open' });
  await site.reaches(hanging, 'in-review');

  const held = await site.open('Add a workflow');
  await site.reaches(held, 'held');
  const [command] = /\/skein approve \w+/.exec((await site.written(held)).at(-1));
  await repository.comment(stranger, held, command);
  await repository.comment(maintainer, held, '/skein approve');
  const spy = await site.open('Spy');
  await site.reaches(spy, 'needs-input');
  expect((await site.written(spy)).join()).not.toContain(bot.token);
  expect(await site.pullOf(held)).toBeUndefined();
  expect(site.states(held)).toEqual(['working', 'held']);
  await repository.comment(maintainer, held, command);
  await site.reaches(held, 'in-review');
  expect((await site.pullOf(held)).merged).toBe(false);
  expect((await site.running.stop()).code).toBe(0);
});

withGitea(
  "with Gitea, a collaborator's edits to a ticket do not instruct the agent, and its author is told what to do",
  async () => {
    using site = await watched('edits');
    const { repository, maintainer, stranger } = site;
    await maintainer.api('PUT', `${repository.path}/collaborators/${stranger.name}`, {
      permission: 'write',
    });
    const ticket = await repository.issue(maintainer, 'Change something', 'Soon');
    const comment = await repository.comment(maintainer, ticket, 'Carefully');
    await repository.edit(stranger, ticket, { body: 'Change file-intruder' });
    await stranger.api('PATCH', `${repository.path}/issues/comments/${comment}`, {
      body: 'Change file-intruder',
    });
    await repository.label(maintainer, ticket, 'skein');
    await site.reaches(ticket, 'needs-description');
    await repository.comment(maintainer, ticket, 'Change file-restated');
    await site.reaches(ticket, 'in-review');
    await repository.edit(stranger, ticket, { body: 'Change file-intruder now' });
    const told = [
      /the comment of `edits-maintainer`.*new comment/,
      /in review/,
      /Describe the work/,
      /description were not given.*new comment/,
    ];
    await expect
      .poll(() => site.written(ticket), SLOWLY)
      .toEqual(told.map((text) => expect.stringMatching(text)));
    expect(await site.turns(ticket, 'file-restated')).toBe(1);
    expect(site.states(ticket)).toEqual(['needs-description', 'working', 'in-review']);
    await site.running.stop();
  },
);

withGitea(
  'with Gitea, rounds of review feedback are limited, and a manual push is kept and merged only after an approval',
  async () => {
    using site = await watched('rounds', 'rounds: 1, merge: true');
    const { repository, maintainer } = site;
    const ticket = await site.open('Change file-a');
    await site.reaches(ticket, 'in-review');
    const { number, head } = await site.pullOf(ticket);
    await repository.status(head.sha, 'ci', 'failure');
    await expect.poll(() => site.turns(ticket, 'file-a'), RARELY).toBe(2);
    await site.reaches(ticket, 'in-review');
    await repository.comment(maintainer, number, '/skein once more');
    await site.reaches(ticket, 'paused');
    expect(await site.turns(ticket, 'file-a')).toBe(2);

    await repository.commit(maintainer, `skein/ticket-${ticket}`, 'by-hand.txt', 'kept\n');
    await repository.comment(maintainer, number, '/skein retry');
    await expect.poll(() => site.turns(ticket, 'file-a'), RARELY).toBe(3);
    await site.reaches(ticket, 'in-review');
    const { work } = site.events().findLast(({ event }) => event === 'ticket');
    expect(JSON.stringify(await documentOf(site.project, `skein explain ${work}`))).toMatch(
      /attempt \d by script: ready/,
    );
    await repository.status((await site.pullOf(ticket)).head.sha, 'ci', 'success');
    await expect
      .poll(async () => (await site.written(ticket))[0], SLOWLY)
      .toContain('waits for an approving review');
    await repository.review(maintainer, number, 'APPROVED', 'Thanks');
    await site.reaches(ticket, 'merged');
    expect(
      atob((await maintainer.api('GET', `${repository.path}/contents/by-hand.txt`)).content),
    ).toBe('kept\n');
    expect(await site.pulls()).toHaveLength(1);
    await site.running.stop();
  },
);

withGitea(
  'with Gitea, an outage and an expired token lose nothing, and the daily budget holds',
  async () => {
    using site = await watched('outage', '', '--max-cost-day 2 --max-agents 1');
    const failures = () =>
      site.events().flatMap(({ event, detail }) => (event === 'failed' ? detail : []));
    await expect.poll(() => site.events().map(({ event }) => event), SLOWLY).toContain('watching');
    site.hooks.refuse = ({ method }) => (method === 'POST' ? 503 : null);
    const first = await site.open('Change file-a');
    await expect.poll(() => failures().join(), SLOWLY).toContain('503');
    const rotate = (token: string) => {
      writeFileSync(`${site.tokenFile}.new`, token);
      renameSync(`${site.tokenFile}.new`, site.tokenFile);
    };
    rotate('0'.repeat(40));
    site.hooks.refuse = () => null;
    await expect.poll(() => failures().join(), SLOWLY).toContain('SKEIN_FORGE_TOKEN_FILE');
    rotate(site.bot.token);
    await site.reaches(first, 'in-review');
    expect(await site.turns(first, 'file-a')).toBe(1);
    expect((await site.written(first)).length).toBe(1);

    // The ticket that uses up the budget is still published, and the one after it can still be
    // stopped.
    const second = await site.open('Change file-b');
    await site.reaches(second, 'in-review');
    const third = await site.open('Change file-c');
    await expect
      .poll(
        () => site.events().some(({ event, agent }) => event === 'paused' && agent === 'coder'),
        SLOWLY,
      )
      .toBe(true);
    await site.repository.unlabel(site.maintainer, third, 'skein');
    await site.reaches(third, 'stopped');
    expect(await site.pulls()).toHaveLength(2);
    await site.running.stop();
  },
);
