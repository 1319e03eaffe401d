/** Function members across the nodes of a cluster. */
import { describe, expect, it } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { SECRET, serveFunction, useSecret } from '../features/fleet/mesh/functions.ts';
import { idle, Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const FLEET = `
import { agent, defineContract, fleet, Type } from 'skein/fleet';
export default fleet({ name: 'edge', agents: [agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {})] });`;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a mesh member that is an HTTP function',
  () => {
    const servers = useCluster();

    it('is called by one node only, and by a second node after the first is killed', async () => {
      useSecret();
      const cluster = await servers.create({ partitions: 1, leaseMs: 10_000 });
      const a = await cluster.up(cluster.write('fleet.ts', FLEET), {
        node: 'a',
        env: { SKEIN_MESH_SECRET: SECRET },
      });
      const { stdout } = await cluster.skein(['mesh', 'public-key', '--home', cluster.homeOf('a')]);
      const cdn = await serveFunction(JSON.parse(stdout).key);
      const { mesh } = await cluster.open(fleet({ name: 'edge', agents: [idle] }), { node: 'b' });
      await mesh.register('cdn', cdn.url);
      const expectCallsFrom = async (node) => {
        expect((await mesh.gather(Vote, {})).answers).toMatchObject([{ member: 'cdn', node }]);
        expect((await mesh.act(Switch, { version: 1 }, { marginMs: 3000 })).members).toMatchObject([
          { node, outcome: 'committed' },
        ]);
      };
      await expectCallsFrom('a');
      await a.kill('SIGKILL');
      await until(async () => (await mesh.members()).some(({ node }) => node === 'b'));
      await expectCallsFrom('b');
      expect(cdn.types).toEqual([
        'describe',
        'ask',
        'prepare',
        'commit',
        'ask',
        'prepare',
        'commit',
      ]);
    }, 300_000);
  },
);
