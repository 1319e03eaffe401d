/**
 * Records a repository in which a release was killed during a run: one task has landed, and two
 * others conflict with it.
 *
 * Usage: node record.ts VERSION COMMAND..., where COMMAND starts that release's `skein`.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { writeFixture } from '../stored-files.ts';

const [version, program, ...programArgs] = process.argv.slice(2);
const outside = realpathSync(mkdtempSync(join(tmpdir(), 'skein-fixture-')));
const top = join(outside, 'repo');
const options = {
  cwd: top,
  env: { PATH: process.env.PATH, HOME: outside, SKEIN_CACHE: join(outside, 'cache') },
};
const git = (...args) => execFileSync('git', args, { ...options, encoding: 'utf8' }).trim();

// While `outside` exists, all three agents start from one base, and an agent that finds another
// task's change hangs.
const AGENT = `if [ -d ${outside} ]; then
  echo >> ${outside}/started; until [ $(wc -l < ${outside}/started) -ge 3 ]; do sleep 0.1; done
  if grep -q ' ' stock.txt; then touch ${outside}/hanging; sleep 60; fi
fi
words=$({ grep -v '^[<=>|]' stock.txt; echo "\${SKEIN_TASK#Sell }" | head -1; } | tr ' ' '\\n' | sort -u)
echo $words > stock.txt\n`;

try {
  mkdirSync(top);
  writeFileSync(join(top, 'stock.txt'), 'bread\n');
  writeFileSync(join(top, 'agent.sh'), AGENT);
  writeFileSync(
    join(top, 'tasks.md'),
    ['apples', 'pears', 'plums'].map((id) => `- [ ] Sell ${id} (id: ${id})\n`).join(''),
  );
  git('init', '--quiet', '--template=', '--initial-branch=main');
  git('config', 'user.name', 'Test');
  git('config', 'user.email', 'test@example.com');
  git('add', '--all');
  git('commit', '--quiet', '--message=first');

  const flags = [
    '--agent=sh:sh agent.sh',
    '--check=grep -q bread stock.txt',
    '--max-agents=3',
    '--no-sandbox',
  ];
  const skein = spawn(program, [...programArgs, 'run', 'tasks.md', ...flags], {
    ...options,
    stdio: 'inherit',
  });
  const exited = once(skein, 'exit');
  while (!existsSync(join(outside, 'hanging'))) {
    if (skein.exitCode !== null) {
      throw new Error(`the run ended before its conflict under ${version}`);
    }
    await sleep(100);
  }
  await sleep(3000); // for the third task's conflict
  skein.kill('SIGKILL');
  await exited;
  await sleep(1000); // for the process supervisor, which ends the agents

  writeFixture(new URL(`fixtures/${version}.json.br`, import.meta.url), top, {
    tip: git('rev-parse', 'skein/1'),
  });
} finally {
  rmSync(outside, { recursive: true, force: true });
}
