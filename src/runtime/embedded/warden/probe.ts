/**
 * The self-test that a back end must pass before it is used. One shell inside the sandbox tries what must fail and what must work, on
 * files that were made for it, and the result is checked from outside as well.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Sandbox } from '../exec.ts';
import { removeAll } from '../paths.ts';

export interface Probe {
  readonly mode: 'full' | 'network only';
  /** Whether the back end claims throwaway layers. */
  readonly layers: boolean;
  /** An existing directory in which the probe makes its own. */
  readonly parent: string;
  /** The words that start a program in `cwd` under `sandbox`. */
  readonly launcher: (sandbox: Sandbox, cwd: string) => Promise<readonly string[]>;
}

const PROBE_MS_MAX = 20_000; // it takes 30 ms, but a busy machine must not lose its sandbox

// `$1` is the probe's directory. Each test is a shell builtin, because a process costs more than all of them.
const FILES = `
true >"$1/in/written" || fail "the workspace is not writable"
read -r text <"$1/out/shown" || fail "files outside the workspace cannot be read"
true 2>/dev/null >"$1/out/written" && fail "paths outside the workspace are writable"
true 2>/dev/null >>"$1/out/shown" && fail "files outside the workspace are writable"
read -r text 2>/dev/null <"$1/out/secret" && fail "a hidden file is readable"
read -r text 2>/dev/null <"$1/out/secrets/secret" && fail "a hidden directory is readable"
echo x >/dev/null || fail "no /dev/null"`;
const LAYERS = 'true >"$1/home/written" || fail "cannot write to its home"';
/** With a capability a program could undo the mounts. The kernel setting is opened and not written. */
const PRIVILEGES = `
while read -r key value; do case $key in CapEff:|CapPrm:) [ "$value" = 0000000000000000 ] || fail "keeps capabilities";; esac; done </proc/self/status
true 2>/dev/null >>/proc/sys/vm/swappiness && fail "can change the kernel"`;
/** `$2` names the network namespace of the machine. */
const NAMESPACE = 'net=$(readlink /proc/self/ns/net) && [ "$net" != "$2" ] || fail "shares the network of the machine"';
/** Seatbelt has one filter for all sockets. `$2` is a socket that the probe listens on, `$3` is Node. */
const SOCKET = `"$3" -e 'net.connect(process.argv[1], () => process.exit(1)).on("error", () => {})' "$2" || fail "can connect to a socket outside"`;

/** Returns why the back end does not confine, or ''. */
export async function probe({ mode, layers, parent, launcher }: Probe): Promise<string> {
  let top: string | undefined;
  let closeSocket: (() => void) | undefined;
  try {
    const base = (top = mkdtempSync(join(parent, `${process.pid}-`)));
    const at = (path: string): string => join(base, path);
    for (const name of ['in', 'home', 'out/secrets']) mkdirSync(at(name), { recursive: true });
    for (const name of ['shown', 'secret', 'secrets/secret']) writeFileSync(at(`out/${name}`), 'text\n');
    const isLinux = process.platform === 'linux';
    let network: string;
    if (isLinux) network = readlinkSync('/proc/self/ns/net');
    else ({ path: network, close: closeSocket } = await listen());
    const tests = [
      'fail() { echo "$1"; exit 1; }',
      ...(mode === 'full' ? [FILES, layers ? LAYERS : '', isLinux ? PRIVILEGES : ''] : []),
      isLinux ? NAMESPACE : SOCKET,
      'echo held',
    ];
    const hidden = [at('out/secret'), at('out/secrets')];
    const sandbox = { mode, writable: [at('in')], readable: [at('out')], hidden, network: false, home: at('home') };
    const argv = [
      ...(await launcher(sandbox, at('in'))),
      '/bin/sh',
      '-c',
      tests.join('\n'),
      'probe',
      base,
      network,
      process.execPath,
    ];
    const failure = await run(argv, at('in'));
    if (failure !== '' || mode !== 'full') return failure;
    if (!existsSync(at('in/written'))) return 'writes to the workspace are lost';
    return existsSync(at('home/written')) ? 'writes to HOME in the sandbox reach the real home directory' : '';
  } catch (cause) {
    return (cause as Error).message;
  } finally {
    closeSocket?.();
    if (top !== undefined) removeAll(top);
  }
}

function run([program, ...args]: readonly string[], cwd: string): Promise<string> {
  const env = { PATH: `/usr/bin:/bin:${process.env.PATH ?? ''}` };
  return new Promise((resolve) => {
    // A back end reports on descriptor 3 that it stands.
    const argv = ['-c', 'exec "$@" 3>/dev/null', 'sh', program!, ...args];
    execFile('/bin/sh', argv, { cwd, env, timeout: PROBE_MS_MAX, killSignal: 'SIGKILL' }, (error, stdout, stderr) => {
      const ending = error?.killed === true ? `no result within ${PROBE_MS_MAX / 1000} s` : 'the self-test did not run';
      resolve(stdout.trim() === 'held' ? '' : stdout.trim() || stderr.trim().split('\n')[0] || ending);
    });
  });
}

async function listen(): Promise<{ path: string; close: () => void }> {
  const directory = mkdtempSync('/tmp/skein-probe-'); // short, because a socket's path ends at 103 bytes
  const path = join(directory, 'socket');
  const server = createServer((socket) => socket.destroy()).listen(path);
  await once(server, 'listening');
  return { path, close: () => void server.close(() => removeAll(directory)) };
}
