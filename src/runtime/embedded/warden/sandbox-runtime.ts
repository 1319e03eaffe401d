/**
 * The sandbox of macOS: the optional package `@anthropic-ai/sandbox-runtime` turns the paths of a `Sandbox` into a Seatbelt profile.
 * Seatbelt allows or denies and mounts nothing, so there are no layers, and a hidden or preserved path gives an error. On Linux the
 * package uses bubblewrap, which is how this adapter is tested.
 */
import { realpathSync } from 'node:fs';
import { basename } from 'node:path';
import type { SandboxRuntimeConfig } from '@anthropic-ai/sandbox-runtime';
import type { Sandbox } from '../exec.ts';
import { realPath, within } from '../paths.ts';
import { INIT } from './backends.ts';
import { listeningSockets } from './host-sockets.ts';

export interface RuntimeBackend {
  readonly kind: 'sandbox-runtime';
  readonly layers: false;
  /** The words to put before a program's own. `prelude` is shell text that runs inside the sandbox first. */
  launcher(sandbox: Sandbox, prelude: string): Promise<string[]>;
  /** Call it once for each launcher, when its program has ended. */
  release(): void;
}

const PACKAGE = '@anthropic-ai/sandbox-runtime';
/** Without these services, file watchers fail, and so do HTTP clients that read the system's proxy settings. */
const SERVICES = [
  'com.apple.FSEvents',
  'com.apple.SystemConfiguration.configd',
  'com.apple.SystemConfiguration.DNSConfiguration',
];

/** @throws Error with the command that installs the package, when it is missing. */
export async function loadSandboxRuntime(): Promise<RuntimeBackend> {
  const { SandboxManager, getDefaultWritePaths } = await import('@anthropic-ai/sandbox-runtime').catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    throw new Error(`not installed; run: npm install ${PACKAGE} (with -g if Skein is installed globally)`);
  });
  let turn: Promise<unknown> = Promise.resolve();
  const launcher = async (sandbox: Sandbox, prelude: string): Promise<string[]> => {
    // The package is never initialized: that would start its proxy, and a program has either the whole network or none.
    SandboxManager.updateConfig(configOf(sandbox, getDefaultWritePaths()));
    // Git treats a configuration file that it may not read as a fatal error.
    const hidesGitConfig =
      sandbox.hidden?.some((path) => basename(path) === '.gitconfig' || path.endsWith('/git/config')) === true;
    const git = hidesGitConfig ? 'export GIT_CONFIG_GLOBAL=/dev/null; ' : '';
    // The package sets TMPDIR to a directory that all programs share, so the program's own is passed as an argument.
    const temp = 'if [ -n "$1" ]; then TMPDIR=$1; else unset TMPDIR; fi; shift; ';
    const line = await SandboxManager.wrapWithSandbox(temp + git + prelude + INIT, '/bin/sh');
    // The line ends in `sh -c SCRIPT`, so the program's arguments follow as they are and never become shell text.
    return ['/bin/sh', '-c', `exec ${line} skein-init "$TMPDIR" "$@"`, 'skein-sandbox'];
  };
  return {
    kind: 'sandbox-runtime',
    layers: false,
    launcher(sandbox, prelude) {
      const result = turn.then(() => launcher(sandbox, prelude)); // the package has one configuration for the whole process
      turn = result.catch(() => undefined);
      return result;
    },
    release: () => SandboxManager.cleanupAfterCommand(),
  };
}

/** `defaults`: what the package makes writable by itself. */
function configOf(sandbox: Sandbox, defaults: readonly string[]): SandboxRuntimeConfig {
  const existing = (paths: readonly string[] = []): string[] => paths.flatMap((path) => realPath(path) ?? []);
  const literal = (paths: readonly string[]): { path: string; literal: true }[] =>
    [...new Set(paths)].map((path) => ({ path, literal: true })); // else `[` and `*` in a name would make it a pattern
  const isLinux = process.platform === 'linux';
  const writable = sandbox.writable.map((path) => realpathSync.native(path));
  const sockets = existing(sandbox.sockets);
  const isOwn = (path: string): boolean => writable.some((directory) => within(path, directory));
  const secrets = existing(sandbox.hidden);
  const isExposed = (path: string): boolean => ![...sockets, ...writable, ...secrets].some((above) => within(path, above));
  const services = isLinux ? listeningSockets().filter(isExposed) : [];
  const shown = [...existing(sandbox.readable), ...sockets, ...writable];
  const hidden = [...secrets, ...services].filter((path) => !writable.includes(path));
  const unasked = defaults.filter((path) => !within(path, '/dev') && !isOwn(path) && !writable.some((own) => within(own, path)));
  const config = {
    network: {
      ...(sandbox.network ? {} : { allowedDomains: [] }),
      deniedDomains: [],
      allowLocalBinding: true, // tests start servers
      allowUnixSockets: [...writable, ...sockets],
      allowAllUnixSockets: isLinux, // there the package has no filter by path, so the sockets are hidden instead
      allowMachLookup: SERVICES,
    },
    filesystem: {
      disabled: sandbox.mode !== 'full',
      denyRead: literal(hidden),
      allowRead: literal(shown.filter((path) => !hidden.includes(path) && hidden.some((above) => within(path, above)))),
      allowWrite: literal(writable),
      denyWrite: literal([...(sandbox.preserved ?? []), ...existing(sandbox.preserved), ...unasked]),
    },
    allowPty: true,
    allowGitConfig: true,
    enableWeakerNetworkIsolation: sandbox.network, // the service that verifies TLS certificates
    ripgrep: { command: 'true' }, // it would search the working directory for files to protect, and none there is writable
  };
  // The type requires `allowedDomains`, but leaving it out is the only way to ask for an unrestricted network.
  return config as SandboxRuntimeConfig;
}
