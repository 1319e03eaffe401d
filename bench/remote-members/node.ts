/**
 * One node of the `remote-members` benchmark, with its HTTP server. Leases and limits have their
 * defaults.
 */
import type * as Skein from '../../src/entry/index.ts';
import type * as Cli from '../../src/surfaces/cli/index.ts';
import { load, machineMs, type NodeSettings, serveOrders, SWITCH, VOTE } from './workload.ts';

const { agent, defineContract, fleet, Type } = await load<typeof Skein>('entry/index');
const { main, processSurface } = await load<typeof Cli>('surfaces/cli/index');

const { clockMs, ...place } = JSON.parse(process.argv[2]!) as NodeSettings;
const QUORUM = 0.95;
const WINDOW_MS = 50;
const TIMEOUT_MS = 10_000;
const Switch = defineContract(SWITCH, Type.Object({}));
const Vote = defineContract(VOTE, Type.Object({ round: Type.Integer() }), {
  result: Type.Boolean(),
});

const idle = agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {});
const app = await fleet({ name: 'bench', agents: [idle] }).open({
  ...place,
  partitions: 1,
  clock: () => machineMs() + clockMs,
});
const printed = await new Promise<string>((write) => {
  const surface = processSurface();
  const stdout = { ...surface.stdout, write };
  void main(['console', '--home', place.home, '--json'], {
    ...surface,
    env: {},
    stdout,
    onSignal: () => () => {},
  });
});
const { origin } = new URL((JSON.parse(printed) as { url: string }).url);

const ORDERS = {
  origin: () => origin,
  token: async () => (await app.createMemberToken({ members: ['*'] })).token,
  /** The members on the nodes that answer. */
  active: async () => (await app.mesh.status()).active,
  /** Returns T on the machine's clock, or null if the action was aborted. */
  async act() {
    const options = {
      quorum: QUORUM,
      windowMs: WINDOW_MS,
      timeoutMs: TIMEOUT_MS,
      outcomes: 'exceptions',
    } as const;
    const { decision, at } = await app.mesh.act(Switch, {}, options);
    return decision === 'commit' ? at! - clockMs : null;
  },
  async cascade(strategy: 'wave' | 'parallel') {
    const startedAt = machineMs();
    const { completed } = await app.mesh.cascade(Switch, {}, { strategy, timeoutMs: TIMEOUT_MS });
    return { startedAt, completed };
  },
  async gather(round: number) {
    const startedAt = machineMs();
    const { reached, invited, answers } = await app.mesh.gather(
      Vote,
      { round },
      { quorum: QUORUM, timeoutMs: TIMEOUT_MS },
    );
    return {
      reached,
      invited,
      answered: answers.length,
      startedAt,
      durationMs: machineMs() - startedAt,
    };
  },
};
export type NodeOrders = typeof ORDERS;
serveOrders(ORDERS);
