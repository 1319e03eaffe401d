/**
 * CPU time of commands that do next to nothing, with a warm compile cache. Baseline in each round:
 * an empty Node process.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { agent, defineContract, fleet, Type } from '../src/entry/fleet.ts';
import { compiled, run } from '../tools/bench/command.ts';
import { loadedFiles } from '../tools/bench/loaded-files.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { git, smallPackage, temporary } from '../tools/bench/repositories.ts';

interface Program {
  readonly name: string;
  readonly args: readonly string[];
  /** Called before each round. */
  readonly directory: () => string;
  readonly exit?: number;
  readonly ratio: number;
}

const ROUNDS = 7;
/** The shell counts CPU time in ticks of 10 ms, which is too coarse for one empty process. */
const EMPTY_STARTS = 10;
const FILES_MAX = 100;

export default async function startBench(): Promise<readonly Measurement[]> {
  const home = temporary('start');
  try {
    const env = {
      ...process.env,
      SKEIN_CACHE: join(home, 'cache'),
      NODE_COMPILE_CACHE: join(home, 'compiled'),
    };
    const programs = await preparePrograms(home, env);
    const emptyNodes = ['sh', '-c', '"$0" -e 0; '.repeat(EMPTY_STARTS), process.execPath];

    const baseline: number[] = [];
    const samples = programs.map((): number[] => []);
    for (let round = 0; round <= ROUNDS; round++) {
      if (round > 0) {
        baseline.push(((await run(emptyNodes, home, env)).cpuSeconds * 1000) / EMPTY_STARTS);
      }
      for (const [index, { args, directory, exit = 0 }] of programs.entries()) {
        const done = await run([process.execPath, ...args], directory(), env);
        if (done.exitCode !== exit) {
          throw new Error(`node ${args.join(' ')} exited with ${done.exitCode}: ${done.stderr}`);
        }
        // The first round fills the compile cache.
        if (round > 0) samples[index]!.push(done.cpuSeconds * 1000);
      }
    }

    const files = programs
      .filter(({ exit }) => exit === undefined)
      .map(({ args, directory }) => loadedFiles(args, directory(), env).length);
    return [
      ...programs.map(({ name, ratio }, index) => ({
        name: `CPU time of ${name}`,
        unit: 'ms',
        samples: samples[index]!,
        baseline: { name: 'empty Node', samples: baseline },
        target: { ratio },
      })),
      {
        name: 'Most files that one of them loads',
        unit: '',
        samples: [Math.max(...files)],
        target: { value: FILES_MAX },
      },
    ];
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

async function preparePrograms(home: string, env: NodeJS.ProcessEnv): Promise<Program[]> {
  const bin = compiled();
  const newDirectory = (): string => mkdtempSync(join(home, 'project-'));
  const withRun = smallPackage(newDirectory(), 'true');
  const withFleet = smallPackage(newDirectory(), 'true');
  for (const top of [withRun, withFleet]) {
    await run([process.execPath, bin, 'run', '--json'], top, env);
  }
  await leaveStoppedFleet(join(withFleet, '.skein'));

  const trivial = (): string => {
    const top = newDirectory();
    writeFileSync(join(top, 'a.txt'), top); // so that no result is cached
    git(top, 'init', '-q');
    git(top, 'add', '.');
    git(top, 'commit', '-q', '-m', 'base');
    writeFileSync(join(top, 'b.txt'), 'b');
    return top;
  };
  const status = { args: [bin, 'status'], ratio: 5 };
  const task = ['-m', 'Edit', '--agent', 'echo b > a.txt'];
  return [
    ...['--version', 'help', 'status', 'verify'].map((command) => ({
      name: `\`skein ${command}\``,
      args: [bin, command],
      directory: () => withRun,
      ratio: 5,
    })),
    { ...status, name: '`skein status` in an empty directory', directory: newDirectory, exit: 4 },
    {
      ...status,
      name: '`skein status` with a run and a stopped fleet',
      directory: () => withFleet,
    },
    {
      name: 'importing `skein/fleet`',
      args: ['-e', "import('skein/fleet')"],
      directory: () => import.meta.dirname,
      ratio: 6,
    },
    {
      name: 'a trivial `skein check`',
      args: [bin, 'check', '--check', 'true'],
      directory: trivial,
      ratio: 28,
    },
    {
      name: 'a trivial `skein run`',
      args: [bin, 'run', ...task, '--check', 'true'],
      directory: trivial,
      ratio: 45,
    },
  ];
}

async function leaveStoppedFleet(home: string): Promise<void> {
  const Ask = defineContract('ask', Type.String());
  const app = await fleet({
    name: 'desk',
    agents: [agent('clerk', { offers: [Ask] }, async (text) => text)],
  }).open({ home });
  await app.call(Ask, 'hello');
  await app.close();
}
