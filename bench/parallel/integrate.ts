/** Puts the features of a list on one branch, once with Skein and once with plain `git merge`, and judges both results. */
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { singleQuoted } from '../../src/core/kernel/shell-quote.ts';
import type { RunSummary } from '../../src/surfaces/shared/schema.ts';
import { git, temporary } from '../../tools/bench/repositories.ts';
import { failingFeatures, type FeatureList } from './feature-lists.ts';

export interface Branch {
  readonly ready: readonly string[];
  /** The ready features whose published tests fail on the final tree. */
  readonly failing: readonly string[];
}

export interface Integration {
  readonly skein: Branch;
  readonly git: Branch;
  /** Calls after each feature's first, as the agent itself counted them. */
  readonly furtherCalls: number;
  readonly tasks: RunSummary['tasks'];
  /** From the base to Skein's branch. */
  readonly diff: string;
}

const AGENTS = 4;
/** These published patches are held even when they run alone, and no person is there to approve them. */
const ALLOWED: Readonly<Record<string, string>> = {
  'task1559/feature1': 'removed-test',
  'task2068/feature5': 'skipped-test',
  'task2068/feature8': 'check-config',
  ...Object.fromEntries([1, 2, 3, 5, 7].map((number) => [`task2956/feature${number}`, 'edited-test'])),
};

/** `resolver` is a shell line that gets Skein's prompt on stdin. If it is null, every call after a feature's first fails. */
export async function integrate(program: string, list: FeatureList, resolver: string | null): Promise<Integration> {
  const home = temporary('parallel');
  try {
    const top = join(home, 'repository');
    git(home, 'clone', join(list.folder, 'tree'), top);
    git(top, 'remote', 'remove', 'origin');
    const tasks = await runSkein(program, list, resolver, home);
    const ready = tasks.filter(({ state }) => state === 'landed').map(({ id }) => id);
    const tip = ready.length === 0 ? 'main' : 'skein/1';
    return {
      skein: { ready, failing: await failingFeatures(list, top, tip, ready) },
      git: await mergeWithGit(list, top),
      furtherCalls: readFileSync(join(home, 'calls'), 'utf8').trim().split('\n').length - list.features.length,
      tasks,
      diff: git(top, 'diff', 'main', tip),
    };
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

async function runSkein(program: string, list: FeatureList, resolver: string | null, home: string): Promise<RunSummary['tasks']> {
  const top = join(home, 'repository');
  const write = (name: string, text: string): string => {
    writeFileSync(join(home, name), text);
    return join(home, name);
  };
  const tasks = list.features.map((id) => {
    const [heading = '', ...lines] = readFileSync(join(list.folder, id, 'feature.md'), 'utf8').split('\n');
    return {
      id,
      title: heading
        .replaceAll('*', '')
        .replace(/^\w+: /, '')
        .trim(),
      allow: ALLOWED[`${basename(list.folder)}/${id}`],
      text: lines.join('\n').trim(),
    };
  });

  mkdirSync(join(home, 'replayed'));
  const agent = write('agent.sh', agentScript(list, resolver, home));
  // A published patch applies only to the base, so nothing may land before the last feature has started. The check of the base
  // itself runs before the first one.
  const barrier = write(
    'wait-for-first-attempts.sh',
    `while n=$(ls ${singleQuoted(join(home, 'replayed'))} | wc -l); [ $n -gt 0 ] && [ $n -lt ${tasks.length} ]; do sleep 0.2; done\n`,
  );
  const flags = [
    `--agent=sh ${singleQuoted(agent)} {prompt}`,
    `--check=${list.check}`,
    ...(tasks.length > AGENTS ? [`--check=sh ${singleQuoted(barrier)}`] : []),
    `--max-agents=${AGENTS}`,
    ...(resolver === null ? ['--max-attempts=1'] : []),
    '--no-sandbox',
    '--evidence=off', // line coverage decides nothing
  ];
  const argv = [program, 'run', write('tasks.json', JSON.stringify(tasks)), ...flags];
  const env = {
    PATH: process.env.PATH,
    HOME: process.env.HOME,
    SKEIN_CACHE: join(home, 'cache'),
    GIT_CONFIG_GLOBAL: '/dev/null',
  };
  const skein = spawn(process.execPath, argv, { cwd: top, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const [stdout, stderr] = await Promise.all([readText(skein.stdout), readText(skein.stderr)]);

  for (const feature of list.features) {
    const record = join(home, 'replayed', feature);
    if (!existsSync(record) || readFileSync(record, 'utf8').trim() !== git(top, 'rev-parse', 'main^{tree}')) {
      throw new Error(`${list.name}: ${feature} was not replayed on the base: ${stdout}${stderr}`);
    }
  }
  return (JSON.parse(stdout) as RunSummary).tasks;
}

/** The script's argument is the prompt. A first call records the tree that it patched. */
function agentScript({ folder }: FeatureList, resolver: string | null, home: string): string {
  return `set -e
feature=$(${singleQuoted(process.execPath)} -p 'JSON.parse(fs.readFileSync(0)).id' <"$SKEIN_TASK_FILE")
home=${singleQuoted(home)} patches=${singleQuoted(folder)}/$feature
echo "$feature" >>"$home/calls"
if [ -e "$home/replayed/$feature" ]; then
  printf %s "$1" | env -i PATH="$PATH" HOME="$HOME" sh -c ${singleQuoted(resolver ?? 'exit 1')}
else
  { git apply --whitespace=nowarn "$patches/feature.patch" "$patches/tests.patch"; git rev-parse 'HEAD^{tree}'; } >"$home/replayed/$feature"
fi
`;
}

/** Merges the features in order, and leaves out each one that conflicts. */
async function mergeWithGit(list: FeatureList, top: string): Promise<Branch> {
  const ready: string[] = [];
  let tip = 'main';
  for (const feature of list.features) {
    git(top, 'checkout', '--force', '--detach', 'main');
    git(top, 'apply', '--index', join(list.folder, feature, 'feature.patch'), join(list.folder, feature, 'tests.patch'));
    git(top, 'commit', '-m', feature);
    try {
      git(top, 'merge', '--no-edit', tip);
      tip = git(top, 'rev-parse', 'HEAD');
      ready.push(feature);
    } catch {
      git(top, 'merge', '--abort'); // throws if the cause was not a conflict
    }
  }
  return { ready, failing: await failingFeatures(list, top, tip, ready) };
}
