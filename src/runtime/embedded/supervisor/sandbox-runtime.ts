/**
 * The macOS sandbox backend. The optional dependency `@anthropic-ai/sandbox-runtime` turns the
 * paths of a `Sandbox` into a profile for Seatbelt, the sandbox of macOS. Seatbelt only allows or
 * denies access, and mounts nothing. So there are no overlays, and a program gets an error if it
 * uses a `hidden` path or writes to a `preserved` one. On Linux the package uses bubblewrap, which
 * is how this adapter is tested.
 */
import { realpathSync } from 'node:fs';
import { basename } from 'node:path';
import type { SandboxRuntimeConfig } from '@anthropic-ai/sandbox-runtime';
import type { Sandbox } from '../exec.ts';
import { realPath, within } from '../paths.ts';
import { INIT } from './backends.ts';
import { listeningSockets } from './host-sockets.ts';
import { listSockets, withSeatbeltRules } from './seatbelt-rules.ts';

export interface RuntimeBackend {
  readonly kind: 'sandbox-runtime';
  readonly layers: false;
  /**
   * Returns the arguments to prepend to the program's command line. `prelude` is shell code that
   * runs first inside the sandbox.
   */
  launcher(sandbox: Sandbox, prelude: string): Promise<string[]>;
  /** Call once per launcher, after its program has ended. */
  release(): void;
}

const PACKAGE = '@anthropic-ai/sandbox-runtime';
/**
 * Without these services, file watchers fail, and so do HTTP clients that read the system's proxy
 * settings.
 */
const SERVICES = [
  'com.apple.FSEvents',
  'com.apple.SystemConfiguration.configd',
  'com.apple.SystemConfiguration.DNSConfiguration',
];

/** Loads the package. @throws Error if it is missing. */
export async function loadSandboxRuntime(): Promise<RuntimeBackend> {
  const { SandboxManager, getDefaultWritePaths } =
    await import('@anthropic-ai/sandbox-runtime').catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
      throw new Error(
        `not installed, because Skein was installed without its optional dependency ${PACKAGE}`,
      );
    });
  let queue: Promise<unknown> = Promise.resolve();
  const launcher = async (sandbox: Sandbox, prelude: string): Promise<string[]> => {
    // The package is never initialized, because that would start its proxy. A program gets either
    // full network access or none.
    SandboxManager.updateConfig(buildRuntimeConfig(sandbox, getDefaultWritePaths()));
    // Git treats an unreadable configuration file as a fatal error, so if the sandbox hides it,
    // point git at an empty one.
    const hidesGitConfig =
      sandbox.hidden?.some(
        (path) => basename(path) === '.gitconfig' || path.endsWith('/git/config'),
      ) === true;
    const git = hidesGitConfig ? 'export GIT_CONFIG_GLOBAL=/dev/null; ' : '';
    // The package sets TMPDIR to a directory that all programs share. So the program's own TMPDIR
    // is passed as the first argument, and restored inside the sandbox.
    const temp = 'if [ -n "$1" ]; then TMPDIR=$1; else unset TMPDIR; fi; shift; ';
    const wrapped = await SandboxManager.wrapWithSandbox(temp + git + prelude + INIT, '/bin/sh');
    const line =
      process.platform === 'darwin'
        ? withSeatbeltRules(wrapped, sandbox, await listSockets())
        : wrapped;
    // The package's command line ends in `sh -c SCRIPT`, and the script (`INIT`) runs its
    // arguments. So the program's arguments can be appended verbatim, and are never parsed by a
    // shell.
    return ['/bin/sh', '-c', `exec ${line} skein-init "$TMPDIR" "$@"`, 'skein-sandbox'];
  };
  return {
    kind: 'sandbox-runtime',
    layers: false,
    launcher(sandbox, prelude) {
      // Serialized, because the package has one configuration per process.
      const result = queue.then(() => launcher(sandbox, prelude));
      queue = result.catch(() => undefined);
      return result;
    },
    release: () => SandboxManager.cleanupAfterCommand(),
  };
}

/**
 * Builds the package's configuration. `defaults` are the paths that the package makes writable on
 * its own. They are made read-only again, unless the sandbox lists them as writable.
 */
function buildRuntimeConfig(sandbox: Sandbox, defaults: readonly string[]): SandboxRuntimeConfig {
  const existing = (paths: readonly string[] = []): string[] =>
    paths.flatMap((path) => realPath(path) ?? []);
  const literal = (paths: readonly string[]): { path: string; literal: true }[] =>
    [...new Set(paths)].map((path) => ({ path, literal: true })); // otherwise `[` and `*` in a name would make it a glob
  const isLinux = process.platform === 'linux';
  const writable = sandbox.writable.map((path) => realpathSync.native(path));
  const sockets = existing(sandbox.sockets);
  const isWritable = (path: string): boolean =>
    writable.some((directory) => within(path, directory));
  const secrets = existing(sandbox.hidden);
  const isExposed = (path: string): boolean =>
    ![...sockets, ...writable, ...secrets].some((above) => within(path, above));
  const exposedSockets = isLinux ? listeningSockets().filter(isExposed) : [];
  const visiblePaths = [...existing(sandbox.readable), ...sockets, ...writable];
  const hidden = [...secrets, ...exposedSockets].filter((path) => !writable.includes(path));
  const unrequestedWritablePaths = defaults.filter(
    (path) =>
      !within(path, '/dev') && !isWritable(path) && !writable.some((own) => within(own, path)),
  );
  const config = {
    network: {
      ...(sandbox.network ? {} : { allowedDomains: [] }),
      deniedDomains: [],
      allowLocalBinding: true, // tests often start local servers
      allowUnixSockets: [...writable, ...sockets],
      // On Linux the package cannot filter by path, so sockets are hidden instead.
      allowAllUnixSockets: isLinux,
      allowMachLookup: SERVICES,
    },
    filesystem: {
      disabled: sandbox.mode !== 'full',
      denyRead: literal(hidden),
      allowRead: literal(
        visiblePaths.filter(
          (path) => !hidden.includes(path) && hidden.some((above) => within(path, above)),
        ),
      ),
      allowWrite: literal(writable),
      denyWrite: literal([
        ...(sandbox.preserved ?? []),
        ...existing(sandbox.preserved),
        ...unrequestedWritablePaths,
      ]),
    },
    allowPty: true,
    allowGitConfig: true,
    // Allows the service that verifies TLS certificates.
    enableWeakerNetworkIsolation: sandbox.network,
    // A no-op in place of ripgrep, with which the package searches the working directory; nothing
    // there is writable anyway.
    ripgrep: { command: 'true' },
  };
  // The type requires `allowedDomains`, but leaving it out is the only way to ask for an
  // unrestricted network.
  return config as SandboxRuntimeConfig;
}
