// A team changes skein.yaml on main while `skein watch` runs, on a real Gitea.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { hasGitea } from './gitea.ts';
import { RARELY, SLOWLY, watched } from './watch-service.ts';

const withGitea = it.skipIf(!hasGitea);
const AGENT = `case "$1" in
  *'is now merged'*) sed -i 's/TODO/TODO done/' file-*.txt ;;
  *) echo "$1" | grep -o 'TODO\\|tidy' | tail -1 >> "$(echo "$1" | grep -o 'file-[a-z]*' | head -1).txt" ;;
esac\n`;

async function service(name, settings) {
  const site = await watched(name, settings, '', { 'agent.sh': AGENT });
  const { repository, maintainer } = site;
  return Object.assign(site, {
    yaml: readFileSync(join(site.project.directory, 'skein.yaml'), 'utf8'),
    push: (file, text) => repository.commit(maintainer, 'main', file, text),
    logs: (text) => expect.poll(() => JSON.stringify(site.events()), SLOWLY).toContain(text),
    approve: async (ticket) =>
      repository.review(maintainer, (await site.pullOf(ticket)).number, 'APPROVED', ''),
  });
}

withGitea(
  'with Gitea, a check that is added on main judges the pull requests that are already open',
  async () => {
    using site = await service('checks', 'merge: approved');
    const failing = await site.open('Write TODO to file-draft');
    const passing = await site.open('Write tidy to file-final');
    for (const ticket of [failing, passing]) await site.reaches(ticket, 'in-review');
    await site.push('lint.sh', '! grep -qsx TODO file-*.txt\n');
    await site.push(
      'skein.yaml',
      site.yaml.replace('build }]', 'build }, { command: sh lint.sh, kind: build }]'),
    );
    await site.logs('applies from the next round: checks');

    // Its branch lacks the script of the new check.
    await site.repository.comment(site.maintainer, passing, 'Add tidy once more');
    await expect.poll(() => site.turns(passing, 'file-final'), RARELY).toBe(2);
    await site.reaches(passing, 'in-review');
    await site.approve(passing);
    await site.reaches(passing, 'merged');
    expect((await site.written(passing))[0]).toContain('Cost so far: 2.00 USD');

    await site.approve(failing);
    await expect
      .poll(async () => (await site.written(failing))[0], RARELY)
      .toMatch(/Cost so far: 2.00|merged/);
    expect((await site.pullOf(failing)).merged).toBe(false);
    expect(await site.file(failing, 'file-draft.txt')).toBe('TODO done\n');
  },
);

withGitea(
  'with Gitea, an invalid skein.yaml pauses skein watch, and a new agent command waits for the operator',
  async () => {
    using site = await service('operator', 'merge: approved');
    const approved = await site.open('Write tidy to file-first');
    await site.reaches(approved, 'in-review');
    await site.push('skein.yaml', `${site.yaml}chekcs: []\n`);
    await site.approve(approved);
    const waiting = await site.open('Write tidy to file-second');
    for (const ticket of [approved, waiting]) {
      await site.reaches(ticket, 'unusable');
      expect(await site.written(ticket)).toEqual([
        expect.stringContaining('skein.yaml:5: unknown key "chekcs"'),
      ]);
    }
    expect(site.states(waiting)).toEqual(['unusable']);

    await site.push(
      'skein.yaml',
      `${site.yaml.replace("'sh agent.sh", "'exit 1; sh agent.sh")}limits: { cost: 50, cost-day: 15 }\n`,
    );
    await site.logs('waits for the operator: agents.script.command, limits.cost. To accept that');
    await site.logs('5 USD per ticket, 15 USD per day');
    await site.reaches(approved, 'merged');
    await site.reaches(waiting, 'in-review');
    expect(await site.turns(waiting, 'file-second')).toBe(1);
    expect((await site.running.stop()).code).toBe(0);
  },
);
