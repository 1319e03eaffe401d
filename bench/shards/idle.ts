/** Opens shards in this process, leaves them idle, and prints their cost as JSON. Arguments: state directory, shards, seconds. */
import { setTimeout as after } from 'node:timers/promises';
import { openShard, type Shard } from 'skein';

const SETTLING_MS = 15_000; // the first heartbeats and the first witnessed checkpoint belong to opening
const [home = '', count, seconds] = process.argv.slice(2);

const shards: Shard[] = [];
for (let n = 0; n < Number(count); n++) {
  shards.push(await openShard({ home, name: `shard-${n}`, work: n === 0 ? {} : { echo: ({ input }) => input } }));
}
await after(SETTLING_MS);
const began = performance.now();
const before = process.cpuUsage();
await after(Number(seconds) * 1000);
const { user, system } = process.cpuUsage(before);
const cpuPercent = (user + system) / 10 / (performance.now() - began);
const rssMb = process.memoryUsage.rss() / 1e6;

// Being quiet must not have cost them their membership.
const answer = await shards[0]!.need('echo', 7);
const status = await shards[0]!.status();
if (!answer.ok || status.shards.length !== shards.length) {
  throw new Error(`the fleet fell apart: ${JSON.stringify([answer, status])}`);
}
console.log(JSON.stringify({ cpuPercent, rssMb }));
await Promise.all(shards.map((shard) => shard.close()));
