// `skein watch` with tickets from Linear and pull requests on GitHub, both as local servers that
// check the published schemas.
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { jsonLines } from '../features/fleet/running-fleets.ts';
import { startGitHub } from '../features/runs/forges/github-server.ts';
import { startLinear } from '../features/runs/forges/linear-server.ts';
import { scratchProject } from '../manual/examples.ts';

// As pasted: a mention, a label with a decomposed accent and a no-break space, and carriage
// returns.
const SETTINGS = `forge: github
watch: { tickets: 'linear:ENG', label: cafe\u0301\u00A0bot, people: ['@ada', ada@example.invalid], base: main, merge: true, seconds: 0.2 }
checks: [{ command: sh -n agent.sh, kind: build }]
agents: { script: { command: 'sh agent.sh {prompt}', price: 0.25 } }\n`.replaceAll('\n', '\r');
const SLOWLY = { timeout: 180_000, interval: 200 };

test('a Linear ticket waits for its label and blocker, becomes a pull request, and is closed', async ({
  annotate,
}) => {
  await annotate('a real run');
  await using github = await startGitHub();
  await using linear = await startLinear();
  // With the real limits, polls would be many seconds apart.
  github.hourlyLimit = linear.limits.requests = linear.limits.complexity = 1e9;
  const project = scratchProject({
    git: true,
    files: { 'agent.sh': 'echo "$1" > prompt.txt', 'skein.yaml': SETTINGS },
  });
  await project.run(
    'git clone -q --bare . ../shop.git; git remote add origin ../shop.git; touch ../log',
  );
  // The stand-in has no git, so it is told what was pushed.
  github.branches.has = (branch) =>
    github.branches.set(branch, project.read(join('../shop.git/refs/heads', branch)).trim()).size >
    0;

  const [blocker, ticket] = [
    linear.issue('ada', 'First'),
    linear.issue('ada', 'Fix the total', 'It is off by one.'),
  ];
  const unnamed = linear.issue('eve', 'Other', '', ['café bot']);
  linear.relate(ticket, 'blocks', blocker);
  linear.comment('eve', ticket, 'INTRUDER');
  linear.comment('ada', ticket, 'Round it down');
  const env = {
    SKEIN_FORGE_URL: github.url,
    SKEIN_FORGE_REPOSITORY: 'acme/shop',
    SKEIN_FORGE_TOKEN: github.token('bot'),
    SKEIN_LINEAR_URL: linear.url,
    LINEAR_API_KEY: linear.token('bot'),
  };
  const running = project.start('exec skein watch --agent script --no-sandbox > ../log', { env });
  const states = (id: string) =>
    jsonLines(project.read('../log').replace(/[^\n]*$/, '')).flatMap((one) =>
      one.ticket === id ? one.state : [],
    );
  const written = () =>
    linear.issues
      .get(ticket)
      .stored.slice(2)
      .map(({ body }) => body);
  await expect.poll(() => states(unnamed), SLOWLY).toEqual(['ignored']);
  linear.edit('ada', ticket, { labels: ['café bot'] });
  await expect.poll(written, SLOWLY).toEqual([`**Skein:** blocked by ${blocker}.`]);
  linear.edit('ada', blocker, { stateId: 'done' });
  await expect
    .poll(written, SLOWLY)
    .toEqual([expect.stringMatching(/in review[^]*\/pull\/1[^]*0\.25 USD/)]);

  const pull = github.items.get(1);
  expect(pull).toMatchObject({
    head: `skein/ticket-${ticket}`,
    title: 'Fix the total',
    body: expect.stringContaining(`Closes ${ticket}\n`),
  });
  const prompt = (await project.run(`git -C ../shop.git show ${pull.head}:prompt.txt`)).stdout;
  expect(/off by one[^]*Round it down/.test(prompt)).toBe(true);
  expect(prompt.includes('INTRUDER')).toBe(false);
  github.review('ada', 1, 'APPROVED', '');
  await expect.poll(() => linear.issues.get(ticket).state.id, SLOWLY).toBe('done');
  expect(pull.state).toBe('MERGED');
  expect(github.items.size).toBe(1);
  expect(written()).toEqual([expect.stringContaining('merged.')]);
  expect((await running.stop()).code).toBe(0);
  expect([...github.violations, ...linear.violations]).toEqual([]);
});
