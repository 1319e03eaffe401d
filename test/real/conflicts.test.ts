// Two tasks change the same line: with the real Claude Code, and across an upgrade from an installed earlier release.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { git, repository } from '../features/run/repositories.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { hasClaude, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';
import { BIN } from '../support/cli.ts';

const RESOLVE = 'Resolve the conflicts in these files:';
const released = process.env.SKEIN_TEST_RELEASED;

const tasksFor = (fruits: string[]) => fruits.map((fruit) => `- [ ] Sell ${fruit} (id: ${fruit})\n`).join('');
const stock = (...goods: string[]) => `export const stock = ${JSON.stringify(['bread', ...goods])};\n`;
const testFor = (good: string) => `import assert from 'node:assert';
import { test } from 'node:test';
import { stock } from './stock.js';

test('sells ${good}', () => assert.ok(stock.includes('${good}')));\n`;

it.skipIf(!hasClaude)('Claude Code resolves a conflict in its own work (needs root and the agent programs)', async () => {
  const files = {
    'package.json': JSON.stringify({ type: 'module', scripts: { test: 'node --test' } }),
    'stock.js': stock(),
    'bread.test.js': testFor('bread'),
    'tasks.md': tasksFor(['apples', 'pears']),
  };
  await using machine = await isolatedMachine({ uid: NOBODY, files });
  const read = { read: 'stock.js' };
  machine.model.script = (request) => {
    if (request.prompt.includes(RESOLVE)) {
      return inOrder(read, { write: 'stock.js', content: stock('apples', 'pears') }, { run: 'node --test' })(request);
    }
    const fruit = /Task (\w+):/.exec(request.prompt)![1]!;
    return inOrder(
      read,
      { write: 'stock.js', content: stock(fruit) },
      { write: `${fruit}.test.js`, content: testFor(fruit) },
    )(request);
  };

  const { code, stdout, stderr } = await machine.run('skein run tasks.md --agent claude --max-agents 2'.split(' '));
  expect(code, stdout + stderr).toBe(0);
  const [winner, loser] = JSON.parse(stdout).tasks.toSorted((a, b) => a.attempts.length - b.attempts.length);
  expect(winner.attempts).toMatchObject([{ outcome: 'landed' }]);
  expect(loser.attempts).toMatchObject([
    { outcome: 'conflict', conflict: { files: ['stock.js'] } },
    { outcome: 'landed', resolves: loser.attempts[0].fence },
  ]);
  expect(loser.verified).toBe(true);

  const { prompt, results } = machine.model.requests.at(-1)!;
  expect(prompt).toContain(`Sell ${winner.id}`);
  expect(results[0]).toMatch(/<{7}.*={7}.*>{7}/);
  // The resolution wrote no test, so both tasks' tests were in its checkout.
  expect(results[2]).toContain('pass 3');
  expect((await machine.run(['git', 'show', 'skein/1:stock.js'])).stdout).toBe(stock('apples', 'pears'));
});

it.skipIf(released === undefined)('with SKEIN_TEST_RELEASED, a run that was killed during a conflict resumes', async () => {
  const outside = temporaryDirectory('conflict', '/var/tmp'); // a sandbox hides /tmp
  const fruits = ['apples', 'pears', 'plums'];
  // All three start from one base. Until the upgrade, an agent that finds another task's change hangs, and the other loser waits.
  const agent = `echo >> ${outside}/state/started; until [ $(wc -l < ${outside}/state/started) -ge 3 ]; do sleep 0.1; done
if grep -q ' ' stock.txt && [ ! -e ${outside}/state/upgraded ]; then echo >> ${outside}/state/hanging; sleep 600; fi
words=$({ grep -v '^[<=>|]' stock.txt; echo "\${SKEIN_TASK#Sell }" | head -1; } | tr ' ' '\\n' | sort -u)
echo $words > stock.txt\n`;
  const top = repository('conflict-upgrade', {
    'stock.txt': 'bread\n',
    'agent.sh': agent,
    'skein.yaml': JSON.stringify({ agents: { seller: { command: 'sh agent.sh {prompt}', state: [`${outside}/state`] } } }),
    'tasks.md': tasksFor(fruits),
  });
  const options = { cwd: top, env: { ...process.env, NODE_OPTIONS: undefined, SKEIN_CACHE: join(outside, 'cache') } };
  const flags = ['--agent=seller', '--check=grep -q bread stock.txt', '--max-agents=3'];
  const earlier = spawn(released!, ['run', 'tasks.md', ...flags], { ...options, stdio: 'ignore' });
  onTestFinished(() => void earlier.kill('SIGKILL'));
  const hanging = join(outside, 'state/hanging');
  await vi.waitUntil(() => existsSync(hanging), 120_000);
  const tasks = () => JSON.parse(execFileSync(released!, ['runs', 'show', '1'], options).toString()).tasks;
  await expect
    .poll(
      () =>
        tasks()
          .map(({ state }) => state)
          .toSorted(),
      { interval: 1000 },
    )
    .toEqual(['landed', 'queued', 'working']);
  earlier.kill('SIGKILL');
  await once(earlier, 'exit');
  const firstCommit = git(top, 'rev-parse', 'skein/1');
  writeFileSync(join(outside, 'state/upgraded'), '');

  const { status, stdout, stderr } = spawnSync(process.execPath, [BIN, 'resume', '1'], { ...options, encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
  const firstOutcomes: string[] = JSON.parse(stdout).tasks.map(({ attempts }) => attempts[0].outcome);
  expect(firstOutcomes.toSorted()).toEqual(['conflict', 'conflict', 'landed']);
  expect(git(top, 'show', 'skein/1:stock.txt')).toBe('apples bread pears plums');
  expect(git(top, 'rev-parse', 'skein/1~2')).toBe(firstCommit);
  expect(JSON.parse(execFileSync(process.execPath, [BIN, 'verify', '1'], options).toString()).sound).toBe(true);
});
