/**
 * A scratch home and repository outside /tmp, which the sandbox replaces, with a host that runs
 * shell scripts confined in them.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { work } from '../../../src/features/runs/contracts/index.ts';
import type { ExecOptions, Sandbox } from '../../../src/runtime/embedded/exec.ts';
import { removeAll } from '../../../src/runtime/embedded/paths.ts';
import { hasLayers } from '../../../src/runtime/embedded/supervisor/sandbox.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const entry = fileURLToPath(new URL('./confined-host.ts', import.meta.url));
const AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--'];
const succeeds = (...argv: string[]) => spawnSync(argv[0]!, argv.slice(1)).status === 0;

export const canConfine = await hasLayers();
export const canBeNobody =
  canConfine &&
  process.getuid!() === 0 &&
  succeeds(...AS_NOBODY, process.execPath, '--check', entry);
export const hasBwrap = canConfine && succeeds('sh', '-c', 'bwrap --help | grep -q tmp-overlay');

type Answer = { code: number | null; out: string; err: string };

export interface ConfinementOptions {
  sandbox?: Partial<Sandbox>;
  access?: Partial<work.Access>;
  options?: Partial<ExecOptions>;
  baseline?: boolean;
  /** Variables given with --pass-env. */
  passed?: Record<string, string>;
  /** Prepares the fresh checkout. */
  fill?: (checkout: string) => void;
}

export function confinedMachine(backend = '', nobody = false, env: Record<string, string> = {}) {
  const base = temporaryDirectory('confined', '/var/tmp');
  const path = (name: string) => join(base, name);
  for (const name of ['home', 'repo']) mkdirSync(path(name));
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'safe.directory=*', ...args], { cwd: path('repo') });
  git('init', '-q');
  const handOver = () => nobody && execFileSync('chown', ['-Rh', '65534:65534', base]);
  handOver();
  const command = [
    ...(nobody ? AS_NOBODY : []),
    process.execPath,
    '--conditions=skein-source',
    entry,
    base,
  ];
  const host = spawn(command[0]!, command.slice(1), {
    cwd: base,
    env: {
      PATH: process.env.PATH,
      HOME: path('home'),
      SKEIN_CACHE: path('cache'),
      SKEIN_SANDBOX_BACKEND: backend,
      ...env,
    },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  const waiting = new Map<number, (answer: Answer) => void>();
  host.on('message', ({ id, ...answer }: Answer & { id: number }) => waiting.get(id)!(answer));
  host.on('exit', () =>
    waiting.forEach((answer) => answer({ code: null, out: '', err: 'the host ended' })),
  );
  return {
    path,
    git,
    read: (name: string) => readFileSync(path(name), 'utf8'),
    write(files: Record<string, string>) {
      for (const [name, text] of Object.entries(files)) {
        mkdirSync(dirname(path(name)), { recursive: true });
        writeFileSync(path(name), text);
      }
    },
    run(script: string, { access, fill, ...wish }: ConfinementOptions = {}) {
      const id = waiting.size;
      const [checkout, temp] = [path(`checkout-${id}`), path(`temp-${id}`)];
      for (const directory of [checkout, temp]) mkdirSync(directory);
      fill?.(checkout);
      handOver();
      host.send({
        id,
        script,
        checkout,
        temp,
        access: { read: [], files: [], services: [], ...access },
        ...wish,
      });
      return new Promise<Answer>((resolve) => void waiting.set(id, resolve));
    },
    async close() {
      if (host.connected) {
        host.disconnect();
        await once(host, 'exit');
      }
      removeAll(base);
    },
  };
}
