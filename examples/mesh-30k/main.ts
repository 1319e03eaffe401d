/**
 * Five minutes with 30,000 agents that are ready at the same instant: started, told, asked, a hundredth of them and a whole sector ended on
 * purpose, healed, the thread under half of them ended, a sector frozen and thawed. Real threads, timers, frames and clocks on this
 * machine; no model, no key, no network. Each agent waits as long as one of its class usually takes. Ends with a page about it.
 */
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Desk, type DeskRequest, type MeshReport, openMesh } from 'skein';
import { meshPage } from 'skein/cli';

const agents = Number(process.argv[2] ?? 30_000);
const page = join(tmpdir(), 'skein-mesh-30k.html');
const isColoured = process.stdout.isTTY && (process.env['NO_COLOR'] ?? '') === '';
const dim = (text: string): string => (isColoured ? `\u001b[2m${text}\u001b[0m` : text);
const strong = (text: string): string => (isColoured ? `\u001b[1m${text}\u001b[0m` : text);

console.log(strong(`${agents} agents on this machine`));
console.log(dim('starting two host threads with their gates, and measuring everybody five times\n'));
const mesh = await openMesh({ agents, work: 'pace' });
const desk = new Desk(mesh);

async function say(why: string, command: string, request: DeskRequest): Promise<void> {
  if (why !== '') console.log(dim(why));
  console.log(`$ ${strong(`skein ${command}`)}`);
  const { says } = await desk.answer(request);
  for (const { text } of says) console.log(`  ${text}`);
  console.log();
}

await say('Who is there?', 'status mesh', { verb: 'status' });
await say(
  'Tell everybody, so that all know it at one instant T. All are told at once; the quick ones wait for T.',
  "broadcast 'market closed early today'",
  {
    verb: 'broadcast',
    text: 'market closed early today',
  },
);
await say('Ask some of them what they know: the hash of everything they were told.', "ask 'what is your context?' --sample 300", {
  verb: 'ask',
  text: 'what is your context?',
  sample: 300,
});
await say('Now lose one in a hundred, and a whole sector.', 'mesh kill 1%', { verb: 'kill', count: 1 });
await say('', 'mesh kill sector/12', { verb: 'kill', target: 'sector/12' });
await say('What does the mesh say of it?', `mesh "what's happening in sector 12?"`, {
  verb: 'say',
  text: "what's happening in sector 12?",
});
await say('Bring them back: they are told again what was said.', 'heal mesh', { verb: 'heal', target: 'mesh' });
mesh.remember('healed');
await say('End the thread under half of them: it is started anew, and they know what they knew.', 'mesh kill host/1', {
  verb: 'kill',
  target: 'host/1',
});
await say('Does everybody know the same again?', "ask 'what is your context?' --sample 3000", {
  verb: 'ask',
  text: 'what is your context?',
  sample: 3_000,
});
await say('Stop a sector gently: no new work, state is kept.', 'freeze sector/7', { verb: 'freeze', target: 'sector/7' });
mesh.remember('sector 7 frozen');
await say('', 'thaw sector/7', { verb: 'thaw', target: 'sector/7' });
await say('Once more to everybody.', "broadcast 'open again tomorrow'", { verb: 'broadcast', text: 'open again tomorrow' });
await say('How good was all that?', 'mesh kpis', { verb: 'kpis' });

const { data } = await desk.answer({ verb: 'report' });
writeFileSync(page, meshPage(data as MeshReport));
await mesh.close();
console.log(`the whole of it   ${strong(page)}
your own mesh     npx skein mesh up       and, from any other terminal, every verb above`);
