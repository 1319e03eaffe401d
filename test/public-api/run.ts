/** Runs program.ts in a scratch directory that is also its home and its temporary directory. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { scaled, SEED } from '../seeds.ts';
import type { Report } from './program.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const CALLS = scaled(8, 200);
const OWN_MOUNTS = [
  'unshare',
  ...(process.getuid?.() === 0 ? [] : ['-r']),
  '-m',
  '--propagation',
  'private',
];
const SMALL_DISK = [
  ...OWN_MOUNTS,
  'sh',
  '-c',
  'mount -t tmpfs -o size=16m skein-test disk && exec "$@"',
  'sh',
];

function inScratch([program, ...args]: readonly string[]) {
  const cwd = temporaryDirectory('api');
  for (const name of ['.skein', 'disk']) mkdirSync(join(cwd, name));
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const env = {
    PATH,
    NODE_COMPILE_CACHE,
    HOME: cwd,
    TMPDIR: cwd,
    GIT_CEILING_DIRECTORIES: tmpdir(),
  };
  const timeout = scaled(290_000, 590_000);
  try {
    return spawnSync(program!, args, { cwd, env, encoding: 'utf8', timeout, maxBuffer: 2 ** 28 });
  } finally {
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  }
}

export const canMountSmallDisk = (): boolean =>
  process.platform === 'linux' && inScratch([...SMALL_DISK, 'true']).status === 0;

export function runProgram(scenario: string, subject = ''): Report {
  const node = [
    process.execPath,
    '--conditions=skein-source',
    join(import.meta.dirname, 'program.ts'),
  ];
  const argv = [
    ...(scenario === 'full-disk' ? SMALL_DISK : []),
    ...node,
    scenario,
    subject,
    SEED,
    String(CALLS),
  ];
  const { status, signal, stdout, stderr } = inScratch(argv);
  if (status !== 0) {
    throw new Error(
      `the program ended with ${signal ?? status} (seed ${SEED}): ${stderr.slice(-700)}`,
    );
  }
  return JSON.parse(stdout.trimEnd().split('\n').at(-1)!) as Report;
}
