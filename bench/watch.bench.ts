/**
 * `skein watch` against a local stand-in for GitHub: what it holds after 100 and after 1,000 merged
 * tickets, and what it uses while 500 tickets wait with open pull requests. Every ticket is a real
 * run of a one-line agent, pushed to a bare repository. Needs Linux.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

/** What is used of the tests' stand-in, which is not type-checked. */
interface GitHub extends AsyncDisposable {
  readonly url: string;
  readonly usage: { requests: number; graphql: number; core: number };
  readonly branches: Map<string, string>;
  hourlyLimit: number;
  token(account: string): string;
  issue(by: string, title: string, body: string, labels: readonly string[]): number;
  status(commit: string, context: string, state: string): void;
}

const STAND_IN = new URL('../test/features/runs/forges/github-server.ts', import.meta.url);
const ALL = Number(process.env.BENCH_TICKETS ?? 1000); // about 1.5 s each on two cores
const FIRST = ALL / 10;
const OPEN = ALL / 2;
const HISTORY = ['hosts', 'memory', 'policy', 'reputation', 'witness'];
const IDLE_POLLS = 2;
const SETTLE_MS = 10_000;
const GITHUB_HOURLY_LIMIT = 5000;
const SETTINGS = `forge: github
watch: { people: [maintainer], merge: true, base: main }
checks: [{ command: test -f README, kind: build }]
agents: { script: { command: echo done > change.txt, price: 0 } }\n`;

export default async function watchBench(): Promise<readonly Measurement[]> {
  const bin = compiled();
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-watch-'));
  const bare = join(top, 'shop.git');
  const clone = join(top, 'shop');
  mkdirSync(clone);
  writeFileSync(join(clone, 'skein.yaml'), SETTINGS);
  const setUp = `echo shop > README; git init -qb main; git add -A; git -c user.name=b -c user.email=b@localhost commit -qm first
    git clone -q --bare . ../shop.git; git remote add origin ../shop.git`;
  execFileSync('sh', ['-ec', setUp], { cwd: clone });
  const { startGitHub } = (await import(STAND_IN.href)) as { startGitHub: () => Promise<GitHub> };
  await using github = await startGitHub();
  github.hourlyLimit = 1e9; // until the idle phase: the work of weeks takes minutes here
  const env = {
    SKEIN_FORGE_URL: github.url,
    SKEIN_FORGE_REPOSITORY: 'acme/shop',
    SKEIN_FORGE_TOKEN: github.token('bot'),
  };
  const service = spawn(process.execPath, [bin, 'watch', '--agent', 'script'], {
    cwd: clone,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const states = new Map<string, string>();
  let isGreen = true;
  let problem = '';
  createInterface(service.stdout).on('line', (line) => {
    const { ticket, state, level } = JSON.parse(line) as {
      ticket?: string;
      state: string;
      level: string;
    };
    if (ticket !== undefined) states.set(ticket, state);
    if (level === 'error' || (level === 'warn' && ticket !== undefined)) problem = line;
  });
  // The stand-in has no git, so it is told what was pushed. CI passes at once, except while tickets
  // are to stay open.
  const heads = join(bare, 'refs/heads');
  github.branches.has = (branch) => {
    const commit = readFileSync(join(heads, branch), 'utf8').trim();
    if (isGreen) github.status(commit, 'ci', 'success');
    return github.branches.set(branch, commit).size > 0;
  };
  const until = async (holds: () => boolean): Promise<void> => {
    while (!holds()) {
      if (problem !== '' || service.exitCode !== null) {
        throw new Error(`the service has failed: ${problem}`);
      }
      await sleep(100);
    }
  };
  const count = (wanted: string): number =>
    [...states.values()].filter((state) => state === wanted).length;
  const open = (tickets: number): void => {
    for (let i = 0; i < tickets; i++) {
      github.issue('maintainer', `Make change ${states.size + i}`, '', ['skein']);
    }
  };
  const megabytes = (...args: string[]): number =>
    Number.parseInt(execFileSync('du', ['-sk', ...args], { cwd: clone }).toString()) / 1024;
  const rssMb = (): number =>
    Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${service.pid}/status`, 'utf8'))![1]) / 1024;
  const cpuMs = (): number => {
    const fields = readFileSync(`/proc/${service.pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
    return 10 * fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
  };
  const afterMerging = async (
    tickets: number,
  ): Promise<Record<'memory' | 'disk' | 'history', number>> => {
    const runs = join(clone, '.skein/runs');
    await until(
      () =>
        count('merged') === tickets &&
        !(existsSync(runs) && readdirSync(runs).some((name) => /^\d/.test(name))),
    );
    await sleep(SETTLE_MS);
    const disk = megabytes(...HISTORY.map((name) => `--exclude=${name}`), '.skein');
    return { memory: rssMb(), disk, history: megabytes('.skein') - disk };
  };
  /** Resolves when a poll begins after a pause. */
  const nextPoll = async (): Promise<{
    at: number;
    cpu: number;
    requests: number;
    points: number;
  }> => {
    for (let seen = github.usage.requests, since = Date.now(); ; await sleep(100)) {
      const now = { at: Date.now(), cpu: cpuMs(), requests: seen, points: github.usage.graphql };
      if (github.usage.requests === seen) continue;
      if (now.at - since > SETTLE_MS) return now;
      seen = github.usage.requests;
      since = now.at;
    }
  };
  try {
    open(FIRST);
    const small = await afterMerging(FIRST);
    open(ALL - OPEN - FIRST);
    await until(() => count('merged') === ALL - OPEN);
    isGreen = false;
    open(OPEN);
    await until(() => count('in-review') === OPEN);
    await nextPoll(); // it finds the service's own last changes
    Object.assign(Object.assign(github, { hourlyLimit: GITHUB_HOURLY_LIMIT }).usage, {
      graphql: 0,
      core: 0,
    });
    const polls = [await nextPoll()];
    while (polls.length <= IDLE_POLLS) polls.push(await nextPoll());
    const idleMb = rssMb();
    const perMs = (key: 'cpu' | 'requests' | 'points', scale: number): number[] =>
      polls
        .slice(1)
        .map((poll, i) => (scale * (poll[key] - polls[i]![key])) / (poll.at - polls[i]!.at));
    github.hourlyLimit = 1e9;
    for (const commit of github.branches.values()) github.status(commit, 'ci', 'success');
    const large = await afterMerging(ALL);
    const growthRow = (name: string, key: keyof typeof small): Measurement => ({
      name: `${name} after ${ALL.toLocaleString('en')} tickets`,
      unit: 'MB',
      samples: [large[key]],
      baseline: { name: `after ${FIRST}`, samples: [small[key]] },
      ...(key === 'history' ? {} : { target: { ratio: 1.5 } }),
    });
    const tenth = { value: GITHUB_HOURLY_LIMIT / 10 };
    return [
      {
        name: `CPU while ${OPEN} tickets wait`,
        unit: '% of a core',
        samples: perMs('cpu', 100),
        target: { value: 1 },
      },
      { name: 'Memory while they wait', unit: 'MB', samples: [idleMb], target: { value: 200 } },
      {
        name: 'Requests while they wait',
        unit: 'per hour',
        samples: perMs('requests', 3_600_000),
        target: tenth,
      },
      {
        name: 'GraphQL points while they wait',
        unit: 'per hour',
        samples: perMs('points', 3_600_000),
        target: tenth,
      },
      growthRow('Memory', 'memory'),
      growthRow('Disk without history', 'disk'),
      growthRow('History', 'history'),
    ];
  } finally {
    service.kill();
    if (service.exitCode === null) await once(service, 'exit');
    rmSync(top, { recursive: true, force: true, maxRetries: 10 });
  }
}
