/**
 * What shared files cost a run. Each task adds a module, its test, a changelog line and an export.
 * In the baseline the last two go into files of the task's own. Every agent call takes the same
 * time, also one that resolves a conflict.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RunSummary } from '../src/surfaces/shared/schema.ts';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { git, temporary } from '../tools/bench/repositories.ts';

const ROUNDS = 3;
const AGENTS = 8;
const AGENT_SECONDS = 30;
const TASKS = Array.from({ length: 16 }, (_, index) => `part${index + 1}`);

/** Arguments: the task, and the prefix of its changelog and index. */
const EDIT = `set -e
changelog=$2CHANGELOG.md index=$2index.js
if [ -e "$1.js" ]; then exec sed -i '/^[<=>|]\\{7\\}/d' "$changelog" "$index"; fi
echo "export const $1 = (text) => '$1: ' + text;" >"$1.js"
echo "export { $1 } from './$1.js';" >>"$index"
echo "- Add $1." >>"$changelog"
cat >"test/$1.test.js" <<END
import assert from 'node:assert';
import { test } from 'node:test';
import { $1 } from '../$index';

test('$1 labels a text', () => assert.equal($1('a'), '$1: a'));
END
`;

interface Round {
  readonly seconds: number;
  readonly attempts: number;
}

export default async function sharedFilesBench(): Promise<readonly Measurement[]> {
  const program = compiled();
  const shared: Round[] = [];
  const separate: Round[] = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    shared.push(await runTasks(program, true));
    separate.push(await runTasks(program, false));
  }
  const compare = (field: keyof Round): Pick<Measurement, 'samples' | 'baseline'> => ({
    samples: shared.map((round) => round[field]),
    baseline: { name: 'no shared file', samples: separate.map((round) => round[field]) },
  });
  return [
    {
      name: `Time of ${TASKS.length} tasks that share two files`,
      unit: 's',
      ...compare('seconds'),
      target: { ratio: 1.3 },
    },
    { name: 'Attempts', unit: '', ...compare('attempts') },
  ];
}

async function runTasks(program: string, isShared: boolean): Promise<Round> {
  const home = temporary('shared-files');
  const top = join(home, 'repository');
  const prefix = (task: string): string => (isShared ? '' : `${task}-`);
  try {
    mkdirSync(join(top, 'test'), { recursive: true });
    writeFileSync(
      join(top, 'package.json'),
      JSON.stringify({ name: 'parts', type: 'module', scripts: { test: 'node --test' } }),
    );
    writeFileSync(join(top, 'edit.sh'), EDIT);
    writeFileSync(
      join(top, 'agent.sh'),
      `sleep ${AGENT_SECONDS}; task=$(echo "$1" | head -1); sh edit.sh "$task" "${prefix('$task')}"\n`,
    );
    writeFileSync(
      join(top, 'tasks.md'),
      TASKS.map((task) => `- [ ] ${task} (id: ${task})\n`).join(''),
    );
    execFileSync('sh', ['edit.sh', 'part0'], { cwd: top });
    git(top, 'init', '-b', 'main');
    git(top, 'add', '-A');
    git(top, 'commit', '-m', 'base');

    const argv = [
      process.execPath,
      program,
      'run',
      'tasks.md',
      '--agent=sh agent.sh {task} {prompt}',
      `--max-agents=${AGENTS}`,
    ];
    const { exitCode, stdout, stderr, wallMs } = await run(argv, top, {
      ...process.env,
      SKEIN_CACHE: join(home, 'cache'),
    });
    if (exitCode !== 0) throw new Error(`not every task is ready: ${stdout}${stderr}`);

    git(top, 'checkout', '--detach', 'skein/1');
    execFileSync(process.execPath, ['--test', ...TASKS.map((task) => `test/${task}.test.js`)], {
      cwd: top,
    });
    for (const task of TASKS) {
      const count =
        readFileSync(join(top, `${prefix(task)}CHANGELOG.md`), 'utf8').split(`- Add ${task}.`)
          .length - 1;
      if (count !== 1) throw new Error(`the changelog names ${task} ${count} times`);
    }
    const attempts = (JSON.parse(stdout) as RunSummary).tasks.flatMap(
      (task) => task.attempts,
    ).length;
    console.log(
      `${isShared ? 'shared' : 'separate'} files: ${Math.round(wallMs / 1000)} s, ${attempts} attempts`,
    );
    return { seconds: wallMs / 1000, attempts };
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}
