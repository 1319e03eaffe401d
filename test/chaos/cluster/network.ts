/**
 * Machines as network namespaces on a bridge, which is in a namespace of its own and has no route
 * to anything else. The namespaces have no names: each ends with its last process, and every
 * process ends with the test's.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';

const PROBE = 'ip link add name hub type bridge && ip link add name one type veth peer name two';
export const hasNamespaces =
  process.getuid?.() === 0 && spawnSync('unshare', ['--net', 'sh', '-c', PROBE]).status === 0;

const NOWHERE = '02:00:00:00:00:ff';

export class Network {
  readonly #children = new Map();
  #machines = 0;
  #isClosed = false;
  /** The machine that has the bridge. */
  hub;

  async open() {
    this.hub = await this.#namespace('hub');
    await this.#ip(this.hub, 'link add name eth0 type bridge', ...addressing(this.hub));
  }

  async addMachine(name) {
    const machine = await this.#namespace(name);
    const cable = `link add name ${name} type veth peer name eth0 netns ${machine.pid}`;
    await this.#ip(this.hub, cable, `link set dev ${name} master eth0 up`);
    await this.#ip(machine, ...addressing(machine));
    return machine;
  }

  /**
   * Packets from `from` to each of `targets` vanish, and neither side is told. Returns the function
   * that ends this.
   */
  async drop(from, targets) {
    const point = (mac) =>
      targets.map((to) => `neigh replace ${to.address} lladdr ${mac(to)} dev eth0 nud permanent`);
    await this.#ip(from, ...point(() => NOWHERE));
    return () => this.#ip(from, ...point(({ mac }) => mac));
  }

  unplug({ name }) {
    return this.#ip(this.hub, `link set dev ${name} nomaster`);
  }

  plug({ name }) {
    return this.#ip(this.hub, `link set dev ${name} master eth0`);
  }

  /**
   * `stopSignal` ends the process when the network closes or the test dies. `ended` has its exit
   * code.
   */
  spawn(machine, argv, { user, stopSignal = 'SIGKILL', ...options } = {}) {
    const asUser =
      user === undefined
        ? []
        : ['--reuid', `${user.uid}`, '--regid', `${user.gid}`, '--clear-groups'];
    const command = [
      `--net=/proc/${machine.pid}/ns/net`,
      'setpriv',
      ...asUser,
      '--pdeathsig',
      stopSignal.slice(3),
      ...argv,
    ];
    return this.#start(
      'nsenter',
      command,
      { stdio: ['ignore', 'pipe', 'pipe'], ...options },
      stopSignal,
    );
  }

  async run(machine, argv, options) {
    const child = this.spawn(machine, argv, options);
    const output = { stdout: '', stderr: '' };
    for (const name of Object.keys(output)) {
      child[name].on('data', (data) => (output[name] += data));
    }
    return { code: await child.ended, ...output };
  }

  async close() {
    this.#isClosed = true;
    for (const [child, signal] of this.#children) child.kill(signal);
    await Promise.all([...this.#children.keys()].map(({ ended }) => ended));
  }

  #start(program, args, options, stopSignal) {
    if (this.#isClosed) throw new Error('the network is closed');
    // Detached, because a process group with a paused member gets SIGHUP when the shell that
    // started the test ends.
    const child = spawn(program, args, { ...options, detached: true });
    this.#children.set(child, stopSignal);
    const ended = once(child, 'close').then(([code]) => (this.#children.delete(child), code));
    return Object.assign(child, { ended });
  }

  async #namespace(name) {
    const number = (this.#machines += 1);
    const holder = this.#start('unshare', ['--net', 'sh', '-c', 'echo && exec cat'], {}, 'SIGKILL');
    if (!(await Promise.race([once(holder.stdout, 'data'), holder.ended.then(() => null)]))) {
      throw new Error('a network namespace could not be created');
    }
    // RFC 5737 reserves these addresses for examples.
    return {
      name,
      pid: holder.pid,
      address: `192.0.2.${number}`,
      mac: `02:00:00:00:00:${`${number}`.padStart(2, '0')}`,
    };
  }

  async #ip({ pid }, ...commands) {
    const running = promisify(execFile)('nsenter', [
      `--net=/proc/${pid}/ns/net`,
      'ip',
      '-batch',
      '-',
    ]);
    running.child.stdin.end(`${commands.join('\n')}\n`);
    await running;
  }
}

function addressing({ address, mac }) {
  return [
    'link set dev lo up',
    `link set dev eth0 address ${mac} up`,
    `address add ${address}/24 dev eth0`,
  ];
}
