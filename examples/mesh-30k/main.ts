/**
 * A tour of the mesh with 30,000 synthetic agents: broadcast, ask, kill and heal agents, kill a host thread, freeze a sector, and write
 * an HTML report. The threads, timers and clocks are real; each agent only waits for a delay typical of its class. It needs no model,
 * key or network.
 */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Desk, type MeshCommandRequest, type MeshReport, openMesh } from 'skein';
import { meshPage } from 'skein/cli';

const HEADLINE_KPIS = new Set(['operations that reached quorum', 'agents ready at T, over invited', 'cascade, p95']);

const agents = Number(process.argv[2] ?? 30_000);
const page = join(tmpdir(), 'skein-mesh-30k.html');
const isColoured = process.stdout.isTTY && (process.env['NO_COLOR'] ?? '') === '';
const dim = (text: string): string => (isColoured ? `\u001b[2m${text}\u001b[0m` : text);
const strong = (text: string): string => (isColoured ? `\u001b[1m${text}\u001b[0m` : text);

console.log(strong(`${agents} synthetic agents in this process`));
console.log('Notice that fast and slow agents commit within 50 ms of one target time, before and after the failures.');
console.log(dim('starting two host threads and measuring every agent five times\n'));
const mesh = await openMesh({ agents, work: 'pace' });
const desk = new Desk(mesh);

async function say(why: string, command: string, request: MeshCommandRequest): Promise<void> {
  if (why !== '') console.log(dim(why));
  console.log(`$ ${strong(`skein ${command}`)}`);
  const { says, synthetic } = await desk.answer(request);
  for (const { text } of says) console.log(`  ${text}`);
  if (synthetic === true) console.log(dim('  (synthetic agents)'));
  console.log();
}

await say('Show the status. Impedance is the time an agent needs to be ready.', 'status mesh', { verb: 'status' });
await say(
  'Broadcast a message. Agents receive it early, then commit together at the target time T.',
  "broadcast 'market closed early today'",
  {
    verb: 'broadcast',
    text: 'market closed early today',
  },
);
await say('Ask a sample for its context: a hash of all broadcasts received.', "ask 'what is your context?' --sample 300", {
  verb: 'ask',
  text: 'what is your context?',
  sample: 300,
});
await say('Kill 1 % of the agents, then a whole sector.', 'mesh kill 1%', { verb: 'kill', count: 1 });
await say('', 'mesh kill sector/12', { verb: 'kill', target: 'sector/12' });
await say('Ask about the sector in plain English.', `mesh "what's happening in sector 12?"`, {
  verb: 'say',
  text: "what's happening in sector 12?",
});
await say('Restart those that have not restarted automatically, and replay the broadcast.', 'heal mesh', {
  verb: 'heal',
  target: 'mesh',
});
mesh.remember('healed');
await say('Kill the thread that holds half of the agents. Synthetic agents restart with their state.', 'mesh kill host/1', {
  verb: 'kill',
  target: 'host/1',
});
await say('Check that all agents have the same context again.', "ask 'what is your context?' --sample 3000", {
  verb: 'ask',
  text: 'what is your context?',
  sample: 3_000,
});
await say('Freeze a sector: no new work, state is kept.', 'freeze sector/7', { verb: 'freeze', target: 'sector/7' });
mesh.remember('sector 7 frozen');
await say('', 'thaw sector/7', { verb: 'thaw', target: 'sector/7' });
await say('Broadcast again.', "broadcast 'open again tomorrow'", { verb: 'broadcast', text: 'open again tomorrow' });
await say('Compare the measurements with their targets.', 'mesh kpis', { verb: 'kpis' });

const { data } = await desk.answer({ verb: 'report' });
writeFileSync(page, meshPage(data as MeshReport));
const { operations, rows } = await mesh.kpis();
await mesh.close();
console.log(`HTML report       ${strong(page)}
your own mesh     skein mesh up, then any command above in another terminal

Result: ${agents.toLocaleString('en')} synthetic agents and ${operations} operations, failures included. The kills and a busy machine worsen these figures.`);
const missed = rows.filter(({ met }) => met === false).map(({ name, label = name }) => label);
console.log(`  missed targets: ${missed.join('; ') || 'none'}`);
for (const { name, label = name, value, target, met } of rows) {
  if (HEADLINE_KPIS.has(name)) {
    console.log(`  ${label}: ${strong(value)}; target ${target}: ${met === null ? 'not measured' : met ? 'met' : 'missed'}`);
  }
}
