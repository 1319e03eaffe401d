// The bytes that a gather's session sends to its caller.
import { expect, test } from 'vitest';
import { Cleanups } from '../../../../src/features/fleet/mesh/cleanups.ts';
import { packSession } from '../../../../src/features/fleet/mesh/gather/gather-packing.ts';
import { remoteTargets } from '../../../../src/features/fleet/mesh/gather/gather-remote.ts';
import { GatherSession } from '../../../../src/features/fleet/mesh/gather/gather-session.ts';
import { startGather } from '../../../../src/features/fleet/mesh/gather/gather-engine.ts';

const names = (length: number) => Array.from({ length }, (_, i) => `sensor-${i}`);

/**
 * Gathers from one node over JSON. Without `packs`, the node answers as it does for a few members.
 */
async function gather(members: string[], answer, { packs = true, ...options } = {}) {
  const listed = members.map((name) => ({ name, node: 'b', labels: {}, idempotent: false }));
  const targets = listed.map((member, i) => ({ ...member, call: async () => answer(i) }));
  const session = new GatherSession(targets, new AbortController());
  let bytes = 0;
  const exchange = async (request) => {
    const opened = { address: { session: '1', node: 'b' }, members: listed };
    const reply =
      request.do === 'open'
        ? packs
          ? packSession(opened, request.packing)
          : opened
        : await session.answer(request);
    bytes += JSON.stringify(reply).length;
    return JSON.parse(JSON.stringify(reply));
  };
  const source = (request, ended) => remoteTargets(exchange, request, 'b', ended, new Cleanups());
  const result = await startGather(
    { request: () => ({ id: '1', type: 'vote', data: null }), source, accept: (one) => one },
    options,
  );
  const replies = [
    ...result.answers.map(({ member, value }) => [member, value]),
    ...result.failures.map(({ member, error }) => [member, error]),
  ];
  return { bytes, replies: Object.fromEntries(replies) };
}

test('traffic for identical answers is the same for 60 members and for 3,000', async () => {
  const repeated = async (size: number) => (
    await gather(names(size), () => 'yes'),
    gather(names(size), () => 'yes')
  );
  const [few, many] = [await repeated(60), await repeated(3000)];
  expect(Object.keys(many.replies)).toEqual(names(3000));
  expect(many.bytes - few.bytes).toBeLessThan(10);
  expect(many.bytes).toBeLessThan(
    (await gather(names(3000), () => 'yes', { packs: false })).bytes / 100,
  );
});

test("a gather that compresses identical replies still returns each member's own answer or error, also after members change", async () => {
  const answer = (i: number) =>
    i % 7 === 3 ? Promise.reject(new Error('no')) : ['no', null, { text: 'x'.repeat(1000) }][i % 3];
  for (const members of [names(200), names(201).slice(1)]) {
    const [packed, plain] = [
      await gather(members, answer),
      await gather(members, answer, { packs: false }),
    ];
    expect(Object.keys(packed.replies)).toHaveLength(200);
    expect(packed.replies).toEqual(plain.replies);
    expect(packed.bytes).toBeLessThan(6000);
  }
});

test('a gather that ends at its quorum does not favour members whose answer equals the first one', async () => {
  const { replies } = await gather(names(100), (i: number) => i % 2, { quorum: 0.5 });
  expect(Object.values(replies).filter((value) => value === 1)).toHaveLength(25);
});
