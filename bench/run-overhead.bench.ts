/**
 * The CPU time and memory that `skein run` needs when the agent and the checks take next to none.
 * Baseline in each round: a shell loop that gives each task a `git worktree`, runs the same agent
 * and check without a sandbox, and commits and merges durably. Both start from a fresh repository,
 * and for Go from the same warm build cache. Needs `go` on PATH.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { compiled, type Ran, run } from '../tools/bench/command.ts';
import { git, temporary } from '../tools/bench/repositories.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

interface Workload {
  readonly name: string;
  readonly tasks: number;
  readonly files: Readonly<Record<string, string>>;
  /** The file that the agent writes for a task. */
  readonly output: (task: string) => string;
  readonly check: string;
  readonly ratioMax: number;
}

interface Round {
  readonly skein: Ran;
  readonly loop: Ran;
}

const ROUNDS = 3;

const TRIVIAL: Workload = {
  name: '200 trivial tasks',
  tasks: 200,
  files: {
    ...Object.fromEntries(
      Array.from({ length: 30 }, (_, i) => [
        `lib/part-${i}.js`,
        `export const n = ${i};\n`.repeat(50),
      ]),
    ),
    'agent.sh': 'mkdir -p done && echo "$1" >"done/$1.txt"\n',
    'check.sh': 'test -s lib/part-0.js\n',
  },
  output: (task) => `done/${task}.txt`,
  check: 'sh check.sh',
  ratioMax: 2,
};

const GO: Workload = {
  name: '2 tasks in a Go module',
  tasks: 2,
  files: {
    'go.mod': 'module double\n\ngo 1.18\n',
    'double.go': 'package double\n\nfunc Double(n int) int { return 2 * n }\n',
    'double_test.go':
      'package double\n\nimport "testing"\n\nfunc TestDouble(t *testing.T) {\n\tif Double(4) != 8 {\n\t\tt.Error("not 8")\n\t}\n}\n',
    'agent.sh': `printf 'package double\\n\\nfunc Name%s() string { return "%s" }\\n' "$1" "$1" >"$1.go"\n`,
  },
  output: (task) => `${task}.go`,
  check: 'go test ./...',
  ratioMax: 5,
};

/** Arguments: the check, then the tasks. */
const LOOP = `
set -e
check=$1; shift
durable='-c core.fsync=committed,reference -c user.name=bench -c user.email=bench@localhost'
git switch -q -c loop
for task; do
  git worktree add -q --detach ../worktree loop
  commit=$(cd ../worktree && sh agent.sh "$task" && $check >&2 && git add -A && git $durable commit -q -m "$task" && git rev-parse HEAD)
  git $durable merge -q --ff-only "$commit"
  git worktree remove --force ../worktree
done`;

export default async function runOverheadBench(): Promise<readonly Measurement[]> {
  const home = temporary('run-overhead');
  try {
    const bin = compiled();
    const goCache = join(home, 'go-build');
    const env = { ...process.env, GOCACHE: goCache, GIT_CONFIG_GLOBAL: '/dev/null' };
    execFileSync('go', ['test', './...'], {
      cwd: createRepository(join(home, 'warm-up'), GO),
      env,
    });
    const measure = async (workload: Workload): Promise<Round[]> => {
      const rounds: Round[] = [];
      for (let round = 0; round < ROUNDS; round++) {
        rounds.push(
          await measureRound(join(home, `${workload.tasks}-${round}`), workload, bin, env),
        );
      }
      return rounds;
    };
    const go = await measure(GO);
    const trivial = await measure(TRIVIAL);
    return [cpuRow(TRIVIAL, trivial), ...memoryRows(TRIVIAL, trivial), cpuRow(GO, go)];
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

async function measureRound(
  place: string,
  workload: Workload,
  bin: string,
  env: NodeJS.ProcessEnv,
): Promise<Round> {
  const tasks = Array.from({ length: workload.tasks }, (_, i) => `t${i + 1}`);
  const landAll = async (name: string, argv: readonly string[], branch: string): Promise<Ran> => {
    const top = createRepository(join(place, name), workload);
    const ran = await run(argv, top, { ...env, SKEIN_CACHE: join(place, 'cache') });
    if (ran.exitCode !== 0) {
      throw new Error(
        `${workload.name}: ${name} exited with ${ran.exitCode}: ${ran.stderr.slice(-2000)}`,
      );
    }
    const landed = Number(git(top, 'rev-list', '--count', `main..${branch}`));
    if (landed !== tasks.length) {
      throw new Error(`${workload.name}: ${name} landed ${landed} commits`);
    }
    return ran;
  };
  const list = join(place, 'tasks.md');
  mkdirSync(place);
  writeFileSync(
    list,
    tasks.map((task) => `- [ ] ${task} (id: ${task}, claims: ${workload.output(task)})\n`).join(''),
  );
  const flags = [
    '--agent',
    'sh agent.sh {task}',
    '--check',
    workload.check,
    '--max-agents',
    '2',
    '--json',
  ];
  return {
    loop: await landAll('loop', ['/bin/sh', '-c', LOOP, 'loop', workload.check, ...tasks], 'loop'),
    skein: await landAll('skein', [process.execPath, bin, 'run', list, ...flags], 'skein/1'),
  };
}

function createRepository(place: string, { files }: Workload): string {
  const top = join(place, 'repository');
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, path)), { recursive: true });
    writeFileSync(join(top, path), text);
  }
  git(top, 'init', '-q', '-b', 'main');
  git(top, 'config', 'gc.auto', '0');
  git(top, 'add', '-A');
  git(top, 'commit', '-q', '-m', 'base');
  return top;
}

function cpuRow({ name, ratioMax }: Workload, rounds: readonly Round[]): Measurement {
  return {
    name: `CPU time of ${name}, all processes`,
    unit: 's',
    samples: rounds.map(({ skein }) => skein.cpuSeconds),
    baseline: { name: 'shell loop', samples: rounds.map(({ loop }) => loop.cpuSeconds) },
    target: { ratio: ratioMax },
  };
}

function memoryRows({ name }: Workload, rounds: readonly Round[]): Measurement[] {
  const samples = rounds.flatMap(({ skein }) =>
    skein.peakBytes === null ? [] : [skein.peakBytes / 2 ** 20],
  );
  return samples.length === 0
    ? []
    : [
        {
          name: `Peak memory of the largest process, ${name}`,
          unit: 'MiB',
          samples,
          target: { value: 250 },
        },
      ];
}
