/**
 * Restarts `skein watch` in place with allocator settings that can only be given at startup. Each
 * run starts threads. By default, glibc gives them up to eight arenas per core and keeps what they
 * have freed, so a service grows for hundreds of runs although its heap does not.
 */
const TUNABLES =
  'glibc.malloc.arena_max=2:glibc.malloc.mmap_threshold=65536:glibc.malloc.trim_threshold=131072';
const YOUNG_GENERATION = '--max-semi-space-size=4';

/**
 * Replaces this process. Returns without doing so if it has already been restarted, if a restart is
 * not possible, or if the user has tuned the allocator.
 */
export function restartWithSmallAllocator(): void {
  const { env, execPath, execArgv, argv } = process;
  // git and the agents must not inherit it.
  if (env['GLIBC_TUNABLES'] === TUNABLES) return void delete env['GLIBC_TUNABLES'];
  if (
    process.platform !== 'linux' ||
    Object.keys(env).some((name) => /^(?:GLIBC_TUNABLES|MALLOC_)/.test(name))
  ) {
    return;
  }
  // A restart closes every file descriptor but the standard streams. So do not restart if another
  // is in use, such as a process manager's IPC channel or a file passed as `<(...)`.
  if (
    process.connected ||
    [...argv, ...Object.values(env)].some((text) => /\/(?:dev|proc\/self)\/fd\//.test(text!))
  ) {
    return;
  }
  if (process.permission !== undefined) return;
  const hasSemiSpaceSize = /--max[-_]semi[-_]space[-_]size/.test(
    [env['NODE_OPTIONS'], ...execArgv].join(' '),
  );
  const flags = hasSemiSpaceSize ? execArgv : [YOUNG_GENERATION, ...execArgv];
  process.execve?.(execPath, [execPath, ...flags, ...argv.slice(1)], {
    ...env,
    GLIBC_TUNABLES: TUNABLES,
  });
}
