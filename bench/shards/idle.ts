/**
 * Opens a fleet of shards, leaves it idle, and prints its cost as JSON. Arguments: state directory,
 * shards, seconds.
 */
import { setTimeout as after } from 'node:timers/promises';
import { defineContract, fleet, Type } from 'skein/fleet';
import { shard } from 'skein/shards';

const SETTLING_MS = 15_000; // the first witnessed checkpoint belongs to opening
const [home = '', count, seconds] = process.argv.slice(2);

const Echo = defineContract('echo', Type.Object({ domain: Type.String() }));
const names = Array.from({ length: Number(count) }, (_, n) => `shard-${n}`);
const agents = names.map((name) =>
  shard(name, { offers: [Echo], scope: { domain: name } }, () => name),
);
const app = await fleet({ name: 'idle', agents }).open({ home });

await after(SETTLING_MS);
const began = performance.now();
const before = process.cpuUsage();
await after(Number(seconds) * 1000);
const { user, system } = process.cpuUsage(before);
const cpuPercent = (user + system) / 10 / (performance.now() - began);
const rssMb = process.memoryUsage.rss() / 1e6;

for (const domain of names) {
  const winner = await app.call(Echo, { domain });
  if (winner !== domain) throw new Error(`${String(winner)} answered for ${domain}`);
}
console.log(JSON.stringify({ cpuPercent, rssMb }));
await app.close();
