// Tickets continue after a restart, and after a backup and restore, on a real Gitea.
import { writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';
import { hasGitea } from './gitea.ts';
import { RARELY, watched } from './watch-service.ts';

const agent = (gate) => `case "$1" in
  *Resume*) ;;
  *Hang*) until test -e ${gate}; do sleep 1; done ;;
  *workflow*) mkdir -p .github/workflows; echo 'on: push' > .github/workflows/ci.yml; exit ;;
  *Inquire*) echo 'Which one?'; exit ;;
  *Crash*) exit 1 ;;
esac
echo turn >> "$(echo "$1" | grep -o 'file-[a-z]*' | head -1).txt"\n`;

it.skipIf(!hasGitea)(
  'with Gitea, tickets in every state survive a restart and a restore',
  { timeout: 900_000 },
  async () => {
    // A sandbox hides /tmp.
    const gate = `${temporaryDirectory('gate', '/var/tmp')}/open`;
    const flags = '--max-attempts 1 --max-cost-day 100 --drain-seconds 1';
    using site = await watched('restore', 'merge: approved', flags, { 'agent.sh': agent(gate) });
    const { repository, maintainer, project } = site;
    const pullNumber = async (ticket) => (await site.pullOf(ticket)).number;
    const approve = async (ticket) =>
      repository.review(maintainer, await pullNumber(ticket), 'APPROVED', '');
    const skein = async (words) => {
      const { code, stdout } = await project.run(`skein ${words}`);
      expect(code, stdout).toBe(0);
    };
    const ticketIn = async (state, title) => {
      const ticket = await site.open(title);
      await site.reaches(ticket, state);
      return ticket;
    };

    const reviewed = await ticketIn('in-review', 'Change file-reviewed');
    const declined = await ticketIn('in-review', 'Change file-declined');
    const stopped = await ticketIn('in-review', 'Change file-stopped');
    const held = await ticketIn('held', 'Add a workflow');
    const asking = await ticketIn('needs-input', 'Inquire about file-asking');
    const failed = await ticketIn('not-done', 'Crash on file-failed');
    const working = await ticketIn('working', 'Hang on file-working');
    const blocked = await repository.issue(maintainer, 'Change file-blocked');
    await repository.block(blocked, reviewed);
    await repository.label(maintainer, blocked, 'skein');
    await repository.edit(maintainer, await pullNumber(declined), { state: 'closed' });
    await repository.edit(maintainer, stopped, { state: 'closed' });
    for (const [state, ticket] of Object.entries({ blocked, declined, stopped })) {
      await site.reaches(ticket, state);
    }
    const [approval] = /\/skein approve \w+/.exec((await site.written(held)).at(-1));
    await site.running.stop();

    await skein('backup ../backup');
    writeFileSync(gate, '');
    let running = site.start();
    await repository.comment(maintainer, held, approval);
    for (const ticket of [asking, failed]) await repository.comment(maintainer, ticket, 'Resume');
    await repository.edit(maintainer, await pullNumber(declined), { state: 'open' });
    await repository.edit(maintainer, stopped, { state: 'open' });
    await approve(reviewed);
    await site.reaches(reviewed, 'merged');
    const open = { declined, stopped, asking, failed, working, blocked };
    const tickets = [held, ...Object.values(open)];
    for (const ticket of tickets) await site.reaches(ticket, 'in-review');
    for (const [name, ticket] of Object.entries(open)) {
      expect(await site.turns(ticket, `file-${name}`), name).toBe(1);
    }
    const heads = async () => (await site.pulls()).map(({ head }) => head.sha).toSorted();
    const before = await heads();
    await running.stop();

    await skein('restore ../backup --replace');
    writeFileSync(`${project.directory}/../log`, '');
    running = site.start();
    const states = () => tickets.map((ticket) => site.states(ticket).at(-1));
    await expect.poll(states, RARELY).toEqual(tickets.map(() => 'in-review'));
    expect(await heads()).toEqual(before);
    expect((await site.written(blocked))[0]).toContain('Cost so far: 0.00 USD');
    await approve(asking);
    await site.reaches(asking, 'merged');
    expect(site.events().filter(({ level }) => level === 'error')).toEqual([]);
    await running.stop();
  },
);
