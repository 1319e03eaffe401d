/**
 * Where the programs of a test's Kubernetes cluster run: on this machine, or in namespaces that
 * have only their own network.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';

/** The private machine's address on the bridge of its pods. */
export const NODE_ADDRESS = '10.244.0.1';
export const POD_RANGE = '10.244.0.0/24';
export const SERVICE_RANGE = '10.96.0.0/24';

/**
 * The kubelet and containerd would change control groups and kernel settings, so only the network's
 * settings stay writable. This is process 1. It ends when its input closes, and with it every
 * process in the namespaces.
 */
const INIT = `set -eu
mount --make-rprivate /
for path in $(awk '$2 ~ "^/sys/fs/cgroup" { print $2 }' /proc/mounts); do mount -o remount,bind,ro "$path"; done
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
for path in /run /var/log /var/lib; do mount -t tmpfs none "$path"; done
hostname node
ip link set lo up
ip link add pods type bridge
ip address add ${NODE_ADDRESS}/24 dev pods
ip link set pods up
ip route add ${SERVICE_RANGE} dev pods
echo ready
read -r _`;

export class Machine {
  readonly directory = temporaryDirectory('kubernetes', '/var/tmp');
  readonly #env = { PATH: `${process.env.PATH}:/usr/sbin:/sbin`, HOME: this.directory };
  /** The words before every command. */
  #enter: string[] = [];

  /** Needs root, to map the users of the pods. */
  static async private() {
    const machine = new Machine();
    chmodSync(machine.directory, 0o755);
    const inner =
      'echo created; read -r _; exec unshare --mount --net --pid --uts --ipc --kill-child --mount-proc bash -c "$0"';
    const holder = spawn('unshare', ['--user', 'bash', '-c', inner, INIT], {
      env: machine.#env,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const ended = once(holder, 'exit');
    onTestFinished(async () => {
      holder.stdin.end();
      await ended;
    }, 120_000);
    const nextLine = () =>
      Promise.race([
        once(holder.stdout, 'data'),
        ended.then(() => Promise.reject(new Error('could not create the namespaces'))),
      ]);

    await nextLine();
    for (const map of ['uid_map', 'gid_map']) {
      writeFileSync(`/proc/${holder.pid}/${map}`, '0 0 65536');
    }
    holder.stdin.write('\n');
    await nextLine();

    const namespaces = [
      '--user',
      '--mount',
      '--net',
      '--uts',
      '--ipc',
      `--pid=/proc/${holder.pid}/ns/pid_for_children`,
    ];
    machine.#enter = ['nsenter', `--target=${holder.pid}`, ...namespaces];
    return machine;
  }

  /** Writes a file, an object as JSON, and returns its path. */
  write(name: string, content: string | object) {
    const path = join(this.directory, name);
    writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
    return path;
  }

  /** Resolves with the command's output, and rejects if it fails. */
  async run(...argv: string[]) {
    const [program, ...args] = [...this.#enter, ...argv];
    return (
      await promisify(execFile)(program, args, { env: this.#env, maxBuffer: 1 << 26 })
    ).stdout.trim();
  }

  spawn(argv: string[], stdio) {
    const [program, ...args] = [...this.#enter, ...argv];
    return spawn(program, args, { env: this.#env, stdio });
  }

  /**
   * Starts a server, which runs until the test ends. If it exits earlier, the end of its log is
   * printed.
   */
  start(program: string, flags: Record<string, string | number>, ...args: string[]) {
    const path = join(this.directory, `${basename(program)}.log`);
    const log = openSync(path, 'a');
    const child = this.spawn(
      [program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`), ...args],
      ['ignore', log, log],
    );
    closeSync(log);
    const ended = once(child, 'exit').then(() => {
      if (!child.killed) {
        console.error(`${program} exited:\n${readFileSync(path, 'utf8').slice(-3000)}`);
      }
    });
    onTestFinished(() => {
      child.kill('SIGKILL');
      return ended;
    });
  }
}
