/**
 * One node of the `members` benchmark. Its members log when they were prepared and when they acted,
 * for Skein and the baselines alike.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@nats-io/transport-node';
import type { ActOptions } from '../../src/entry/index.ts';
import {
  ACTIONS,
  type Broadcast,
  BROADCAST_SUBJECT,
  machineMs,
  type MemberLog,
  type NodeSettings,
} from './workload.ts';
import { prepareMs, skein, type Workload } from './workload.ts';

const { name, home, store, nats, members, clockMs } = JSON.parse(process.argv[2]!) as NodeSettings;
const emptyLog = (): MemberLog => ({
  preparedAt: new Float64Array(members).fill(NaN),
  actedAt: new Float64Array(members).fill(NaN),
});
let log = emptyLog();

function prepare(workload: Workload, member: number): number | Promise<number> {
  log.startedAt ??= machineMs();
  const prepared = (): number => ((log.preparedAt[member] = machineMs()), member);
  return workload === 'instant' ? prepared() : sleep(prepareMs(workload, member)).then(prepared);
}

function act(member: number): void {
  if (!Number.isNaN(log.actedAt[member])) throw new Error(`member ${member} acted twice`);
  log.actedAt[member] = machineMs();
}

const WORKLOADS = new Map<string, Workload>(
  Object.entries(ACTIONS).map(([workload, { type }]) => [type, workload as Workload]),
);
const gateway = skein.agent(
  'gateway',
  {
    actions: Object.values(ACTIONS),
    instances: Math.max(members, 1),
    placement: { role: 'member' },
  },
  {
    prepare: (_, { type, member }) =>
      prepare(WORKLOADS.get(type)!, Number.parseInt(member.slice('gateway.'.length), 10) - 1),
    commit: (_, member) => act(member),
  },
);
const fleet = await skein.fleet({ name: 'bench', agents: [gateway] }).open({
  home,
  store,
  nats,
  node: name,
  labels: { role: members === 0 ? 'root' : 'member' },
  partitions: 1,
  leaseMs: 60_000,
  clock: () => machineMs() + clockMs,
});

function receive({ workload, at }: Broadcast): void {
  const waiting: number[] = [];
  let isDue = at === null;
  if (at !== null) {
    setTimeout(() => {
      isDue = true;
      waiting.forEach(act);
    }, at - machineMs());
  }
  const prepared = (member: number): void => void (isDue ? act(member) : waiting.push(member));
  for (let member = 0; member < members; member++) {
    const preparing = prepare(workload, member);
    if (typeof preparing === 'number') prepared(member);
    else void preparing.then(prepared);
  }
}
const connection = await connect({ servers: nats });
connection.subscribe(BROADCAST_SUBJECT, { callback: (_, message) => receive(message.json()) });
await connection.flush();

const ORDERS = {
  members: async () =>
    (await fleet.mesh.members()).filter(({ clockOffsetMs }) => clockOffsetMs !== null).length,
  impedances: async () =>
    new Map((await fleet.mesh.members()).map((member) => [member.name, member.impedanceMs])),
  async act({ workload, options }: { readonly workload: Workload; readonly options: ActOptions }) {
    const sentAt = machineMs();
    const { at, counts, reason } = await fleet.mesh.act(ACTIONS[workload], {}, options);
    if (at === null) throw new Error(`the action was aborted: ${reason}`);
    return { sentAt, at: at - clockMs, committed: counts.committed };
  },
  broadcast({ workload, leadMs }: { readonly workload: Workload; readonly leadMs: number | null }) {
    const sentAt = machineMs();
    const at = leadMs === null ? null : sentAt + leadMs;
    connection.publish(BROADCAST_SUBJECT, JSON.stringify({ workload, at } satisfies Broadcast));
    return { sentAt, at };
  },
  takeLog(): MemberLog {
    const taken = log;
    log = emptyLog();
    return taken;
  },
  heapBytes(): number {
    gc!();
    gc!();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  },
};
export type Orders = typeof ORDERS;

process.on('message', ({ order, argument }: { order: keyof Orders; argument: never }) => {
  void Promise.resolve(ORDERS[order](argument)).then((value) => process.send!(value));
});
process.send!('ready');
