// `skein watch` against the stand-in for GitLab. Git reaches its repository as a directory.
import { expect, test } from 'vitest';
import { scratchProject } from '../../../manual/examples.ts';
import { PATH } from './gitlab-project.ts';
import { type GitLabServer, PREFIX, startGitLab } from './gitlab-server.ts';

const FILES = {
  'agent.sh': 'echo "2 ${GITLAB_TOKEN:-without the token}" > price.txt\n',
  'price.txt': '1\n',
  'skein.yaml': `forge: gitlab
watch: { people: [ada], merge: true, seconds: 0.2 }
checks: [{ command: test -s price.txt, kind: build }]
agents: { script: { command: 'sh agent.sh {prompt}', price: 0.25 } }\n`,
};
const SLOWLY = { timeout: 180_000, interval: 200 };

async function clone(gitlab: GitLabServer) {
  gitlab.instance.requestsPerMinute = 1_000_000;
  const shop = scratchProject({
    env: { GITLAB_TOKEN: gitlab.token('bot'), SKEIN_FORGE_URL: gitlab.url + PREFIX },
  });
  shop.write({ '../log': '' });
  expect(await shop.run(`git clone -q ${gitlab.project.directory} .`)).toMatchObject({ code: 0 });
  return shop;
}

test('a labelled issue becomes a merge request, which is merged when its pipeline passes', async ({
  annotate,
}) => {
  await annotate('a real run in a service');
  await using gitlab = await startGitLab(FILES);
  const { project } = gitlab;
  const shop = await clone(gitlab);
  const issue = project.issue('Ada', 'Double the price', 'It should be 2.', ['skein']);
  const running = shop.start(
    `SKEIN_FORGE_REPOSITORY=${PATH} exec skein watch --agent script --pass-env GITLAB_TOKEN > ../log`,
  );
  let isEnded = false;
  void running.ended.then(() => (isEnded = true));
  try {
    await expect.poll(() => isEnded || project.requests.size > 0, SLOWLY).toBe(true);
    if (isEnded) expect.fail(`${(await running.ended).stderr}${shop.read('../log')}`);
    const request = project.requests.get(1);
    expect(request).toMatchObject({
      source: 'skein/ticket-1',
      state: 'opened',
      body: expect.stringContaining('Closes #1'),
    });
    project.pipeline({ sha: request.sha, ref: request.source, status: 'success' }, [
      { name: 'test', status: 'success' },
    ]);
    await expect.poll(() => [request.state, issue.state], SLOWLY).toEqual(['merged', 'closed']);
  } finally {
    await running.stop();
  }
  expect(project.git(['show', 'main:price.txt'])).toBe('2 without the token');
  expect(gitlab.violations).toEqual([]);
  expect(project.quickActions).toEqual([]);
});
