/** A hub and two spokes over a real socket. */
import { join } from 'node:path';
import { SocketHub, SocketSpoke } from '../../../src/runtime/embedded/index.ts';
import { CHILD, HUB, member, nameOf, OTHER } from '../../runtime/bus/terms.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import type { EndOptions, Opened } from './ends-bench.ts';

export function socketEnds(options: EndOptions): Opened {
  const directory = temporaryDirectory('conformance');
  const path = join(directory, 'bus.sock');
  const hub = new SocketHub({ ...options, identity: member(HUB).identity, path });
  void hub.listen();
  const spokes = [CHILD, OTHER].map((host) => {
    const { identity } = member(host);
    return {
      name: nameOf(host),
      bus: new SocketSpoke({ ...options, identity, hub: nameOf(HUB), path }),
    };
  });
  return {
    ends: [{ name: nameOf(HUB), bus: hub }, ...spokes],
    async close() {
      for (const { bus } of spokes) bus.close();
      await hub.close();
    },
  };
}
