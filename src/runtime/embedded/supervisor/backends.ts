/**
 * Builds the command line that starts a program in a Linux sandbox, using util-linux or bubblewrap.
 * In `full` mode, the program sees a read-only root with the mounts of a plan (from
 * `mount-plan.ts`) on top. Each entry of the plan has a kind:
 *
 * - `writable`, `read-only`: a bind mount of `source`
 * - `layer`: an overlay, which accepts writes without changing the real directory
 * - `hidden`: empty and read-only
 * - `temp`: empty and writable
 *
 * The util-linux chain is:
 *
 *   setpriv (dies with the supervisor) ─▶ unshare (mount, pid and network namespaces)
 *   ─▶ sh (mounts the plan and a private /dev) ─▶ drop all Linux capabilities ─▶ sh as pid 1 ─▶ the program
 */
import { dirname, join } from 'node:path';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import type { Sandbox } from '../exec.ts';
import { entryAt, within } from '../paths.ts';
import type { PlannedMount } from './mount-plan.ts';
import { escapeMountPath, type Mount } from './mount-table.ts';
import { routeCommand } from './network/routes.ts';

export interface Backend {
  /**
   * `plain` is util-linux as root, `user` is util-linux in a user namespace, and `bwrap` is
   * bubblewrap.
   */
  readonly kind: 'plain' | 'user' | 'bwrap';
  /** The path of each program that is used, such as `unshare`, by name. */
  readonly tools: Readonly<Record<string, string>>;
  /** The shell command that brings up loopback in a new network namespace. */
  readonly loopback: string;
  /** Whether overlays can be mounted. */
  readonly layers: boolean;
}

export interface Launch {
  readonly cwd: string;
  readonly sandbox: Sandbox;
  /** The mounts to create. Empty unless the sandbox's mode is `full`. */
  readonly plan: readonly PlannedMount[];
  /** The machine's existing mounts. A mount is not `reachable` if another mount covers it. */
  readonly mounts: readonly Mount[];
  /**
   * A directory with the file `empty` and a template `dev` directory (see `DEVICES` and
   * `DEVICE_LINKS`).
   */
  readonly fixtures: string;
  /** Shell code that runs inside the sandbox before the program, and exits on failure. */
  readonly prelude: string;
  /** Whether connections to other machines are led to the relay that the prelude starts. */
  readonly isRouted: boolean;
}

export const DEVICES: readonly string[] = ['null', 'zero', 'full', 'random', 'urandom', 'tty'];
export const DEVICE_LINKS: Readonly<Record<string, string>> = {
  fd: '/proc/self/fd',
  stdin: '/proc/self/fd/0',
  stdout: '/proc/self/fd/1',
  stderr: '/proc/self/fd/2',
  ptmx: 'pts/ptmx',
};
const KEPT_FLAGS: ReadonlySet<string> = new Set(
  'nosuid nodev noexec noatime nodiratime relatime'.split(' '),
);
/**
 * The "stage": a temporary tmpfs is mounted here, and the sandbox's mounts are assembled in it. The
 * private /dev covers it afterwards.
 */
const STAGE = '/dev/shm';

// The script that runs as pid 1, without capabilities. It writes a line to fd 3 once the sandbox is
// ready, so an exit without that line means that the program never ran. It discards the shell's own
// messages about a killed child. It ignores SIGINT and SIGTERM, so that the program gets its grace
// period.
export const INIT: string =
  'trap : INT TERM; exec 9>&2 2>/dev/null; echo >&3; exec 3>&-; (exec "$@" 2>&9 9>&-); exit $?';

/** Returns the arguments to prepend to the program's command line. */
export function sandboxLauncher(backend: Backend, launch: Launch): string[] {
  if (backend.kind === 'bwrap') return bwrapArguments(backend, launch);
  const { mode, ports = [] } = launch.sandbox;
  const { isRouted } = launch;
  const script = [
    'set -e',
    ...(mode === 'full' ? mountCommands(backend, launch) : []),
    backend.loopback,
    ...(isRouted ? [routeCommand(backend.tools)] : []),
    // The relay may have to listen on ports below 1024.
    ...(isRouted || ports.some((port) => port < 1024)
      ? ['echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start']
      : []),
    ...(mode === 'full' ? applyMountsCommands(backend, launch) : []),
    `cd ${singleQuoted(launch.cwd)}`, // re-resolves the working directory on the new mounts
    dropPrivileges(backend, launch.prelude + INIT),
  ];
  return [
    backend.tools.setpriv!,
    ...`--pdeathsig KILL -- ${backend.tools.unshare} --pid --ipc --net --fork --kill-child`.split(
      ' ',
    ),
    ...(backend.kind === 'user' ? ['--user', '--map-root-user'] : []),
    ...(mode === 'full' ? ['--mount', '--propagation', 'private', '--mount-proc'] : []),
    '--',
    '/bin/sh',
    '-c',
    script.join('\n'),
    'skein-sandbox',
  ];
}

/**
 * Drops all capabilities permanently. Otherwise the namespace's root could remount file systems as
 * writable.
 */
function dropPrivileges({ kind, tools }: Backend, init: string): string {
  const uid = process.getuid!();
  const drop = `${tools.setpriv} --no-new-privs --inh-caps=-all --ambient-caps=-all`;
  const inner = `/bin/sh -c ${singleQuoted(init)} skein-init "$@"`;
  if (kind === 'plain') return `exec ${drop} --bounding-set=-all -- ${inner}`;
  // A second user namespace restores the user's own id, because some agents refuse to run as root.
  // It also makes the kernel lock every mount of the first namespace against changes.
  const secondNamespace = `exec ${tools.unshare} --user --map-user=${uid} --map-group=${process.getgid!()} --`;
  return `${secondNamespace} ${drop} ${uid === 0 ? '--bounding-set=-all ' : ''}-- ${inner}`;
}

const bind = (from: string, to: string, how = 'rbind'): string =>
  `${escapeMountPath(from)} ${escapeMountPath(to)} none ${how} 0 0`;

/**
 * Returns an fstab line that remounts a path read-only. It repeats the mount's current flags,
 * because a user namespace may not clear them.
 */
function readOnly(path: string, flags: string): string {
  const keptFlags = flags.split(',').filter((flag) => KEPT_FLAGS.has(flag));
  // `mount -a` skips an entry for `/`, so that is written as `/.`.
  return `read-only ${path === '/' ? '/.' : escapeMountPath(path)} none ${['remount', 'bind', 'ro', ...keptFlags].join(',')} 0 0`;
}

/**
 * Returns commands that mount the staging tmpfs and write an fstab into it. One `mount -a` later
 * applies the whole fstab, because a process for each mount would cost 2 ms. Its lines are in four
 * phases:
 *
 * 1. `writableSources`: bind the writable sources into the stage, while they are still writable.
 * 2. `readOnlyRemounts`: make the machine's mounts read-only.
 * 3. `readOnlySources`: bind the read-only sources into the stage, and assemble the private /dev.
 * 4. `finalMounts`: mount each entry of the plan at its final path.
 */
function mountCommands(backend: Backend, { plan, mounts, fixtures }: Launch): string[] {
  const writableSources: string[] = [];
  const readOnlyRemounts: string[] = [];
  const readOnlySources: string[] = [];
  const finalMounts: string[] = [];
  const directories = [`${STAGE}/tmp`, `${STAGE}/shm`, `${STAGE}/dev`];
  const files: string[] = [];
  const createInStage = (path: string, isDirectory: boolean): string => {
    // With `/.`, the directory gets the default mode instead of 1777.
    directories.push(isDirectory ? `${path}/.` : `${dirname(path)}/.`);
    if (!isDirectory) files.push(path);
    return path;
  };
  const bindIntoStage = (phase: string[], source: string, isDirectory = true): string => {
    const at = createInStage(
      `${STAGE}/${writableSources.length + readOnlySources.length}`,
      isDirectory,
    );
    phase.push(bind(source, at));
    return at;
  };
  // Maps each `hidden` or `temp` entry to the stage directory that is mounted for it. The mount
  // points of the entries below it must be created in that directory.
  const backing = new Map<PlannedMount | undefined, string>();
  const parents = new Set(plan.map((entry) => entry.parent));
  // A writable directory with no other entry above or below it is simply bound onto itself.
  const isInPlace = (entry: PlannedMount): boolean =>
    entry.kind === 'writable' &&
    entry.source === entry.path &&
    entry.parent === undefined &&
    !parents.has(entry);
  const hidden = createInStage(`${STAGE}/hidden`, true);
  const blank = {
    directory: createInStage(`${hidden}/directory`, true),
    file: createInStage(`${hidden}/file`, false),
  };
  readOnlyRemounts.push(bind(hidden, hidden, 'bind'), readOnly(hidden, 'nosuid,nodev,relatime'));

  for (const [index, entry] of plan.entries()) {
    const { path, parent, isDirectory } = entry;
    if (backing.has(parent)) {
      createInStage(backing.get(parent)! + path.slice(parent!.path.length), isDirectory);
    }
    if (entry.kind === 'writable') {
      if (isInPlace(entry)) writableSources.push(bind(path, path));
      else finalMounts.push(bind(bindIntoStage(writableSources, entry.source, isDirectory), path));
    } else if (entry.kind === 'read-only') {
      finalMounts.push(bind(bindIntoStage(readOnlySources, entry.source, isDirectory), path));
    } else if (entry.kind === 'layer') {
      const { cache } = entry;
      // A build cache (`cache`) has an optional `seed` directory on top of the real one, and its
      // writes go to `scratch` on disk. The writes of any other overlay stay in the stage.
      const lower = [...(cache?.seed === undefined ? [] : [cache.seed]), cache?.source ?? path].map(
        (source) => bindIntoStage(readOnlySources, source),
      );
      const scratch =
        cache === undefined
          ? `${STAGE}/layer${index}`
          : bindIntoStage(writableSources, cache.scratch);
      if (cache === undefined) {
        for (const name of ['upper', 'work']) createInStage(`${scratch}/${name}`, true);
      }
      const options = [
        `lowerdir=${lower.join(':')},upperdir=${scratch}/upper,workdir=${scratch}/work,nosuid,nodev`,
        ...(cache === undefined ? [] : ['volatile']), // otherwise unmounting syncs the whole disk
        // The default `trusted.*` attributes need real root.
        ...(backend.kind === 'user' ? ['userxattr'] : []),
      ];
      finalMounts.push(`skein-layer ${escapeMountPath(path)} overlay ${options.join(',')} 0 0`);
    } else if (entry.kind === 'temp' || parents.has(entry)) {
      backing.set(
        entry,
        entry.kind === 'temp' ? `${STAGE}/tmp` : createInStage(`${hidden}/${index}`, true),
      );
      finalMounts.push(bind(backing.get(entry)!, path, 'bind'));
    } else {
      finalMounts.push(bind(isDirectory ? blank.directory : blank.file, path, 'bind'));
    }
  }
  for (const { path, flags, reachable } of mounts) {
    if (
      !reachable ||
      flags.startsWith('ro') ||
      within(path, '/dev') ||
      within(path, '/proc') ||
      entryAt(path) === null
    ) {
      continue;
    }
    if (!plan.some((entry) => isInPlace(entry) && within(path, entry.path))) {
      readOnlyRemounts.push(readOnly(path, flags));
    }
  }
  const dev = `${STAGE}/dev`;
  readOnlySources.push(
    bind(join(fixtures, 'dev'), dev, 'bind'),
    ...DEVICES.map((device) => bind(`/dev/${device}`, `${dev}/${device}`, 'bind')),
    `devpts ${dev}/pts devpts newinstance,ptmxmode=0666,mode=620 0 0`,
    bind(`${STAGE}/shm`, `${dev}/shm`, 'bind'),
  );
  // Make the kernel's settings read-only, because real root can write /proc/sys even without
  // capabilities. In a user namespace, the rest of /proc must stay writable so that the second
  // namespace can write its id map.
  if (backend.kind === 'user') finalMounts.push(bind('/proc/sys', '/proc/sys'));
  finalMounts.push(
    readOnly(backend.kind === 'user' ? '/proc/sys' : '/proc', 'nosuid,nodev,noexec,relatime'),
    bind(dev, '/dev'),
  );
  const { mount, mkdir } = backend.tools;
  // LC_ALL=C avoids loading a locale, which would be much of these commands' run time.
  return [
    `LC_ALL=C ${mount} -n -c -t tmpfs -o mode=755,size=1g,nosuid,nodev skein ${STAGE}`,
    `LC_ALL=C ${mkdir} -p -m 1777 ${[...new Set(directories)].map(singleQuoted).join(' ')}`,
    ...files.map((path) => `true >${singleQuoted(path)}`),
    `printf '%s\\n' ${[...writableSources, ...readOnlyRemounts, ...readOnlySources, ...finalMounts].map(singleQuoted).join(' ')} >${STAGE}/fstab`,
  ];
}

/**
 * Returns commands that apply the fstab, and then fail if /proc/self/mountinfo shows an unexpected
 * writable mount. A mount may stay writable only if the plan says so or it is unreachable.
 *
 * The check is needed for two reasons: `mount -a` silently skips what it considers mounted, and a
 * mount may have appeared since the mount table was read.
 */
function applyMountsCommands({ tools }: Backend, { plan, mounts }: Launch): string[] {
  const pattern = (path: string): string =>
    escapeMountPath(path).replaceAll(/[\\.*+?^$()[{|]/g, '\\$&');
  const writableTrees = [
    '/dev',
    '/proc',
    ...plan.filter(({ kind }) => kind === 'writable').map(({ path }) => path),
  ];
  const writablePoints = [
    ...plan.filter(({ kind }) => kind === 'layer' || kind === 'temp'),
    ...mounts.filter(({ path, reachable }) => !reachable || entryAt(path) === null),
  ];
  const allowed = [
    ...writableTrees.map((path) => `${pattern(path)}(/[^ ]*)?`),
    ...writablePoints.map(({ path }) => pattern(path)),
  ];
  const expression = singleQuoted(`^[^ ]+ [^ ]+ [^ ]+ [^ ]+ ([^ ]+ ro|(${allowed.join('|')}) )`);
  return [
    `LC_ALL=C ${tools.mount} -n -c -a -T ${STAGE}/fstab`,
    `LC_ALL=C ${tools.grep} -avE ${expression} /proc/self/mountinfo >&2 && { echo 'these mounts stay writable' >&2; exit 1; } || [ $? = 1 ]`,
  ];
}

function bwrapArguments({ tools }: Backend, { cwd, plan, fixtures, prelude }: Launch): string[] {
  const mount = (entry: PlannedMount): string[] => {
    const { path } = entry;
    if (entry.kind === 'writable') return ['--bind', entry.source, path];
    if (entry.kind === 'read-only') return ['--ro-bind', entry.source, path];
    if (entry.kind !== 'layer') {
      return entry.isDirectory ? ['--tmpfs', path] : ['--ro-bind', join(fixtures, 'empty'), path];
    }
    const { cache } = entry;
    if (cache === undefined) return ['--overlay-src', path, '--tmp-overlay', path];
    const sources = [
      cache.source ?? path,
      ...(cache.seed === undefined ? [] : [cache.seed]),
    ].flatMap((source) => ['--overlay-src', source]);
    return [
      ...sources,
      '--overlay',
      join(cache.scratch, 'upper'),
      join(cache.scratch, 'work'),
      path,
    ];
  };
  return [
    tools.bwrap!,
    ...'--die-with-parent --unshare-pid --unshare-ipc --ro-bind / / --dev /dev --proc /proc --remount-ro /proc'.split(
      ' ',
    ),
    '--unshare-net',
    ...plan.flatMap(mount),
    ...plan
      .filter(({ kind, isDirectory }) => kind === 'hidden' && isDirectory)
      .flatMap(({ path }) => ['--remount-ro', path]),
    '--chdir',
    cwd,
    ...'--cap-drop ALL -- /bin/sh -c'.split(' '),
    prelude + INIT,
    'skein-init',
  ];
}
