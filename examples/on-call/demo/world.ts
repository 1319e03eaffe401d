/**
 * Everything around the fleet: servers, nodes, the repository, the model, the gateways and the
 * topic of alerts.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { connectFleet } from 'skein/fleet';
import { startServers } from './cluster.ts';
import { startGateway } from './gateway.ts';
import { chooseVictim, type Point } from './kill.ts';
import type { Workspace } from './processes.ts';
import { createShop, type ModelRequest, startModel } from './shop.ts';

export type World = Awaited<ReturnType<typeof startWorld>>;

export async function startWorld(
  workspace: Workspace,
  killSeed: number | null,
  say: (line: string) => void,
) {
  const requests: ModelRequest[] = [];
  const killed: { node: string; point: Point }[] = [];
  const modelUrl = await startModel(async (request) => {
    requests.push(request);
    // The coding agent's first request gets no answer, so that the halt finds it at work.
    if (request === requests.find(({ kind }) => kind === 'coding')) await request.closed;
    else reach(request.kind);
  });
  const origin = createShop(workspace.directory, modelUrl);
  const cluster = await startServers(workspace, modelUrl);
  const { host, username } = new URL(cluster.nats);
  const connection = await connect({ servers: host, token: username });
  await (await jetstreamManager(connection)).streams.add({ name: 'alerts', subjects: ['alerts'] });
  const nodes = await cluster.startNodes(origin);
  say('The nodes share the partitions. A gateway of the shop joins each.');
  const gateways = await Promise.all(
    nodes.map(({ name, directory }) =>
      startGateway(`gateway-${name}`, { home: join(directory, '.skein'), origin }, reach),
    ),
  );

  /** If this is the seed's point, a machine is lost with its node, its disk and its gateway. */
  function reach(point: Point): void {
    if (killSeed === null || killed.length > 0) return;
    const victim = chooseVictim(killSeed, point, nodes, requests[0]?.directory ?? '');
    if (victim === undefined) return;
    victim.process.kill('SIGKILL');
    killed.push({ node: victim.name, point });
    void gateways.splice(nodes.indexOf(victim), 1)[0]?.leave();
    void victim.ended.then(() =>
      rm(victim.directory, { recursive: true, force: true, maxRetries: 10 }),
    );
    say(
      `  Killed node ${victim.name} at "${point}", with its disk. The others take over when its lease expires.`,
    );
  }

  async function publish(alert: { id: string; domain: string; symptom: string }): Promise<void> {
    await jetstream(connection).publish('alerts', JSON.stringify(alert));
    say(`\n${alert.id} is on the topic: ${alert.symptom}`);
  }

  const team = await connectFleet({ store: cluster.store, nats: cluster.nats });
  return { cluster, nodes, origin, gateways, requests, killed, team, reach, publish, say };
}
