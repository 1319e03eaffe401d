/**
 * A process that joins the mesh: `node gateway.ts NAME HOME WARM_UP_MS UPSTREAM...`. It can reach
 * only the given upstreams.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { joinMesh } from 'skein/mesh';
import { Switch } from './fleet.ts';

const [name = 'gateway', home = '.skein', warmUpMs = '0', ...reachable] = process.argv.slice(2);
let active = { version: 1, upstream: 'blue' };

await joinMesh({
  home,
  members: [name],
  actions: [Switch],
  async prepare(config, { signal }) {
    if (!reachable.includes(config.upstream)) {
      throw new Error(`the upstream ${config.upstream} is unreachable`);
    }
    await sleep(Number(warmUpMs), undefined, { signal }); // stands for opening connections
    return config;
  },
  commit(_, prepared, { idempotencyKey }) {
    active = prepared;
    // The monotonic clock is the same for all processes of a machine, so main.ts can compare these
    // times.
    console.log(
      `switched to version ${active.version} in action ${idempotencyKey} at ${process.hrtime.bigint()}`,
    );
  },
  abort: ({ version }) =>
    console.log(`discarded version ${version}, and stays on version ${active.version}`),
});
console.log('joined');
