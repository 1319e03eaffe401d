/** `mesh.gather` across the nodes of a cluster. */
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  joinMesh,
  Type,
} from '../../src/entry/index.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Vote = defineContract('vote', Type.Object({ topic: Type.String() }), {
  result: Type.String(),
  orderingKey: 'topic',
});
const FAR = { timeoutMs: 3_600_000 };
const SOURCE = `
import { agent, defineContract, fleet, Type } from 'skein';
const Vote = defineContract('vote', Type.Object({ topic: Type.String() }), { result: Type.String(), orderingKey: 'topic' });
const anywhere = agent('anywhere', { offers: [Vote] }, () => 'anywhere');
const placed = agent('placed', { offers: [Vote], placement: { zone: 'a' } }, () => 'on b');
export default fleet({ name: 'votes', agents: [anywhere, placed] });
`;
const definition = fleet({
  name: 'votes',
  agents: [
    agent('anywhere', { offers: [Vote] }, () => 'anywhere'),
    agent('placed', { offers: [Vote], placement: { zone: 'a' } }, () => 'on a'),
  ],
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a gather', () => {
  const servers = useCluster();

  it('reaches the agents and the members of every node, aborts them there, and counts those of a killed node as failed', async () => {
    const cluster = await servers.create();
    const a = await cluster.open(definition, { node: 'a', labels: { zone: 'a' } });
    const b = await cluster.up(cluster.write('fleet.ts', SOURCE), { node: 'b' });
    const waiting = [];
    const answer = async ({ topic }, { member, signal }) => {
      if (topic === 'wait' && member === 'far') await once((waiting.push(signal), signal), 'abort');
      return member;
    };
    for (const [home, name] of [
      [a.home, 'near'],
      [b.home, 'far'],
    ]) {
      const joined = await joinMesh({
        home,
        members: [name],
        offers: [Vote],
        answer,
        onError: () => {},
      });
      onTestFinished(() => joined.leave());
    }
    const outside = await connectFleet({
      store: cluster.store,
      nats: cluster.nats,
      home: cluster.homeOf('none'),
    });
    for (const { mesh } of [a, outside]) {
      const { answers } = await mesh.gather(Vote, { topic: 'tea' }, FAR);
      expect(
        answers.map(({ member, node, value }) => `${member} ${node} ${value}`).toSorted(),
      ).toEqual(['anywhere null anywhere', 'far b far', 'near a near', 'placed null on a']);
      const abort = new AbortController();
      const aborted = mesh
        .gather(Vote, { topic: 'wait' }, { members: ['far'], signal: abort.signal, ...FAR })
        .catch(() => {});
      const signal = await until(() => waiting.pop());
      abort.abort();
      await Promise.all([aborted, until(() => signal.aborted)]);
    }

    const interrupted = a.mesh.gather(
      Vote,
      { topic: 'wait' },
      { members: ['near', 'far'], ...FAR },
    );
    await until(() => waiting.pop());
    await b.kill('SIGKILL');
    const later = a.mesh.gather(Vote, { topic: 'coffee' }, FAR);
    expect(await interrupted).toMatchObject({
      reached: false,
      answers: [{ member: 'near' }],
      failures: [{ member: 'far', node: 'b' }],
    });
    expect(await later).toMatchObject({ reached: true, invited: 3 });
  }, 180_000);
});
