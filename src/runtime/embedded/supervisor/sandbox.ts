/**
 * Detects which sandbox this machine supports, and wraps a program's command line in it. The mode
 * `full` restricts files and the network, and `network only` restricts just the network. A backend
 * implements the sandbox: Linux uses namespaces through util-linux or bubblewrap (`mount-plan.ts`),
 * and macOS uses Seatbelt through the `sandbox-runtime` package (`sandbox-runtime.ts`). "Layers"
 * are overlay mounts, which accept writes without changing the real directory.
 *
 * docs/reference/sandbox.md lists the limits. A sandboxed program that is killed by a signal is
 * reported with exit code 128 + signal.
 */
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
import { entryAt, namesIn, removeAbandoned, removeAll, within } from '../paths.ts';
import { cacheHome, socketHome } from '../places.ts';
import { type Backend, DEVICE_LINKS, DEVICES, sandboxLauncher } from './backends.ts';
import { mountPlan } from './mount-plan.ts';
import { parseMountInfo } from './mount-table.ts';
import { localPortsOfVariables } from './network/local-addresses.ts';
import type { Relay } from './network/relay.ts';
import { ROUTING_TOOLS, routingLimit } from './network/routes.ts';
import type { Preservation } from './preserved.ts';
import type { Probe } from './probe.ts';
import type { RuntimeBackend } from './sandbox-runtime.ts';

export interface SandboxSupport {
  readonly mode: Sandbox['mode'];
  /**
   * Why a stronger mode is unavailable, or what this mode lacks here. Empty if nothing is missing.
   */
  readonly why: string;
}

export type SandboxedCommand =
  /** Call `release` after the program has ended. It returns a problem to report, or ''. */
  | { readonly ok: true; readonly argv: readonly string[]; readonly release?: () => string }
  | { readonly ok: false; readonly why: string };

type ProbeResult = SandboxSupport & { readonly backend?: Backend | RuntimeBackend };

/** A program with the network reaches the local ports in these variables. */
const PROXY_OR_REGISTRY = /_PROXY$|^GOPROXY$|REGISTRY(?:_SERVER)?$|_INDEX(?:_URL)?$|_FIND_LINKS$/i;
const RANK = { none: 0, 'network only': 1, full: 2 } as const;
/**
 * The statfs types of file systems that can be an overlay's upper directory: ext4, XFS, Btrfs,
 * tmpfs and F2FS.
 */
const UPPER_FILE_SYSTEMS: ReadonlySet<number> = new Set([
  0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994, 0xf2f5_2010,
]);

/**
 * Returns the strongest sandbox mode available on this machine. It is probed once per process,
 * which takes about 30 ms.
 */
export async function detectSandbox(): Promise<SandboxSupport> {
  const { mode, why } = await cachedProbe();
  return { mode, why };
}

/**
 * Whether the full sandbox is built from Skein's own mounts, which can show writable directories
 * inside a hidden one.
 */
export async function usesMountPlan(): Promise<boolean> {
  const { mode, backend } = await cachedProbe();
  return mode === 'full' && backend?.kind !== 'sandbox-runtime';
}

/**
 * Whether the program has a loopback interface of its own, on which no server of the machine
 * listens.
 */
export async function hasOwnLoopback(
  sandbox: Pick<Sandbox, 'mode' | 'network'> | undefined,
): Promise<boolean> {
  if (sandbox === undefined || sandbox.mode === 'none' || process.platform !== 'linux') {
    return false;
  }
  return !sandbox.network || (await cachedProbe()).backend?.kind !== 'sandbox-runtime';
}

/** Says which connections of an agent to other machines will fail here, or returns ''. */
export async function outboundLimit(): Promise<string> {
  const { backend } = await cachedProbe();
  if (backend === undefined || backend.kind === 'sandbox-runtime') return '';
  return routingLimit(backend.kind === 'bwrap' ? {} : backend.tools);
}

/**
 * Whether this machine supports overlays, which make `Sandbox.layers` and `Sandbox.home` writable.
 */
export async function hasLayers(): Promise<boolean> {
  return (await cachedProbe()).backend?.layers === true;
}

/**
 * Whether overlays can keep their writes on disk below this existing directory, as `Sandbox.caches`
 * requires. That needs a suitable file system, and the `volatile` mount option of Linux 5.10.
 */
export async function layersOnDisk(directory: string): Promise<boolean> {
  const [major = 0, minor = 0] = kernelRelease().split('.').map(Number);
  const hasVolatile = major > 5 || (major === 5 && minor >= 10);
  return hasVolatile && (await hasLayers()) && UPPER_FILE_SYSTEMS.has(statfsSync(directory).type);
}

/**
 * A shell script that writes the text `$2` to the file `$1` inside the sandbox, and then runs the
 * remaining arguments.
 */
const WRITE_THEN_START =
  '{ mkdir -p "${1%/*}" && printf %s "$2" >"$1"; } 2>/dev/null; shift 2; exec "$@"';

/**
 * Returns the command line that runs the program inside `sandbox`. Fails if this machine cannot
 * provide the sandbox's mode. Pass false for `layers` to avoid overlays. `env` is the program's
 * environment. It also prepares what the program needs:
 * - a relay for the ports and machines that it may reach
 * - private copies of the `preserved` paths, which it must not change
 * - directories for its caches
 */
export async function sandboxed(
  argv: readonly string[],
  cwd: string,
  sandbox: Sandbox | undefined,
  layers = true,
  env: Readonly<Record<string, string>> = {},
): Promise<SandboxedCommand> {
  if (sandbox === undefined || sandbox.mode === 'none') return { ok: true, argv };
  const { mode, why, backend } = await cachedProbe();
  if (backend === undefined || RANK[mode] < RANK[sandbox.mode]) {
    return { ok: false, why: `sandbox '${sandbox.mode}' is not available here (${mode}): ${why}` };
  }
  let relay: Relay | undefined;
  let preservation: Preservation | undefined;
  let isWrapped = false;
  const release = (): string => {
    if (isWrapped && backend.kind === 'sandbox-runtime') backend.release();
    relay?.close();
    return preservation?.close() ?? '';
  };
  try {
    const { network: hasNetwork, preserved = [], caches = [] } = sandbox;
    const ports = [
      ...new Set([
        ...(sandbox.ports ?? []),
        ...(hasNetwork ? localPortsOfVariables(env, PROXY_OR_REGISTRY) : []),
      ]),
    ];
    // On macOS a program shares the machine's loopback interface.
    if (
      process.platform === 'linux' &&
      (hasNetwork ? backend.kind !== 'sandbox-runtime' : ports.length > 0)
    ) {
      relay = await (
        await import('./network/relay.ts')
      ).startRelay({ hasNetwork, ports }, env, socketHome());
    }
    // The `sandbox-runtime` package forbids writes to names such as .git/hooks below this process's
    // working directory, so move to an empty directory.
    if (backend.kind === 'sandbox-runtime') {
      process.chdir(join(fixtures(), 'dev', 'shm'));
    } else if (sandbox.mode === 'full' && preserved.length > 0) {
      preservation = (await import('./preserved.ts')).preserve(
        sandbox,
        viewStore(),
        backend.layers && layers,
      );
    }
    for (const { scratch } of caches) {
      removeAll(join(scratch, 'work')); // an overlay rejects the leftovers of an earlier mount
      for (const name of ['upper', 'work']) mkdirSync(join(scratch, name), { recursive: true });
    }
    // The sandbox replaces /tmp, so a program located there needs its directory made visible.
    const program =
      within(argv[0]!, '/tmp') && dirname(argv[0]!) !== '/tmp' ? dirname(argv[0]!) : argv[0]!;
    const readable = [...(sandbox.readable ?? []), program, ...(relay?.readable ?? [])];
    const chosen =
      backend.kind === 'sandbox-runtime'
        ? backend
        : { ...backend, layers: backend.layers && layers };
    const launcherArguments = await wrap(
      chosen,
      realpathSync(cwd),
      { ...sandbox, readable, ports },
      preservation,
      relay,
    );
    isWrapped = true;
    const file = preservation === undefined ? undefined : sandbox.privateFile;
    const writeFileArguments =
      file === undefined ? [] : ['/bin/sh', '-c', WRITE_THEN_START, 'sh', file.path, file.text];
    return { ok: true, argv: [...launcherArguments, ...writeFileArguments, ...argv], release };
  } catch (cause) {
    release();
    // For example, a writable directory does not exist.
    return { ok: false, why: `sandbox: ${(cause as Error).message}` };
  }
}

async function wrap(
  backend: Backend | RuntimeBackend,
  cwd: string,
  sandbox: Sandbox,
  preservation?: Preservation,
  relay?: Relay,
): Promise<string[]> {
  const full = sandbox.mode === 'full';
  const fixturesPath = fixtures();
  const prelude = relay?.prelude ?? '';
  const hidden = [
    ...(sandbox.hidden ?? []),
    join(fixturesPath, 'views'),
    socketHome(),
    process.env.XDG_RUNTIME_DIR ?? '',
  ];
  if (backend.kind === 'sandbox-runtime') return backend.launcher({ ...sandbox, hidden }, prelude);
  const mounts = full ? parseMountInfo(readFileSync('/proc/self/mountinfo', 'utf8')) : [];
  const plan = full
    ? mountPlan({ ...sandbox, hidden }, preservation?.mounts ?? [], mounts, backend.layers)
    : [];
  return sandboxLauncher(backend, {
    cwd,
    sandbox,
    plan,
    mounts,
    fixtures: fixturesPath,
    prelude,
    isRouted: relay?.isRouted === true,
  });
}

/**
 * Returns the directory for programs' private copies of preserved directories, which may contain
 * login files. Each program has a subdirectory named `<pid>-…`. No sandbox can see the directory.
 */
export function viewStore(): string {
  return join(fixtures(), 'views');
}

let fixturesDirectory = '';

/**
 * Returns a persistent directory that this user's processes share, creating it if needed. It
 * contains the placeholder files that every sandbox mounts, and the subdirectories for self-tests
 * (`probes`) and private copies (`views`).
 */
function fixtures(): string {
  if (fixturesDirectory !== '' && existsSync(join(fixturesDirectory, 'empty'))) {
    return fixturesDirectory;
  }
  for (const home of [cacheHome(), join(tmpdir(), `skein-probe-${process.getuid!()}`)]) {
    const directory = join(home, 'sandbox');
    try {
      for (const name of ['probes', 'views', 'dev/pts', 'dev/shm']) {
        mkdirSync(join(directory, name), { recursive: true, mode: 0o700 });
      }
      for (const [name, target] of Object.entries(DEVICE_LINKS)) {
        link(target, join(directory, 'dev', name));
      }
      for (const name of [...DEVICES.map((device) => `dev/${device}`), 'empty']) {
        writeFileSync(join(directory, name), '', { flag: 'a' });
      }
      if (process.platform === 'linux') removeAbandoned(join(directory, 'probes'));
      return (fixturesDirectory = realpathSync(directory));
    } catch {
      // Not writable, so try the next location.
    }
  }
  throw new Error(`cannot write to ${cacheHome()} or ${tmpdir()}`);
}

function link(target: string, path: string): void {
  try {
    if (entryAt(path) === null) symlinkSync(target, path);
  } catch (error) {
    // EEXIST means that another process created it first.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/** Finds an executable, preferring the system directories to those on PATH. */
export function findTool(name: string): string | null {
  for (const directory of [
    '/usr/bin',
    '/bin',
    '/usr/sbin',
    '/sbin',
    '/usr/local/bin',
    ...(process.env.PATH ?? '').split(':'),
  ]) {
    const path = join(directory, name);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // Not in this directory.
    }
  }
  return null;
}

/**
 * Runs a backend's self-test, and returns why it failed, or '' if it passed. It first removes the
 * private copies that dead processes left, after saving any refreshed login tokens in them.
 */
async function tryBackend(backend: Backend | RuntimeBackend, mode: Probe['mode']): Promise<string> {
  let parent: string;
  try {
    parent = join(fixtures(), 'probes');
  } catch (cause) {
    return (cause as Error).message;
  }
  if (process.platform === 'linux' && namesIn(viewStore()).length > 0) {
    removeAbandoned(viewStore(), (await import('./login-copies.ts')).recoverLogins);
  }
  const { probe } = await import('./probe.ts');
  return probe({
    mode,
    layers: backend.layers,
    parent,
    launcher: (sandbox, cwd) => wrap(backend, cwd, sandbox),
  });
}

async function probeSandboxRuntime(): Promise<ProbeResult> {
  const { loadSandboxRuntime } = await import('./sandbox-runtime.ts');
  const backend = await loadSandboxRuntime().catch((cause: unknown) => (cause as Error).message);
  const unavailable = (why: string): ProbeResult => ({
    mode: 'none',
    why: `sandbox-runtime: ${why}`,
  });
  if (typeof backend === 'string') return unavailable(backend);
  const failure = await tryBackend(backend, 'full');
  backend.release();
  return failure === '' ? { mode: 'full', why: RUNTIME_LIMITS, backend } : unavailable(failure);
}

/**
 * Each of these programs can bring up a loopback interface. Perl sets its flag with the ioctl
 * SIOCSIFFLAGS.
 */
const LOOPBACK_UP = {
  ip: 'link set lo up',
  ifconfig: 'lo up',
  busybox: 'ip link set lo up',
  perl: `-e 'socket(S, 2, 2, 0) && ioctl(S, 0x8914, $r = pack("a16sx22", "lo", 1)) or die "lo: $!\\n"'`,
};
const NO_LAYERS =
  'no overlay mounts here (they need Linux 5.11, and version 0.11 of bubblewrap): HOME is read-only, dependencies are copied, and your own build caches are not used';
const RUNTIME_LIMITS =
  'through sandbox-runtime: HOME and /tmp are read-only, dependencies are copied, and your own build caches are not used';

/**
 * Finds the strongest backend that passes its self-test. On Linux it tries these for `full`, each
 * with overlays and then without:
 * 1. `plain`: `unshare` as root.
 * 2. `user`: `unshare` in a user namespace.
 * 3. `bwrap`: bubblewrap.
 *
 * If none passes, it tries the first two for `network only`. `SKEIN_SANDBOX_BACKEND` restricts the
 * choice.
 */
async function probeBackends(): Promise<ProbeResult> {
  const requestedBackend = process.env.SKEIN_SANDBOX_BACKEND ?? '';
  if (requestedBackend === 'none') return { mode: 'none', why: 'SKEIN_SANDBOX_BACKEND is none' };
  if (process.platform === 'darwin' || requestedBackend === 'sandbox-runtime') {
    return probeSandboxRuntime();
  }
  if (process.platform !== 'linux') {
    return { mode: 'none', why: `no sandbox on ${process.platform}` };
  }
  const needed = ['setpriv', 'unshare', 'mount', 'mkdir', 'grep'];
  const tools = Object.fromEntries(
    [...needed, ...ROUTING_TOOLS, 'bwrap'].flatMap((name) =>
      [[name, findTool(name)]].filter((pair): pair is [string, string] => pair[1] !== null),
    ),
  );
  const [loopback = ''] = Object.entries(LOOPBACK_UP).flatMap(
    ([name, words]) => findTool(name)?.concat(' ', words) ?? [],
  );
  const required =
    requestedBackend === 'bwrap' ? ['bwrap'] : [...needed, ...(loopback === '' ? ['ip'] : [])];
  const missing = required.filter((name) => tools[name] === undefined);
  const failures = missing.map((name) => `${name}: not found`);
  const unshareKinds: Backend['kind'][] =
    missing.length > 0 || requestedBackend === 'bwrap'
      ? []
      : process.getuid!() === 0
        ? ['plain', 'user']
        : ['user'];
  const kinds =
    tools.bwrap === undefined || requestedBackend === 'unshare'
      ? unshareKinds
      : [...unshareKinds, 'bwrap' as const];
  const ignored = ['', 'bwrap', 'unshare'].includes(requestedBackend)
    ? ''
    : `SKEIN_SANDBOX_BACKEND=${requestedBackend} is ignored: use unshare, bwrap, sandbox-runtime or none`;
  for (const backend of kinds.flatMap((kind) =>
    [true, false].map((layers): Backend => ({ kind, tools, loopback, layers })),
  )) {
    const failure = await tryBackend(backend, 'full');
    const limitations = [backend.layers ? '' : NO_LAYERS, ignored];
    if (failure === '') {
      return { mode: 'full', why: limitations.filter((text) => text !== '').join('; '), backend };
    }
    const name = backend.kind === 'bwrap' ? 'bwrap' : 'unshare';
    if (!backend.layers) {
      failures.push(failure.startsWith(`${name}: `) ? failure : `${name}: ${failure}`);
    }
  }
  for (const kind of unshareKinds) {
    const backend: Backend = { kind, tools, loopback, layers: false };
    if ((await tryBackend(backend, 'network only')) === '') {
      return { mode: 'network only', why: failures.join('; '), backend };
    }
  }
  return { mode: 'none', why: failures.join('; ') };
}

let probeResult: ReturnType<typeof probeBackends> | null = null;
const cachedProbe = (): ReturnType<typeof probeBackends> => (probeResult ??= probeBackends());
