/**
 * Consensus among `skein memory` processes with separate state directories and real NATS servers,
 * some of which are killed.
 */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  initialPrimary,
  questionKey,
  slotId,
} from '../../src/features/memory/core/consensus/group.ts';
import { readGroup } from '../../src/features/memory/consensus/group-file.ts';
import { connectMemory, openMemory } from '../../src/entry/index.ts';
import { openOperator } from '../../src/runtime/embedded/index.ts';
import { scratchProject } from '../manual/examples.ts';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { scaled, SOAK } from '../seeds.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const PATIENT = { timeout: 150_000, interval: 200 };

async function machines(protocol, size, servers) {
  onTestFinished(() => Promise.all(servers.map((each) => each.stop())));
  const project = scratchProject({ env: { SKEIN_NATS: servers.map(({ url }) => url).join(',') } });
  const homes = Array.from({ length: size }, (_, i) => join(project.directory, `machine-${i}`));
  const members = [];
  const seed = join(project.directory, 'realm.seed');
  openOperator(seed);
  for (const [i, home] of homes.entries()) {
    const memory = await openMemory({ home, host: `m${i}`, agent: `agent:memory/owner-${i}` });
    members.push(memory.card);
    await memory.close();
    copyFileSync(seed, join(home, 'realm.seed'));
  }
  for (const [i, home] of homes.entries()) {
    await (await openMemory({ home, host: `m${i}`, consensus: { protocol, members } })).close();
  }
  const command = (i, args) => `exec skein memory ${args} --home ${homes[i]} --host m${i}`;
  const voters = [];
  const start = (i) => (voters[i] = project.start(command(i, 'vote'))).waitFor(/memory-voting/);
  return {
    members,
    homes,
    group: readGroup(homes[0], 'm0'),
    skein: async (i, args) => {
      const { code, stdout, stderr } = await project.run(command(i, args));
      expect(stdout, stderr).not.toBe('');
      return { code, ...JSON.parse(stdout) };
    },
    // A member cannot open while the servers elect a leader, or if a busy machine delays their
    // answer.
    vote: (i) => expect.poll(() => start(i).then(() => 'voting', String), PATIENT).toBe('voting'),
    kill: (i) => voters[i].stop('SIGKILL'),
    recalled: async (i, text) => {
      const memory = await connectMemory({ home: homes[i], host: `m${i}` });
      const { found } = await memory.recall({ text });
      await memory.close();
      return found.map((each) => each.text);
    },
  };
}

const fact = (subject, value, timeout = '150s') =>
  `learn '${subject} is ${value}' --fact '${subject} = ${value}' --consensus --timeout ${timeout}`;

async function expectOneWinner({ skein }, one, other) {
  const results = await Promise.all([
    skein(one, fact('limit', 100)),
    skein(other, fact('limit', 200)),
  ]);
  const [won, lost] = results.toSorted((a, b) => a.code - b.code);
  expect(won).toMatchObject({ code: 0, status: 'agreed' });
  expect(lost).toMatchObject({ code: 1, status: 'lost', winner: won.id });
  return won === results[0] ? 'limit is 100' : 'limit is 200';
}

describe.skipIf(!hasNats)('with NATS, a consensus group of processes', { timeout: 600_000 }, () => {
  it.for([['pbft', 4], ...scaled([], [['paxos', 3]])])(
    'agrees on one fact by %s after its first primary is killed, and decides nothing without a quorum',
    async ([protocol, size]) => {
      const all = await machines(protocol, size, [await NatsServer.start()]);
      const { group, members, skein, vote, kill, recalled } = all;
      await Promise.all(members.map((_, i) => vote(i)));
      const slot = slotId(group, questionKey({ subject: 'limit', relation: 'is' }), null);
      const primary = members.findIndex((card) =>
        card.includes(group.members[initialPrimary(group, slot)].host),
      );
      const [one, other] = [...members.keys()].filter((i) => i !== primary);
      await kill(primary);
      const winner = await expectOneWinner(all, one, other);

      await kill(other);
      const stuck = await skein(one, fact('region', 'east', '1s'));
      expect(stuck).toMatchObject({ code: 4, status: 'proposed', signers: [] });
      expect(await recalled(one, 'region')).toEqual([]);

      await kill(one);
      await Promise.all([vote(one), vote(primary)]);
      expect(await skein(one, `agreement ${stuck.id} --timeout 150s`)).toMatchObject({
        code: 0,
        status: 'agreed',
      });
      await expect.poll(() => recalled(primary, 'limit'), PATIENT).toEqual([winner]);
    },
  );

  it('decides by Raft while two of three JetStream servers run', async () => {
    const servers = await NatsServer.cluster(3);
    const all = await machines('raft', 3, servers);
    const { skein, vote, recalled } = all;
    await vote(0);
    await vote(1);
    await servers[0].kill();
    const winner = await expectOneWinner(all, 0, 1);

    await servers[1].kill();
    const stuck = await skein(0, fact('region', 'east', '1s'));
    expect(stuck).toMatchObject({ code: 4, status: 'proposed', signers: [] });
    if (!SOAK) return; // another test may have taken the ports that the servers need to restart
    await Promise.all([servers[0].run(), servers[1].run()]);
    expect(await skein(0, `agreement ${stuck.id} --timeout 150s`)).toMatchObject({
      code: 0,
      status: 'agreed',
    });
    await vote(2);
    await expect.poll(() => recalled(2, 'limit'), PATIENT).toEqual([winner]);
  });

  it.for([
    ['keeps the private scope of a default agent on its machine', {}, []],
    [
      'syncs the private scope of an agent that both members name',
      { agent: 'agent:memory/support' },
      ['anemonefish'],
    ],
  ])('%s', async ([, named, synced]) => {
    const server = await NatsServer.start();
    onTestFinished(() => server.stop());
    const directory = temporaryDirectory('group');
    const seed = join(directory, 'realm.seed');
    openOperator(seed);
    const replicas = ['a', 'b'].map((host) => ({
      home: join(directory, host),
      host,
      ...Object(named),
    }));
    const members = [];
    for (const options of replicas) {
      const memory = await openMemory(options);
      members.push(memory.card);
      await memory.close();
      copyFileSync(seed, join(options.home, 'realm.seed'));
    }
    const open = async (options) => {
      const memory = await openMemory({
        ...options,
        nats: server.url,
        consensus: { protocol: 'paxos', members },
      });
      onTestFinished(() => memory.close());
      return memory;
    };
    const [a, b] = [await open(replicas[0]), await open(replicas[1])];

    const secret = await a.learn({ text: 'anemonefish' });
    await a.learnWithConsensus({ text: 'barracuda' }, { timeoutMs: 150_000 });
    await expect
      .poll(async () => (await b.recall({ text: 'barracuda' })).found.length, PATIENT)
      .toBe(1);
    // This waits for every replica that the private scope has.
    expect(await a.held(secret, 'all', 60_000)).toMatchObject({ reached: true });
    await b.settled();
    expect((await b.recall({ text: 'anemonefish' })).found.map(({ text }) => text)).toEqual(synced);
  });

  it('refuses Raft on a single JetStream server', async () => {
    const server = await NatsServer.start();
    const { homes } = await machines('raft', 3, [server]);
    const open = (nats) => openMemory({ home: homes[0], host: 'm0', nats });
    await expect(open(server.url)).rejects.toThrow('needs that many running JetStream servers');
    await expect(open({ servers: server.url, copies: 1 })).rejects.toThrow(
      'has 1 replica, fewer than the quorum of 2',
    );
  });
});
