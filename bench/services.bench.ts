/** What a private PostgreSQL adds to a check, and whether two checks with one run at once. It needs PostgreSQL and Linux. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { spawnSync } from 'node:child_process';
import { singleQuoted } from '../src/core/kernel/shell-quote.ts';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { git, temporary } from '../tools/bench/repositories.ts';

const ROUNDS = 5;
const HOLD_SECONDS = 3;
/** A check has its own processes, so this is the CPU time of all that it has started and that still run or have been awaited. */
const CPU_SECONDS = `cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' | awk '{ ticks += $12 + $13 + $14 + $15 } END { print "cpu=" ticks / 100 }'`;

export default async function servicesBench(): Promise<readonly Measurement[]> {
  const program = compiled();
  const home = temporary('services');
  try {
    const query = 'psql -XAtq "$DATABASE_URL" -c "create table notes (title text)"';
    const withServer = project(program, home, 'postgres', `${query} && ${CPU_SECONDS}`);
    const without = project(program, home, '', CPU_SECONDS);
    const overlapping = project(program, home, 'postgres', `${query} && echo "start=$(date +%s.%N)" && sleep ${HOLD_SECONDS}`);
    withServer(); // creates the template

    const rounds = Array.from({ length: ROUNDS }, () => {
      const starts = numbers(overlapping(), 'start');
      return { added: numbers(withServer(), 'cpu')[0]! - numbers(without(), 'cpu')[0]!, gap: Math.abs(starts[0]! - starts[1]!) };
    });
    return [
      {
        name: 'CPU time that PostgreSQL adds to a check',
        unit: 's',
        samples: rounds.map(({ added }) => added),
        target: { value: 1 },
      },
      {
        name: `Time between the starts of two checks that each hold a database for ${HOLD_SECONDS} s`,
        unit: 's',
        samples: rounds.map(({ gap }) => gap),
        target: { value: HOLD_SECONDS },
      },
    ];
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

/** Returns a function that runs a baseline, whose two passes start together, and returns what the check printed in both. */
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
    const run = spawnSync(process.execPath, [program, 'run', '-m', 'Nothing', '--agent=sh:true', '--max-attempts=1'], {
      cwd: top,
      env,
    });
    const output = spawnSync('sh', [
      '-c',
      `grep -rhaE '^(cpu|start)=[0-9]' ${singleQuoted(join(top, '.skein'))}`,
    ]).stdout.toString();
    if (output === '') throw new Error(`the check printed nothing: ${run.stdout.toString()}${run.stderr.toString()}`);
    return output;
  };
}

function numbers(output: string, name: string): number[] {
  return [...output.matchAll(new RegExp(`^${name}=(\\S+)`, 'gm'))].map((match) => Number(match[1]));
}
