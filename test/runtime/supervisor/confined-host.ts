/**
 * A host in a process of its own, so that a test can choose its user, home and back end. It runs
 * programs as a run's activities do.
 */
import { join } from 'node:path';
import { confiner } from '../../../src/features/runs/workspace/confinement.ts';
import type { work } from '../../../src/features/runs/contracts/index.ts';
import type { ActivityIo } from '../../../src/runtime/embedded/activity.ts';
import { seedingCaches } from '../../../src/features/runs/workspace/io/environment/build-caches.ts';
import { childEnv } from '../../../src/features/runs/workspace/io/environment/env.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { connectSupervisor } from '../../../src/runtime/embedded/supervisor/client.ts';
import type { ConfinementOptions } from './confined-machine.ts';

type Request = Omit<ConfinementOptions, 'access'> & {
  id: number;
  script: string;
  checkout: string;
  temp: string;
  access: work.Access;
};

const base = process.argv[2]!;
const repository = join(base, 'repo');
const warden = await connectSupervisor({
  run: '1',
  record: join(base, 'processes.jsonl'),
  sockets: join(base, 's'),
});
process.on('disconnect', () => void warden.close());
process.on('message', (request: Request) => void run(request));

async function run({
  id,
  script,
  checkout,
  temp,
  sandbox,
  access,
  baseline,
  passed = {},
  options,
}: Request) {
  const confined = confiner({ places: repositoryPlaces(repository), access })('test', repository, {
    exec: warden.exec,
  } as ActivityIo);
  const from = { ...process.env, ...passed };
  const stop = new AbortController();
  const result = await (baseline ? seedingCaches(confined) : confined).exec(['sh', '-c', script], {
    cwd: checkout,
    env: childEnv({
      from,
      temp,
      port: 0,
      passEnv: Object.keys(passed),
      extra: { REPO: repository, BASE: base },
    }),
    timeoutMs: 600_000,
    keepBytes: 100_000,
    outputBytesMax: 1_000_000,
    signal: stop.signal,
    onStdout: (chunk) => chunk.includes('stop me') && stop.abort(),
    ...options,
    sandbox: {
      mode: 'full',
      network: false,
      ...sandbox,
      writable: [checkout, temp, ...(sandbox?.writable ?? [])],
    },
  });
  process.send!({
    id,
    code: result.exitCode,
    out: result.stdout.toString(),
    err: result.stderr.toString() + result.error,
  });
}
