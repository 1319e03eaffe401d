/** What a private PostgreSQL adds to a check. It needs PostgreSQL and Linux. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { spawnSync } from 'node:child_process';
import { singleQuoted } from '../src/core/kernel/shell-quote.ts';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { git, temporary } from '../tools/bench/repositories.ts';

const ROUNDS = 5;
/**
 * A check has its own processes, so this is the CPU time of all that it has started and that still
 * run or have been awaited.
 */
const CPU_SECONDS = `cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' | awk '{ ticks += $12 + $13 + $14 + $15 } END { print "cpu=" ticks / 100 }'`;

export default async function servicesBench(): Promise<readonly Measurement[]> {
  const program = compiled();
  const home = temporary('services');
  try {
    const query = 'psql -XAtq "$DATABASE_URL" -c "create table notes (title text)"';
    const withServer = project(program, home, 'postgres', `${query} && ${CPU_SECONDS}`);
    const without = project(program, home, '', CPU_SECONDS);
    withServer(); // creates the template

    const samples = Array.from(
      { length: ROUNDS },
      () => cpuSeconds(withServer()) - cpuSeconds(without()),
    );
    return [
      {
        name: 'CPU time that PostgreSQL adds to a check',
        unit: 's',
        samples,
        target: { value: 1 },
      },
    ];
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

/** Returns a function that runs a baseline, and returns what the check printed. */
function project(program: string, home: string, service: string, check: string): () => string {
  let count = 0;
  return () => {
    const top = join(home, `${service}-${check.length}-${(count += 1)}`);
    mkdirSync(top);
    writeFileSync(join(top, 'check.sh'), `${check}\n`);
    writeFileSync(join(top, 'skein.yaml'), `services: [${service}]\nchecks: [sh check.sh]\n`);
    git(top, 'init');
    git(top, 'add', '--all');
    git(top, 'commit', '-m', 'Start');

    const env = { PATH: process.env.PATH, HOME: home, SKEIN_CACHE: join(home, 'cache') };
    const run = spawnSync(
      process.execPath,
      [program, 'run', '-m', 'Nothing', '--agent=sh:true', '--max-attempts=1'],
      {
        cwd: top,
        env,
      },
    );
    const output = spawnSync('sh', [
      '-c',
      `grep -rhaE '^cpu=[0-9]' ${singleQuoted(join(top, '.skein'))}`,
    ]).stdout.toString();
    if (output === '') {
      throw new Error(
        `the check printed nothing: ${run.stdout.toString()}${run.stderr.toString()}`,
      );
    }
    return output;
  };
}

function cpuSeconds(output: string): number {
  return Number(/^cpu=(\S+)/m.exec(output)![1]);
}
