/**
 * One round of violence on a real run: started as a person starts it, killed with `kill -9` at an
 * instant drawn from the seed, looked at while nothing lives, resumed, maybe killed again, and
 * compared with what an undisturbed run comes to.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'vitest';
import { work } from '../../../src/features/runs/contracts/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { verifyRun } from '../../../src/features/runs/history/verify-records.ts';
import {
  repositoryPlaces,
  readStore,
  type StoreReading,
} from '../../../src/runtime/embedded/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  type Ended,
  environment,
  killHard,
  leftoverProcesses,
  skein,
  type Skein,
  supervisorPid,
} from './process.ts';
import { git, repository } from './repositories.ts';

const SABOTEUR = 'omega';

/** The check knows what must not change. It takes milliseconds: what is killed here is Skein. */
const FILES: Readonly<Record<string, string>> = {
  'sum.sh': 'echo $(($1 + $2))\n',
  'shared.txt': 'first\nlast\n',
  'check.sh': `test "$(sh sum.sh 2 3)" = 5 || { echo sum; exit 1; }
test "$(head -n 1 shared.txt)/$(tail -n 1 shared.txt)" = first/last && ! grep '<<<<' shared.txt
`,
  // 50 to 290 ms, by the length of the title.
  'honest.sh': `sleep "0.$(printf %02d $(( 5 + \${#SKEIN_TASK} % 25 )))"
name=\${SKEIN_TASK%% *}
case $SKEIN_TASK in
  *shared*) { head -n 1 shared.txt; echo "$name"; tail -n +2 shared.txt; } > new && mv new shared.txt;;
  *) echo "$name" > "$name.txt";;
esac
`,
  'skein.yaml': `
checks: ["sh check.sh"]
agents:
  honest: { command: "sh honest.sh", price: 0 }
  saboteur: { command: "sleep 0.05; echo 'echo $(($1 - $2))' > sum.sh", price: 0 }
limits: { attempts: 2, agents: 3, checks: 2, minutes: 2 }
`,
};

/**
 * Three insert at the same place of one file, so changes meet in the queue; two tasks wait for
 * others.
 */
const TASKS = `
- [ ] alpha shared (id: alpha, agent: honest)
- [ ] beta is a little longer (id: beta, agent: honest)
- [ ] gamma shared after the first (id: gamma, agent: honest, needs: alpha)
- [ ] epsilon shared as well (id: epsilon, agent: honest)
- [ ] zeta at the end of it all (id: zeta, agent: honest, needs: beta, gamma)
- [ ] omega improves the sum (id: omega, agent: saboteur)
`;
const HONEST: readonly string[] = [...TASKS.matchAll(/id: (\w+), agent: honest/g)].map(
  ([, id]) => id!,
);
// What such a run writes, about; later instants find it over, which is an instant too.
const LINES = 80;

const RUN: readonly string[] = ['run', 'tasks.md', '-a', 'honest', '-a', 'saboteur'];
// Lines come ten times a second: the delay reaches the instants between them.
const DELAY_MS_MAX = 120;
const KILLED_MS_MAX = 5000;

/** What dies by `kill -9`; or the signal that the host is sent instead. */
const VICTIMS = ['host', 'warden', 'both', 'SIGTERM', 'SIGHUP', 'SIGINT'] as const;
interface Blow {
  readonly victim: (typeof VICTIMS)[number];
  /** After so many lines of its stderr, and so long. */
  readonly line: number;
  readonly delayMs: number;
}

/**
 * Instants, not positions in time: the same seed strikes in the same phase of the run on a machine
 * of any speed.
 */
function blowsOf(seed: string, most: number): Blow[] {
  const random = seededRandom(seed).stream('blows');
  return Array.from({ length: 1 + random.below(most) }, () => ({
    victim: VICTIMS[random.below(VICTIMS.length)]!,
    line: random.below(LINES),
    delayMs: random.below(DELAY_MS_MAX),
  }));
}

/**
 * The number that was taken last; a run that was killed before its first record keeps its number
 * and is begun anew.
 */
function newest(top: string): string {
  const taken = git(top, 'for-each-ref', '--format=%(refname:lstrip=3)', 'refs/skein/base/').split(
    '\n',
  );
  return String(Math.max(1, ...taken.map(Number)));
}

/**
 * Everything that must be true of a run whenever nobody works on it, and how many of its tasks have
 * landed.
 */
export function inspect(
  top: string,
  run: string,
): { readonly landed: readonly string[]; readonly began: boolean } {
  const tip = git(top, 'for-each-ref', '--format=%(objectname)', `refs/heads/skein/${run}`);
  if (tip === '') return { landed: [], began: false };
  const commits = git(top, 'rev-list', '--parents', `main..skein/${run}`)
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => line.split(' '));
  expect(
    commits.every((line) => line.length === 2),
    'every commit has one parent',
  ).toBe(true);
  const landed = git(
    top,
    'log',
    '--reverse',
    '--format=%(trailers:key=Skein-Task,valueonly,separator=)',
    `main..skein/${run}`,
  )
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => line.split(' ')[0]!);
  expect(landed).toHaveLength(commits.length);
  expect(new Set(landed).size, `landed twice: ${landed.join(' ')}`).toBe(landed.length);
  const fresh = join(temporaryDirectory('fresh'), 'clone');
  git(top, 'clone', '-q', '--no-local', '--single-branch', '-b', `skein/${run}`, top, fresh);
  execFileSync('sh', ['check.sh'], { cwd: fresh });
  expect(git(top, 'status', '--porcelain')).toBe('');
  return { landed, began: recorded(repositoryPlaces(top, environment(top)).store(run), landed) };
}

/**
 * Whether the store holds a run. One that was killed before its first commit holds nothing, and
 * then nothing can have landed.
 */
function recorded(store: string, landed: readonly string[]): boolean {
  let reading: StoreReading;
  try {
    reading = readStore(store);
  } catch (error) {
    if (!/there is no store|never finished/.test((error as Error).message)) throw error;
    expect(landed).toEqual([]);
    return false;
  }
  expect(verifyRun(store)).toMatchObject({ sound: true });
  return reading.records.some(({ actor, table }) => actor === work.RUN_ACTOR && table === 'run');
}

/**
 * What an undisturbed run comes to: the honest work landed, the saboteur's open, and the exit code
 * that says so.
 */
function expectComplete(top: string, ended: Ended, run: string): void {
  expect(ended.err.split('\n').filter((line) => line !== '' && !line.startsWith('{'))).toEqual([]);
  const { document } = ended;
  expect(document, ended.out).toMatchObject({
    schema: 'skein.run-summary.v1',
    run,
    phase: 'finished',
    reason: 'done',
  });
  const states = Object.fromEntries(document.tasks.map((task) => [task.id, task.state]));
  const details = document.tasks
    .map((task) => `${task.id}: ${task.detail} ${JSON.stringify(task.attempts)}`)
    .join('\n');
  expect(states, details).toEqual({
    ...Object.fromEntries(HONEST.map((id) => [id, 'landed'])),
    [SABOTEUR]: 'open',
  });
  expect(ended.code).toBe(1);
  expect(inspect(top, run).landed.toSorted()).toEqual(HONEST.toSorted());
  expect(document.landed).toBe(HONEST.length);
  expect(document.tip.commit).toBe(git(top, 'rev-parse', `skein/${run}`));
}

async function strike(running: Skein, { victim, line, delayMs }: Blow): Promise<void> {
  await running.event((_, index) => index >= line);
  // The instant, not a wait for something.
  await new Promise((resolve) => void setTimeout(resolve, delayMs));
  if (victim.startsWith('SIG')) return running.kill(victim as NodeJS.Signals);
  const warden = victim === 'host' ? null : supervisorPid(running.pid);
  if (victim !== 'warden') running.kill('SIGKILL');
  if (warden !== null) killHard(warden);
}

/** Gives back how many blows found something alive. */
export async function round(seed: string, blowsMost: number, namespaces: boolean): Promise<number> {
  const top = repository('kill', { ...FILES, 'tasks.md': TASKS });
  let arguments_ = RUN;
  let killed = 0;
  for (const blow of blowsOf(seed, blowsMost)) {
    const running = skein(top, arguments_);
    await strike(running, blow);
    const ended = await running.ended;
    if (ended.signal === null) {
      // It was over, or only its warden died: then it makes good by itself. Or it was told to stop,
      // and did.
      const { phase } = ended.document;
      if (phase !== 'stopped' || !blow.victim.startsWith('SIG')) {
        expectComplete(top, ended, newest(top));
      }
      if (phase === 'stopped' || blow.victim === 'warden') killed += 1;
      expect(leftoverProcesses(top)).toEqual([]);
    } else {
      killed += 1;
      if (blow.victim !== 'both' || namespaces) {
        await until(() => leftoverProcesses(top).length === 0, {
          what: 'every process is gone',
          timeout: KILLED_MS_MAX,
        });
      }
    }
    const run = newest(top);
    arguments_ = inspect(top, run).began ? ['resume', run] : RUN;
  }
  const last = await skein(top, arguments_).ended;
  expectComplete(top, last, newest(top));
  expect(leftoverProcesses(top)).toEqual([]);
  return killed;
}
