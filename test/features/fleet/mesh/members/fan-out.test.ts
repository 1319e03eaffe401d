/**
 * A node whose thread needs time for each host that it sends to, and which can call only so many
 * functions.
 */
import { describe, expect, it } from 'vitest';
import { World } from './world.ts';

describe.each([false, true])('with a root on another node: %s', (hasRoot) => {
  function start(options, isFunction = true) {
    const world = new World('1', { hasRoot });
    if (hasRoot) world.startRoot();
    const node = world.startNode('a', options);
    const path = { delayMs: 1, slowDelayMs: 1, offsetMs: 0, boundMs: 1, isFunction };
    const grow = (size, takesMs = 1) => {
      while (node.hosts.size < size) {
        const { key } = world.startHost('a', [{ name: `m${node.hosts.size}`, takesMs }]);
        node.input({ type: 'host-measured', host: key, path });
      }
      world.run(1_000);
    };
    return { world, node, grow };
  }

  it.each([false, true])(
    'an action commits on every member despite slow sends, both at first and after the mesh grows (serverless: %s)',
    (isFunction) => {
      const { world, grow } = start({ sendMs: 8 }, isFunction);
      for (const size of [25, 60, 60]) {
        grow(size);
        expect(world.act('a', { quorum: 1 }).counts.committed).toBe(size);
      }
    },
  );

  it('an action aborts if its commit decision cannot be sent to every member before a fixed target time', () => {
    const { world, node, grow } = start({ sendMs: 8 });
    grow(60);
    expect(world.act('a', { quorum: 1, at: node.clock() + 800 }).decision).toBe('abort');
  });

  it('does not mistake a slow prepare for send latency', () => {
    const { world, node, grow } = start({});
    grow(60, 2_000);
    expect(world.act('a', { quorum: 1, at: node.clock() + 2_300 }).counts.committed).toBe(60);
  });

  it('refuses an action before its prepare while another action uses all connections', () => {
    const { world, node, grow } = start({ functionsMax: () => 5 });
    grow(3);
    const first = world.ask('a', { at: node.clock() + 5_000 });
    world.run(100);
    const { id, reason } = world.act('a');
    expect(reason).toContain(
      'at most 5 functions can commit together, but this action has 3 and other open actions have 3',
    );
    expect(world.callsOf(id, 'prepare')).toEqual([]);
    expect(world.resultOf(first).counts.committed).toBe(3);
    expect(world.act('a').counts.committed).toBe(3);
  });

  it('delivers a kept action to as many serverless members as the connection limit allows, and counts the rest as missed', () => {
    const { world, grow } = start({ functionsMax: () => 2 });
    grow(3);
    const { counts } = world.act('a', {
      members: ['m0', 'm1', 'm2'],
      quorum: 0.01,
      isDelivery: true,
    });
    expect(counts).toMatchObject({ committed: 2, missed: 1 });
  });
});
