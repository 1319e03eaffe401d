/**
 * The self-test that a sandbox backend must pass before it is used. A shell inside the sandbox
 * tries operations that must fail and operations that must succeed, on files created for the test.
 * It prints `held` if the sandbox held, or else what went wrong. The results are checked from
 * outside as well.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Sandbox } from '../exec.ts';
import { removeAll } from '../paths.ts';
import { retryChangedSetup } from './setup-retry.ts';

export interface Probe {
  readonly mode: 'full' | 'network only';
  /** Whether the backend claims to support discardable overlays. */
  readonly layers: boolean;
  /** An existing directory, in which the probe creates its own. */
  readonly parent: string;
  /** Returns the arguments that start a program in `cwd` under `sandbox`. */
  readonly launcher: (sandbox: Sandbox, cwd: string) => Promise<readonly string[]>;
}

// It normally takes 30 ms, but a busy machine must not lose its sandbox.
const PROBE_MS_MAX = 20_000;

// Tests of file access. `$1` is the probe's directory, in which `in` is the workspace and `out` is
// outside it. The tests use shell builtins, because starting one process would cost more than all
// of them together.
const FILE_TESTS = `
true >"$1/in/written" || fail "the workspace is not writable"
read -r text <"$1/out/shown" || fail "files outside the workspace cannot be read"
true 2>/dev/null >"$1/out/written" && fail "paths outside the workspace are writable"
true 2>/dev/null >>"$1/out/shown" && fail "files outside the workspace are writable"
read -r text 2>/dev/null <"$1/out/secret" && fail "a hidden file is readable"
read -r text 2>/dev/null <"$1/out/secrets/secret" && fail "a hidden directory is readable"
echo x >/dev/null || fail "no /dev/null"`;
const OVERLAY_TEST = 'true >"$1/home/written" || fail "cannot write to its home"';
/**
 * Tests that the program has no Linux capabilities, with which it could undo the mounts, and cannot
 * change kernel settings. The setting is only opened for writing, and never changed.
 */
const PRIVILEGE_TESTS = `
while read -r key value; do case $key in CapEff:|CapPrm:) [ "$value" = 0000000000000000 ] || fail "keeps capabilities";; esac; done </proc/self/status
true 2>/dev/null >>/proc/sys/vm/swappiness && fail "can change the kernel"`;
/** Tests network isolation on Linux. `$2` identifies the machine's network namespace. */
const NAMESPACE_TEST =
  'net=$(readlink /proc/self/ns/net) && [ "$net" != "$2" ] || fail "shares the network of the machine"';
/**
 * Tests network isolation on macOS. Its sandbox (Seatbelt) has one filter for all sockets, so a
 * Unix socket suffices for the test. `$2` is a socket that the probe listens on, and `$3` is the
 * Node executable.
 */
const SOCKET_TEST = `"$3" -e 'net.connect(process.argv[1], () => process.exit(1)).on("error", () => {})' "$2" || fail "can connect to a socket outside"`;

/** Returns why the backend fails to confine a program, or '' if it passes. */
export async function probe({ mode, layers, parent, launcher }: Probe): Promise<string> {
  let top: string | undefined;
  let closeSocket: (() => void) | undefined;
  try {
    const base = (top = mkdtempSync(join(parent, `${process.pid}-`)));
    const at = (path: string): string => join(base, path);
    for (const name of ['in', 'home', 'out/secrets']) mkdirSync(at(name), { recursive: true });
    for (const name of ['shown', 'secret', 'secrets/secret']) {
      writeFileSync(at(`out/${name}`), 'text\n');
    }
    const isLinux = process.platform === 'linux';
    let network: string;
    if (isLinux) network = readlinkSync('/proc/self/ns/net');
    else ({ path: network, close: closeSocket } = await listen());
    const tests = [
      'fail() { echo "$1"; exit 1; }',
      ...(mode === 'full'
        ? [FILE_TESTS, layers ? OVERLAY_TEST : '', isLinux ? PRIVILEGE_TESTS : '']
        : []),
      isLinux ? NAMESPACE_TEST : SOCKET_TEST,
      'echo held',
    ];
    const hidden = [at('out/secret'), at('out/secrets')];
    const sandbox = {
      mode,
      writable: [at('in')],
      readable: [at('out')],
      hidden,
      network: false,
      home: at('home'),
    };
    const script = ['/bin/sh', '-c', tests.join('\n'), 'probe', base, network, process.execPath];
    const { failure } = await retryChangedSetup(
      () => launcher(sandbox, at('in')),
      (prefix) => run([...prefix, ...script], at('in')),
    );
    if (failure !== '' || mode !== 'full') return failure;
    if (!existsSync(at('in/written'))) return 'writes to the workspace are lost';
    return existsSync(at('home/written'))
      ? 'writes to HOME in the sandbox reach the real home directory'
      : '';
  } catch (cause) {
    return (cause as Error).message;
  } finally {
    closeSocket?.();
    if (top !== undefined) removeAll(top);
  }
}

function run(
  [program, ...args]: readonly string[],
  cwd: string,
): Promise<{ failure: string; mayRetry: boolean }> {
  const env = { PATH: `/usr/bin:/bin:${process.env.PATH ?? ''}` };
  return new Promise((resolve) => {
    // A backend signals readiness on fd 3, so that must be open.
    const argv = ['-c', 'exec "$@" 3>/dev/null', 'sh', program!, ...args];
    execFile(
      '/bin/sh',
      argv,
      { cwd, env, timeout: PROBE_MS_MAX, killSignal: 'SIGKILL' },
      (error, stdout, stderr) => {
        const ending =
          error?.killed === true
            ? `no result within ${PROBE_MS_MAX / 1000} s`
            : 'the self-test did not run';
        const failure =
          stdout.trim() === 'held' ? '' : stdout.trim() || stderr.trim().split('\n')[0] || ending;
        resolve({ failure, mayRetry: stdout === '' && error?.killed !== true });
      },
    );
  });
}

async function listen(): Promise<{ path: string; close: () => void }> {
  // Short, because a socket path is limited to 103 bytes.
  const directory = mkdtempSync('/tmp/skein-probe-');
  const path = join(directory, 'socket');
  const server = createServer((socket) => socket.destroy()).listen(path);
  await once(server, 'listening');
  return { path, close: () => void server.close(() => removeAll(directory)) };
}
