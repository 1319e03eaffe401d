/**
 * Finds out which sandbox this machine can give and wraps a program's command line in it: Linux namespaces through util-linux or
 * bubblewrap, nothing elsewhere. What the program sees is decided in mount-plan.ts; docs/guides/sandbox.md lists the limits.
 * A program that a signal ended is reported by its shell as exit code 128 + signal.
 */
import { execFile } from 'node:child_process';
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { release as kernelRelease, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Sandbox } from '../exec.ts';
import { entryAt, removeAbandoned, removeAll, within } from '../paths.ts';
import { cacheHome, socketHome } from '../places.ts';
import { type Backend, DEVICE_LINKS, DEVICES, launcher } from './backends.ts';
import { mountPlan } from './mount-plan.ts';
import { mountsOf } from './mount-table.ts';
import type { PortRelay } from './port-relay.ts';
import type { Preservation } from './preserved.ts';

export interface SandboxFound {
  readonly mode: Sandbox['mode'];
  /** Why not more than this, or what falls short in it; empty when nothing does. */
  readonly why: string;
}

export type Wrapped =
  /** `release` is called once the program has ended, and returns a problem to report or ''. */
  | { readonly ok: true; readonly argv: readonly string[]; readonly release?: () => string }
  | { readonly ok: false; readonly why: string };

const PROBE_MS_MAX = 5_000;
const RANK = { none: 0, 'network only': 1, full: 2 } as const;
/** File systems that can hold the writable half of an overlay, as statfs names them: ext4, XFS, Btrfs, tmpfs, F2FS. */
const UPPER_FILE_SYSTEMS: ReadonlySet<number> = new Set([0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994, 0xf2f5_2010]);

/** What this machine lets an unprivileged program be kept from; tried once in each process, about 30 ms. */
export async function detectSandbox(): Promise<SandboxFound> {
  const { mode, why } = await probed();
  return { mode, why };
}

/** Whether `Sandbox.layers` and `Sandbox.home` take writes on this machine. */
export async function hasLayers(): Promise<boolean> {
  return (await probed()).backend?.layers === true;
}

/** Whether `Sandbox.caches` work with a `scratch` below this existing directory. */
export async function layersOnDisk(directory: string): Promise<boolean> {
  const [major = 0, minor = 0] = kernelRelease().split('.').map(Number);
  const hasVolatile = major > 5 || (major === 5 && minor >= 10);
  return hasVolatile && (await hasLayers()) && UPPER_FILE_SYSTEMS.has(statfsSync(directory).type);
}

/** The same program, started inside what `sandbox` asks for; refused when this machine cannot give that much. */
export async function sandboxed(
  argv: readonly string[],
  cwd: string,
  sandbox: Sandbox | undefined,
  layers = true,
): Promise<Wrapped> {
  if (sandbox === undefined || sandbox.mode === 'none') return { ok: true, argv };
  const { mode, why, backend } = await probed();
  if (backend === undefined || RANK[mode] < RANK[sandbox.mode])
    return { ok: false, why: `sandbox '${sandbox.mode}' is not available here (${mode}): ${why}` };
  let relay: PortRelay | undefined;
  let preservation: Preservation | undefined;
  const release = (): string => {
    relay?.close();
    return preservation?.close() ?? '';
  };
  try {
    const { ports = [], preserved = [], caches = [] } = sandbox;
    if (!sandbox.network && ports.length > 0) relay = await (await import('./port-relay.ts')).relayPorts(ports, socketHome());
    if (sandbox.mode === 'full' && preserved.length > 0)
      preservation = (await import('./preserved.ts')).preserve(sandbox, join(fixtures(), 'views'), backend.layers && layers);
    for (const path of caches.flatMap(({ scratch }) => [join(scratch, 'upper'), join(scratch, 'work')])) {
      removeAll(path); // an overlay refuses what an earlier try left
      mkdirSync(path);
    }
    // A program that lies in /tmp is shown with what lies beside it.
    const program = within(argv[0]!, '/tmp') && dirname(argv[0]!) !== '/tmp' ? dirname(argv[0]!) : argv[0]!;
    const readable = [...(sandbox.readable ?? []), program, ...(relay?.readable ?? [])];
    const chosen = { ...backend, layers: backend.layers && layers };
    return {
      ok: true,
      argv: [...wrap(chosen, realpathSync(cwd), { ...sandbox, readable }, preservation, relay), ...argv],
      release,
    };
  } catch (cause) {
    release();
    return { ok: false, why: `sandbox: ${(cause as Error).message}` }; // a writable directory that is not there
  }
}

function wrap(backend: Backend, cwd: string, sandbox: Sandbox, preservation?: Preservation, relay?: PortRelay): string[] {
  const full = sandbox.mode === 'full';
  const own = fixtures();
  const mounts = full ? mountsOf(readFileSync('/proc/self/mountinfo', 'utf8')) : [];
  const hidden = [...(sandbox.hidden ?? []), join(own, 'views'), socketHome(), process.env.XDG_RUNTIME_DIR ?? ''];
  const plan = full ? mountPlan({ ...sandbox, hidden }, preservation?.mounts ?? [], mounts, backend.layers) : [];
  return launcher(backend, { cwd, sandbox, plan, mounts, fixtures: own, prelude: relay?.prelude ?? '' });
}

let made = '';

/** A directory that stays and that all processes of this user share: what every sandbox mounts, and where the probe writes. */
function fixtures(): string {
  if (made !== '' && existsSync(join(made, 'empty'))) return made;
  for (const home of [cacheHome(), join(tmpdir(), `skein-probe-${process.getuid!()}`)]) {
    const directory = join(home, 'sandbox');
    try {
      for (const name of ['in', 'out', 'home', 'views', 'dev/pts', 'dev/shm'])
        mkdirSync(join(directory, name), { recursive: true, mode: 0o700 });
      for (const [name, target] of Object.entries(DEVICE_LINKS)) link(target, join(directory, 'dev', name));
      for (const name of [...DEVICES.map((device) => `dev/${device}`), 'empty'])
        writeFileSync(join(directory, name), '', { flag: 'a' });
      removeAbandoned(join(directory, 'views'));
      return (made = realpathSync(directory));
    } catch {
      // a home that cannot be written to
    }
  }
  throw new Error(`cannot write to ${cacheHome()} or ${tmpdir()}`);
}

function link(target: string, path: string): void {
  try {
    if (entryAt(path) === null) symlinkSync(target, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error; // else another process was faster
  }
}

function tool(name: string): string | null {
  for (const directory of ['/usr/bin', '/bin', '/usr/sbin', '/sbin', '/usr/local/bin', ...(process.env.PATH ?? '').split(':')]) {
    const path = join(directory, name);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // not here
    }
  }
  return null;
}

/** What the probe must see inside before a way counts. `$1` is writable, `$2` is not, `$3` is a home or empty. */
const FULL_PROBE = `
true >"$1/in" || { echo "the workspace is not writable"; exit 1; }
(true >"$2/out") 2>/dev/null && { rm -f "$2/out"; echo "paths outside the workspace are writable"; exit 1; }
[ -z "$3" ] || true >"$3/written" || { echo "cannot write to its home"; exit 1; }
mount -o remount,bind,rw / 2>/dev/null && { echo "can remount"; exit 1; }
while read -r key value; do case $key in CapEff:|CapPrm:) [ "$value" = 0000000000000000 ] || { echo "keeps capabilities"; exit 1; };; esac; done </proc/self/status
(cat /proc/sys/vm/swappiness | tee /proc/sys/vm/swappiness) >/dev/null 2>&1 && { echo "can change the kernel"; exit 1; }
echo x >/dev/null || { echo "no /dev/null"; exit 1; }
echo held`;

/** Returns why the back end does not hold, or ''. */
async function tryBackend(backend: Backend, mode: 'full' | 'network only'): Promise<string> {
  try {
    const [inside, outside, home] = ['in', 'out', 'home'].map((name) => join(fixtures(), name)) as [string, string, string];
    const script = [
      '/bin/sh',
      '-c',
      mode === 'full' ? FULL_PROBE : 'echo held',
      'probe',
      inside,
      outside,
      backend.layers ? home : '',
    ];
    const argv = [...wrap(backend, inside, { mode, writable: [inside], readable: [outside], network: false, home }), ...script];
    const failure = await new Promise<string>((resolve) => {
      execFile(
        argv[0]!,
        argv.slice(1),
        { cwd: inside, env: { PATH: process.env.PATH ?? '' }, timeout: PROBE_MS_MAX },
        (error, stdout, stderr) =>
          resolve(
            stdout.trim() === 'held' ? '' : ((stdout.trim() || stderr.trim().split('\n')[0] || error?.message) ?? 'no output'),
          ),
      );
    });
    return failure === '' && existsSync(join(home, 'written'))
      ? 'writes to HOME in the sandbox reach the real home directory'
      : failure;
  } catch (cause) {
    return (cause as Error).message;
  }
}

const NO_LOOPBACK = 'no `ip`, `ifconfig` or `busybox` here: without network, local servers cannot be reached either';
const NO_LAYERS =
  'no overlay mounts here (they need Linux 5.11, and version 0.11 of bubblewrap): checks cannot write to HOME or to installed dependencies, and your own build caches are not used';

async function look(): Promise<SandboxFound & { readonly backend?: Backend }> {
  if (process.platform !== 'linux') return { mode: 'none', why: `no namespaces on ${process.platform}` };
  const only = process.env.SKEIN_SANDBOX_BACKEND ?? '';
  const needed = ['setpriv', 'unshare', 'mount', 'mkdir', 'grep'];
  const tools = Object.fromEntries(
    [...needed, 'bwrap'].flatMap((name) => [[name, tool(name)]].filter((pair): pair is [string, string] => pair[1] !== null)),
  );
  const lo = [
    [tool('ip'), 'link set lo up'],
    [tool('ifconfig'), 'lo up'],
    [tool('busybox'), 'ip link set lo up'],
  ].find(([path]) => path !== null);
  const loopback = lo === undefined ? '' : lo.join(' ');
  const missing = (only === 'bwrap' ? ['bwrap'] : needed).filter((name) => tools[name] === undefined);
  const failures = missing.map((name) => `${name}: not found`);
  const unshares: Backend['kind'][] =
    missing.length > 0 || only === 'bwrap' ? [] : process.getuid!() === 0 ? ['plain', 'user'] : ['user'];
  const kinds = tools.bwrap === undefined || only === 'unshare' ? unshares : [...unshares, 'bwrap' as const];
  const ignored = ['', 'bwrap', 'unshare'].includes(only) ? '' : `SKEIN_SANDBOX_BACKEND=${only} is ignored: use unshare or bwrap`;
  for (const backend of kinds.flatMap((kind) => [true, false].map((layers): Backend => ({ kind, tools, loopback, layers })))) {
    // oxlint-disable-next-line no-await-in-loop -- the first that holds is taken
    const failure = await tryBackend(backend, 'full');
    const lacks = [backend.kind === 'bwrap' || loopback !== '' ? '' : NO_LOOPBACK, backend.layers ? '' : NO_LAYERS, ignored];
    if (failure === '') return { mode: 'full', why: lacks.filter((text) => text !== '').join('; '), backend };
    if (!backend.layers) failures.push(`${backend.kind === 'bwrap' ? 'bwrap' : 'unshare'}: ${failure}`);
  }
  for (const kind of unshares) {
    const backend: Backend = { kind, tools, loopback, layers: false };
    // oxlint-disable-next-line no-await-in-loop -- as above
    if ((await tryBackend(backend, 'network only')) === '') return { mode: 'network only', why: failures.join('; '), backend };
  }
  return { mode: 'none', why: failures.join('; ') };
}

let found: ReturnType<typeof look> | null = null;
const probed = (): ReturnType<typeof look> => (found ??= look());
