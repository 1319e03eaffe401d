/**
 * Members in three processes join a three-node cluster over WebSockets, with keys.
 * `BENCH_CONNECTIONS` of the `BENCH_MEMBERS` have a connection of their own, and the rest are
 * multiplexed. Commit times come from the members' logs, on the machine's monotonic clock. Needs
 * PostgreSQL and `nats-server`. `BENCH_ONLY=cascade` measures only the cascades, after the same
 * actions, and `BENCH_ONLY=first` only the first action.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { startNats, startPostgres } from './peers/servers.ts';
import type { MemberOrders } from './remote-members/members.ts';
import type { NodeOrders } from './remote-members/node.ts';
import { machineMs, type NodeSettings, USES_SOURCE } from './remote-members/workload.ts';

const MEMBERS = Number(process.env.BENCH_MEMBERS ?? 30_000);
const CONNECTIONS = Math.min(MEMBERS, Number(process.env.BENCH_CONNECTIONS ?? 600));
const ROUNDS = Number(process.env.BENCH_ROUNDS ?? 10);
const CASCADE_ROUNDS = 4 * ROUNDS;
/** The share of the members at which the design's cascade ends. */
const READY_SHARE = 0.9;
const PROCESSES = 3;
const MULTIPLEXED_MAX = 1_100;
const WINDOW_MS = 50;
const SETTLE_MS = 3_000; // for the pings that measure the clocks
/** The time that counts for a cascade or a recovery that did not succeed. */
const FAILED_MS = 90_000;

type Orders = NodeOrders & MemberOrders;

/** From the call of `cascade`. */
interface CascadeTimes {
  readonly readyMs: number;
  readonly committedMs: number;
}

interface Cluster {
  /** The first node that was started, and so the root. */
  readonly root: ChildProcess;
  /** The node that starts the operations. */
  readonly caller: ChildProcess;
  readonly processes: readonly ChildProcess[];
}

export default async function remoteMembersBench(): Promise<readonly Measurement[]> {
  if (!USES_SOURCE) compiled();
  return withCluster(async (cluster) => {
    const { inWindow, missing } = await act(cluster);
    const firstRound = [
      share('Members inside the window in the first round', [inWindow], 95),
      {
        name: 'Members that did not commit in the first round',
        unit: '',
        samples: [missing],
        target: { value: 0 },
      },
    ];
    if (process.env.BENCH_ONLY === 'first') return firstRound;
    const later = await repeat(ROUNDS, async () => (await act(cluster)).inWindow);
    const parallel = await repeat(CASCADE_ROUNDS, () => cascade(cluster, 'parallel'));
    const wave = await repeat(ROUNDS, () => cascade(cluster, 'wave'));
    const cascades = [
      {
        ...p95('Parallel cascade, until 90 % are ready', parallel, 'readyMs'),
        target: { value: 1000 },
      },
      p95('Parallel cascade, until the last member commits', parallel, 'committedMs'),
      p95('Wave cascade, until the last member commits', wave, 'committedMs'),
    ];
    if (process.env.BENCH_ONLY === 'cascade') return cascades;
    const gathers = await repeat(2 * ROUNDS, (round) => gather(cluster, round));
    const atQuorum = gathers.filter(
      ({ reached, invited }) => reached && invited === MEMBERS,
    ).length;
    const recoveryMs = await recover(cluster);
    return [
      { name: 'Members with a connection of their own', unit: '', samples: [CONNECTIONS] },
      {
        name: `Members on connections of up to ${MULTIPLEXED_MAX.toLocaleString('en-US')}`,
        unit: '',
        samples: [MEMBERS - CONNECTIONS],
      },
      ...firstRound,
      share('Members inside the window in later rounds', later, 95),
      ...cascades,
      share(
        `Gathers at quorum with 5 % of members failing, of ${gathers.length}`,
        [(100 * atQuorum) / gathers.length],
        99,
      ),
      {
        name: 'Time of a gather',
        unit: 'ms',
        samples: gathers.map(({ durationMs }) => durationMs),
      },
      {
        name: 'Requests and answers delivered in a gather',
        unit: 'messages/s',
        better: 'higher',
        samples: gathers.map(
          ({ asked, answered, durationMs }) => (1000 * (asked + answered)) / durationMs,
        ),
        target: { value: 18_000 },
      },
      {
        name: 'From killing the root until every member commits an action',
        unit: 's',
        samples: [recoveryMs / 1000],
        target: { value: 60 },
      },
    ];
  });
}

function share(name: string, samples: number[], value: number): Measurement {
  return { name, unit: '%', better: 'higher', samples, target: { value } };
}

function p95(
  name: string,
  rounds: readonly CascadeTimes[],
  until: keyof CascadeTimes,
): Measurement {
  const times = rounds.map((round) => round[until]).toSorted((a, b) => a - b);
  return {
    name: `${name}: p95 of ${times.length}`,
    unit: 'ms',
    samples: [times[Math.ceil(0.95 * times.length) - 1]!],
  };
}

/**
 * Returns the percentage of all members that committed inside the window, and the number that did
 * not commit.
 */
async function act(cluster: Cluster): Promise<{ inWindow: number; missing: number }> {
  const at = await order(cluster.caller, 'act');
  const times = await takeCommitTimes(cluster);
  const inWindow =
    at === null
      ? 0
      : (100 * times.filter((time) => Math.abs(time - at) <= WINDOW_MS).length) / MEMBERS;
  return { inWindow, missing: MEMBERS - times.length };
}

async function cascade(cluster: Cluster, strategy: 'wave' | 'parallel'): Promise<CascadeTimes> {
  await takeReadyTimes(cluster);
  const { startedAt, completed } = await order(cluster.caller, 'cascade', strategy);
  const times = await takeCommitTimes(cluster);
  if (!completed || times.length < 0.95 * MEMBERS) {
    return { readyMs: FAILED_MS, committedMs: FAILED_MS };
  }

  const readyAt = (await takeReadyTimes(cluster))[Math.ceil(READY_SHARE * MEMBERS) - 1]!;
  return { readyMs: readyAt - startedAt, committedMs: times.at(-1)! - startedAt };
}

/**
 * `asked` counts the requests that reached a member's handler before the gather returned, and
 * `answered` the answers in its result.
 */
async function gather({ caller, processes }: Cluster, round: number) {
  const result = await order(caller, 'gather', round);
  const counts = await Promise.all(processes.map((one) => order(one, 'countAsked', result)));
  return { ...result, asked: counts.reduce((sum, count) => sum + count) };
}

async function takeReadyTimes({ processes }: Cluster): Promise<number[]> {
  const times = (await Promise.all(processes.map((one) => order(one, 'takeReadyLog')))).flatMap(
    (log) => [...log],
  );
  return times.filter((time) => !Number.isNaN(time)).toSorted((a, b) => a - b);
}

async function recover(cluster: Cluster): Promise<number> {
  const killedAt = machineMs();
  cluster.root.kill('SIGKILL');
  while (machineMs() < killedAt + FAILED_MS) {
    await sleep(500);
    if ((await order(cluster.caller, 'active')) < MEMBERS) continue;
    await order(cluster.caller, 'act');
    const times = await takeCommitTimes(cluster);
    if (times.length === MEMBERS) return times.at(-1)! - killedAt;
  }
  return FAILED_MS;
}

/** The commits since the last call, earliest first. */
async function takeCommitTimes({ processes }: Cluster): Promise<number[]> {
  const times = (await Promise.all(processes.map((one) => order(one, 'takeLog')))).flatMap(
    (log) => [...log],
  );
  if (times.includes(Infinity)) throw new Error('a member has committed twice');
  return times.filter((time) => !Number.isNaN(time)).toSorted((a, b) => a - b);
}

async function repeat<T>(rounds: number, run: (round: number) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  while (results.length < rounds) results.push(await run(results.length));
  return results;
}

async function withCluster<T>(use: (cluster: Cluster) => Promise<T>): Promise<T> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-remote-'));
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  mkdirSync(join(top, 'data'));
  const postgres = await startPostgres(join(top, 'data'));
  const broker = await startNats(join(top, 'nats'));
  const store = `postgres://postgres@127.0.0.1:${postgres.ports[0]}/postgres`;
  const nats = `nats://127.0.0.1:${broker.ports[0]}`;
  const children: ChildProcess[] = [];
  const start = async (file: string, settings?: NodeSettings): Promise<ChildProcess> => {
    const child = fork(
      join(import.meta.dirname, 'remote-members', file),
      [JSON.stringify(settings ?? null)],
      {
        serialization: 'advanced',
      },
    );
    children.push(child);
    await replyOf(child);
    return child;
  };
  try {
    const clockMs = Date.now() - machineMs();
    const startNode = (node: string): Promise<ChildProcess> =>
      start('node.ts', { node, home: join(top, node), store, nats, clockMs });
    const root = await startNode('a');
    await order(root, 'active'); // the first node that uses the mesh becomes its root
    const nodes = [root, ...(await Promise.all(['b', 'c'].map(startNode)))];
    const urls = await Promise.all(nodes.map((node) => order(node, 'origin')));
    const token = await order(root, 'token');
    const processes = await Promise.all(
      Array.from({ length: PROCESSES }, () => start('members.ts')),
    );
    const own = split(CONNECTIONS, PROCESSES);
    const multiplexed = split(MEMBERS - CONNECTIONS, PROCESSES);
    let joined = 0;
    await Promise.all(
      processes.map((child, i) => {
        const first = joined;
        joined += own[i]! + multiplexed[i]!;
        const sizes = [
          ...split(multiplexed[i]!, Math.ceil(multiplexed[i]! / MULTIPLEXED_MAX)),
          ...split(own[i]!, own[i]!),
        ];
        return order(child, 'join', { urls, token, first, sizes });
      }),
    );
    await sleep(SETTLE_MS);
    return await use({ root, caller: nodes[2]!, processes });
  } finally {
    await Promise.all(
      children.filter((child) => child.kill('SIGKILL')).map((child) => once(child, 'exit')),
    );
    await Promise.all([postgres.stop(), broker.stop()]);
    rmSync(top, { recursive: true, force: true });
  }
}

/** Divides a number into nearly equal parts. */
function split(total: number, parts: number): number[] {
  return Array.from({ length: parts }, (_, i) => Math.floor((total + i) / parts));
}

function replyOf(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new Error('a process of the benchmark has ended'));
    child
      .once('exit', ended)
      .once('message', (message) => (child.off('exit', ended), resolve(message)));
  });
}

function order<K extends keyof Orders>(
  child: ChildProcess,
  name: K,
  ...[argument]: Parameters<Orders[K]>
): Promise<Awaited<ReturnType<Orders[K]>>> {
  child.send({ order: name, argument });
  return replyOf(child) as Promise<Awaited<ReturnType<Orders[K]>>>;
}
