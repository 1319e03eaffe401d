/**
 * A mesh of two members, each the lead of its cluster and needed for the quorum. One of them
 * misreports its timing.
 */
import { describe, expect, it } from 'vitest';
import { World } from './world.ts';

const HUGE_MS = 40_000;
const inMessage = (type, change) => (frame) =>
  frame.message?.type === type
    ? { ...frame, message: { ...frame.message, ...change(frame.message) } }
    : frame;
const inMembers = (type, change) =>
  inMessage(type, ({ members }) => ({
    members: members.map((member) => ({ ...member, ...change(member) })),
  }));
const inLaterPongs = (change) => (frame) =>
  frame.pong && frame.ack > 0 ? { ...frame, pong: change(frame.pong) } : frame;

describe.each([false, true])('with a root on another node: %s', (hasRoot) => {
  /** The longest time from a request to T in 20 actions, in which every member must commit. */
  function timeToTarget({ members = ['other'], claimsMs, isFunction, ...host } = {}) {
    const world = new World('1', { hasRoot });
    if (hasRoot) world.startRoot();
    const node = world.startNode('a');
    world.startHost('a', [{ name: 'honest', takesMs: 100 }]);
    const { key } = world.startHost('a', members, host);
    if (claimsMs) {
      node.input({
        type: 'host-measured',
        host: key,
        path: {
          delayMs: claimsMs,
          slowDelayMs: claimsMs,
          offsetMs: claimsMs,
          boundMs: claimsMs,
          isFunction,
        },
      });
    }
    world.run(10_000);
    const times = Array.from({ length: 20 }, () => {
      const askedAt = node.clock();
      const { at, counts } = world.act('a', { quorum: 1 });
      expect(counts.committed).toBe(1 + members.length);
      return at - askedAt;
    });
    return Math.max(...times);
  }

  it.each(
    Object.entries({
      'a prepare time': { alter: inMembers('report', () => ({ prepareMs: HUGE_MS })) },
      'the prepare time of one member of a host': {
        members: ['x', 'y'],
        alter: inMembers('report', ({ name }) => name === 'x' && { prepareMs: HUGE_MS }),
      },
      'a commit time': {
        alter: inMembers('report', () => ({ lateMs: HUGE_MS, clockBoundMs: HUGE_MS })),
      },
      'a late decision': { alter: inMessage('report', () => ({ decisionLateMs: HUGE_MS })) },
      'when a ping was sent': {
        alter: inLaterPongs(([sent, ...rest]) => [sent - HUGE_MS, ...rest]),
      },
      'when a ping arrived': {
        alter: inLaterPongs(([sent, received, answered]) => [sent, received + HUGE_MS, answered]),
      },
      'a remote round trip and clock': { claimsMs: HUGE_MS },
    }),
  )('the target time ignores a false report of %s', (_, lie) => {
    expect(Math.abs(timeToTarget(lie) - timeToTarget())).toBeLessThan(25);
  });

  it.each([
    { members: [{ name: 'slow', takesMs: 800 }] },
    { delayMs: 400 },
    { delayMs: 400, claimsMs: 400 },
    { claimsMs: 800, isFunction: true },
  ])('the target time allows for a member that really is slow: %j', (slow) => {
    expect(timeToTarget(slow)).toBeGreaterThan(800);
  });
});
