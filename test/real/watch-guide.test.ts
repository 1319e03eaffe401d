/** Follows docs/guides/watch.md against a real Gitea. `claude` is a script. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Block, scratchProject } from '../manual/examples.ts';
import { followGuide } from '../manual/guide.ts';
import { hasGitea, sharedGitea } from './gitea.ts';

const CLAUDE = `#!/bin/sh
if grep -q 'price = 2' price.js; then
  cat "$SKEIN_TASK_FILE" - | grep -q 'export the currency' && echo "export const currency = 'EUR';" >> price.js
else
  echo 'export const price = 2;' > price.js
fi
echo '{"type":"result","subtype":"success","is_error":false,"result":"Done","total_cost_usd":0.12}'
`;
const FILES = {
  'package.json': '{ "type": "module" }\n',
  'price.js': 'export const price = 1;\n',
  'price.test.js': `import assert from 'node:assert';
import test from 'node:test';
import { price } from './price.js';

test('the price is positive', () => assert.ok(price > 0));
`,
  'tools/claude': CLAUDE,
};
const [TICKET, PULL_REQUEST] = [1, 2];
const SLOWLY = { timeout: 60_000, interval: 250 };

test.skipIf(!hasGitea)(
  'with Gitea, the watch guide works as written',
  { timeout: 600_000 },
  async () => {
    const gitea = await sharedGitea();
    const [maintainer, bot] = [await gitea.user('maintainer'), await gitea.user('skein-bot')];
    const repository = await gitea.repository(maintainer, 'shop', {
      writers: [bot],
      isEmpty: true,
    });
    const project = scratchProject({ git: true, files: FILES });
    project.write({
      '../home/.git-credentials': `${gitea.url.replace('//', `//maintainer:${maintainer.token}@`)}\n`,
    });
    const pushed = await project.run(`git config --global credential.helper store
    git remote add origin ${repository.remoteUrl} && git push -qu origin main`);
    expect(pushed).toMatchObject({ code: 0 });
    await repository.issue(maintainer, 'Double the price', 'It should be 2.', ['skein']);
    const ticket = () => maintainer.api('GET', `${repository.path}/issues/${TICKET}`);
    const pull = () => maintainer.api('GET', `${repository.path}/pulls/${PULL_REQUEST}`);

    /** What the guide tells the reader to do on the forge. */
    const before = async ({ text, attributes }: Block): Promise<void> => {
      if (text.includes('ticket-1:price.js')) {
        await repository.comment(maintainer, PULL_REQUEST, '/skein also export the currency');
      }
      if (text.includes('git pull')) {
        await expect.poll(ticket, SLOWLY).toMatchObject({ state: 'closed' });
      }
      if (attributes.stop === undefined) return;
      // Gitea moves a pull request to a pushed commit in the background, and an approval belongs to
      // a commit.
      const head = (await project.run('git rev-parse skein/ticket-1')).stdout.trim();
      await expect.poll(pull, SLOWLY).toMatchObject({ head: { sha: head }, merged: false });
      await repository.review(maintainer, PULL_REQUEST, 'APPROVED', '');
    };
    await followGuide('docs/guides/watch.md', project, {
      before,
      env: { PATH: `${join(project.directory, 'tools')}:${project.env.PATH}` },
      replace: {
        'http://localhost:3000': gitea.url,
        YOUR_TOKEN: bot.token,
        'shop 1:': 'project 1:', // the log names the clone's directory
        'watch:\n': 'watch:\n  seconds: 1\n',
      },
    });
  },
);
