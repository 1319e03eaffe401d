/** More hosts over the years than a bus has places: who is gone gives his place to who comes. */
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { admitMember, HostKeys, KeyChain, KeyRing } from '../../../src/core/protocol/index.ts';
import {
  SocketHub,
  type SocketIdentity,
  SocketSpoke,
} from '../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { crypto, HUB, member, nameOf, testEnvelope } from './terms.ts';

const PLACES = 256;
const DAY = 24 * 60 * 60 * 1000;

it('a hub reuses the slots of departed hosts and keeps their undelivered messages', async () => {
  const directory = temporaryDirectory('crowd');
  const path = join(directory, 'bus.sock');
  const authority = new KeyChain(new Uint8Array(32), crypto).key('operator:r/crowd', 0);
  const ring = new KeyRing([{ name: 'operator:r/crowd', publicKey: authority.publicKey }], crypto);
  const now = Date.now();
  const identityOf = (host: string): SocketIdentity => {
    const name = nameOf(host);
    const seed = crypto.hash(new TextEncoder().encode(name));
    const key = new KeyChain(seed, crypto).key(name, 0);
    ring.apply(
      admitMember({ member: name, from: now - DAY, until: now + DAY, key }, authority),
      now - DAY,
    );
    const keys = new HostKeys(name, seed, ring, crypto);
    return { ...member(HUB).identity, host, ring, signer: (who, at) => keys.signer(who, at) };
  };
  const shared = { path, now: Date.now, onUndelivered: () => {} };
  const hub = new SocketHub({ ...shared, identity: identityOf(HUB) });
  await hub.listen();
  const heard: number[] = [];
  const hostOf = (n: number): string => `cccccccc${n.toString(16).padStart(4, '0')}`;
  const connectSpoke = async (n: number, takes: boolean): Promise<SocketSpoke> => {
    const host = hostOf(n);
    const spoke = new SocketSpoke({ ...shared, identity: identityOf(host), hub: nameOf(HUB) });
    spoke.attach(nameOf(host), ({ data }) => takes && heard.push((data as { n: number }).n) > 0);
    while (!spoke.connected) await after(1);
    return spoke;
  };
  const first = await connectSpoke(1, false);
  hub.send(testEnvelope(nameOf(HUB), nameOf(hostOf(1)), 7));
  await after(20); // it was offered and not taken
  first.close();
  for (let n = 2; n <= PLACES + 1; n++) (await connectSpoke(n, true)).close();
  const again = await connectSpoke(1, true);
  while (heard.length === 0) await after(1);
  expect(heard).toEqual([7]);
  again.close();
  await hub.close();
});
