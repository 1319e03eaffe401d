/**
 * A hub and a spoke in one process: what each believes of the other stays true over refusals and
 * new connections.
 */
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Envelope } from '../../../src/core/protocol/index.ts';
import { SocketHub, SocketSpoke } from '../../../src/runtime/embedded/index.ts';
import { controlEnvelope } from '../../../src/runtime/embedded/bus/socket-control.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { CHILD, HUB, member, nameOf, testEnvelope } from './terms.ts';

const [CENTRE, RIM] = [nameOf(HUB), nameOf(CHILD)];
const DESK = `${RIM}/desk`;
let directory = '';
let hub: SocketHub;
let spoke: SocketSpoke;
let line: Socket;
let taken: number[] = [];
let undelivered: string[] = [];
let hasRoom = true;
let onEcho = (): void => {};

const numberOf = ({ data }: Envelope): number => (data as { n: number }).n;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'Date'] });
  directory = temporaryDirectory('ends');
  [taken, undelivered, hasRoom] = [[], [], true];
  const path = join(directory, 'bus.sock');
  const shared = {
    path,
    now: Date.now,
    onUndelivered: (_: Envelope, { reason }: { readonly reason: string }) =>
      void undelivered.push(reason),
  };
  hub = new SocketHub({ ...shared, identity: member(HUB).identity });
  await hub.listen();
  spoke = new SocketSpoke({
    ...shared,
    identity: member(CHILD).identity,
    hub: CENTRE,
    dial: () => (line = connect(path)),
  });
  spoke.attach(RIM, () => (onEcho(), true));
  spoke.attach(DESK, (envelope) => hasRoom && taken.push(numberOf(envelope)) > 0);
  await settled();
});

afterEach(async () => {
  spoke.close();
  await hub.close();
  vi.useRealTimers();
});

/** To the hub and back behind everything else, for what was said, its answers, and theirs. */
async function settled(): Promise<void> {
  for (let round = 0; round < 4; round++) {
    spoke.send(testEnvelope(RIM, RIM, round, 3));
    await new Promise<void>((resolve) => (onEcho = resolve));
  }
}

async function cut(): Promise<void> {
  line.destroy();
  while (spoke.connected) await turn();
}

describe('a hub and its spoke', () => {
  it('resume delivery to a pool when a full member reconnects', async () => {
    spoke.join(DESK, 'sk.r.q.work');
    hasRoom = false;
    hub.send(testEnvelope(CENTRE, 'sk.r.q.work', 1));
    await settled();
    await cut();
    hasRoom = true;
    spoke.resume(DESK);
    await settled();
    expect(taken).toEqual([1]);
  });

  it('reject oversized messages without blocking later ones', async () => {
    const text = 'x'.repeat(256 * 1024 + 1);
    for (let n = 0; n < 256; n++) hub.send(testEnvelope(CENTRE, DESK, n, 2, text));
    hub.send(testEnvelope(CENTRE, DESK, 256));
    await settled();
    expect(undelivered).toEqual(Array.from({ length: 256 }, () => 'invalid'));
    expect(taken).toEqual([256]);
  });

  it('lose no message when a later one expires', async () => {
    hasRoom = false;
    hub.send(testEnvelope(CENTRE, DESK, 1));
    hub.send({ ...testEnvelope(CENTRE, DESK, 2), ttl: 1000 });
    await settled();
    vi.advanceTimersByTime(4000);
    await settled();
    await cut();
    hasRoom = true;
    await settled();
    expect(taken).toEqual([1]);
    expect(undelivered).toEqual(['expired']);
  });

  it('agree that a group was left while they were disconnected', async () => {
    for (const group of ['sk.r.g.left', 'sk.r.g.again']) spoke.join(DESK, group);
    await settled();
    await cut();
    for (const group of ['sk.r.g.left', 'sk.r.g.again']) spoke.leave(DESK, group);
    spoke.join(DESK, 'sk.r.g.again');
    await settled();
    hub.send(testEnvelope(CENTRE, 'sk.r.g.left', 1));
    hub.send(testEnvelope(CENTRE, 'sk.r.g.again', 2));
    await settled();
    expect(taken).toEqual([2]);
  });

  it('fail only the caller that joins an invalid group', async () => {
    // As one that does not look.
    spoke.send(controlEnvelope({ do: 'join', address: DESK, other: 'workers' }, Date.now()));
    while (spoke.connected) await turn();
    await settled();
    expect(() => spoke.join(DESK, 'workers')).toThrow(/cannot join workers: it is not a group/);
  });

  it('do not deadlock when both send windows are full', async () => {
    const desks = [1, 2, 3].map((n) => `${DESK}-${n}`);
    for (const desk of desks) spoke.attach(desk, () => taken.push(0) > 0);
    hub.attach(CENTRE, () => taken.push(0) > 0);
    await settled();
    line.cork(); // the frames of the two cross
    for (const desk of desks) {
      for (let n = 0; n < 500; n++) hub.send(testEnvelope(CENTRE, desk, n, 0));
    }
    for (let n = 0; n < 1500; n++) spoke.send(testEnvelope(RIM, CENTRE, n, 0));
    while (taken.length < 1000) await turn();
    line.uncork();
    await settled();
    expect(taken).toHaveLength(3000);
  });
});
