/**
 * `mesh.gather` over members that each call a loopback HTTP server with Pareto latency (100 ms to 8
 * s, shape 1.5): 3,000 members that have joined from another process (`MEMBERS` sets the number),
 * and 60 durable agents of the fleet. In each round the same process also makes the same calls
 * plainly, all at once. Every run meets the same latencies, on connections that are already open.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { agent, fleet, type GatherOptions, type RunningFleet } from '../src/entry/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { AskAgents, AskMembers, askModel, type CallLatencies, plainCalls } from './gather/calls.ts';

const ROUNDS = 5;
const MEMBERS = Number(process.env.MEMBERS ?? 3_000);
const AGENTS = Array.from({ length: 60 }, (_, i) => `agent-${i}`);

export default async function gatherBench(): Promise<readonly Measurement[]> {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-'));
  const children = [fork(new URL('gather/model.ts', import.meta.url))];
  const port = await messageFrom<number>(children[0]!);
  const agents = AGENTS.map((name) =>
    agent(name, { offers: [AskAgents], idempotent: true }, async ({ path }, { signal }) =>
      askModel(port, path, name, signal),
    ),
  );
  const app = await fleet({ name: 'bench', agents }).open({ home });
  try {
    const members = fork(new URL('gather/members.ts', import.meta.url), [
      home,
      `${port}`,
      `${MEMBERS}`,
    ]);
    children.push(members);
    await messageFrom(members);
    const inMembers = (path: string): Promise<CallLatencies> => (
      members.send(path),
      messageFrom(members)
    );
    return [
      ...(await compare(
        `${MEMBERS.toLocaleString('en-US')} joined members`,
        app,
        AskMembers,
        inMembers,
      )),
      ...(await compare(`${AGENTS.length} agents of the fleet`, app, AskAgents, (path) =>
        plainCalls(port, path, AGENTS),
      )),
    ];
  } finally {
    for (const child of children) child.kill();
    await app.close();
    rmSync(home, { recursive: true, force: true });
  }
}

async function compare(
  who: string,
  app: RunningFleet,
  contract: typeof AskMembers,
  plain: (path: string) => Promise<CallLatencies>,
): Promise<Measurement[]> {
  const warmUp = (): Promise<unknown> => app.mesh.gather(contract, { path: '/warm/0' });
  const gather = async (
    path: string,
    options: GatherOptions<string>,
  ): Promise<{ ms: number; extra: number }> => {
    await warmUp();
    const started = performance.now();
    const { reached, reason, failures, hedges, invited } = await app.mesh.gather(
      contract,
      { path },
      options,
    );
    if (!reached || failures.length > 0) {
      throw new Error(`${who}: ${reason}, ${failures.length} failures: ${failures[0]?.error}`);
    }
    return { ms: performance.now() - started, extra: (100 * hedges) / invited };
  };
  const rounds = [];
  for (let round = 0; round < ROUNDS; round++) {
    await warmUp();
    rounds.push({
      baseline: await plain(`/plain/${round}`),
      quorum: await gather(`/quorum/${round}`, { quorum: 0.95 }),
      hedged: await gather(`/hedged/${round}`, { quorum: 0.99, hedge: true }),
    });
  }
  return [
    {
      name: `${who}: time to a quorum of 95 %`,
      unit: 'ms',
      samples: rounds.map(({ quorum }) => quorum.ms),
      baseline: { name: 'plain calls', samples: rounds.map(({ baseline }) => baseline.p95) },
      target: { ratio: 1.2 },
    },
    {
      name: `${who}: time to 99 %, with hedging`,
      unit: 'ms',
      samples: rounds.map(({ hedged }) => hedged.ms),
      baseline: { name: 'plain calls', samples: rounds.map(({ baseline }) => baseline.p99) },
      target: { ratio: 1 },
    },
    {
      name: `${who}: extra calls of hedging`,
      unit: '%',
      samples: rounds.map(({ hedged }) => hedged.extra),
      target: { value: 10 },
    },
  ];
}

function messageFrom<T>(child: ChildProcess): Promise<T> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new Error(`${child.spawnargs.join(' ')} has ended`));
    child
      .once('exit', ended)
      .once('message', (message) => (child.off('exit', ended), resolve(message as T)));
  });
}
