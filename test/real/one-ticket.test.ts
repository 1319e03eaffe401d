// The shortest whole path of `skein watch`: a real Gitea, the real Claude Code and a scripted
// model.
import { expect, it } from 'vitest';
import { forwardPort, hasGitea, sharedGitea } from './gitea.ts';
import { hasClaude, isolatedMachine } from './isolated-machine.ts';
import { watchedRepository } from './watched-repository.ts';

it.skipIf(!hasGitea || !hasClaude)(
  'with Gitea and Claude Code, one ticket becomes a merged pull request',
  async () => {
    await using machine = await isolatedMachine({
      files: {
        'skein.yaml': `forge: gitea\nwatch: { people: [shop-maintainer], merge: true, seconds: 1 }\nchecks: [{ command: node check.js, kind: build }]\n`,
        // A change to the file that a check runs would be held for review.
        'check.js': 'require("./price.js");\n',
        'price.js': 'const price = 1;\n',
      },
    });
    const gitea = await sharedGitea();
    using site = await watchedRepository(gitea, 'shop');
    const { repository, maintainer } = site;
    await using _relay = await forwardPort(machine, site.port);
    const remote = site.remoteUrl.replace('//', `//${maintainer.name}:${maintainer.token}@`);
    const pushed = await machine.run([
      'sh',
      '-c',
      `git remote add origin ${site.remoteUrl} && git push -q ${remote} main`,
    ]);
    expect(pushed).toMatchObject({ code: 0 });
    await repository.issue(maintainer, 'Double the price', 'It should be 2.', ['skein']);
    machine.model.script = ({ results }) =>
      results.length === 0 ? { run: "echo 'const price = 2;' > price.js" } : { say: 'Finished.' };
    machine.env.SKEIN_FORGE_TOKEN = site.bot.token;

    const stop = new AbortController();
    const service = machine.run(['skein', 'watch', '--agent', 'claude'], stop.signal);
    try {
      await expect
        .poll(site.pulls, { timeout: 180_000, interval: 500 })
        .toMatchObject([{ merged: false }]);
      const [{ head, body }] = await site.pulls();
      expect(body).toContain('Closes #1');
      await repository.status(head.sha, 'ci', 'success');
      await expect
        .poll(site.pulls, { timeout: 120_000, interval: 500 })
        .toMatchObject([{ merged: true }]);
    } finally {
      stop.abort();
      await service;
    }
    const main = await machine.run([
      'sh',
      '-c',
      `git fetch -q ${remote} main && git show FETCH_HEAD:price.js`,
    ]);
    expect(main).toMatchObject({ code: 0, stdout: 'const price = 2;\n' });
  },
);
