/**
 * Records two fleets of 0.7.0, the last release whose embedded fleets called each other through
 * shards. Both are killed with a call in each state. In one fixture the caller dies first. In the
 * second it has seen the callee's lease expire. In the third it has run until its calls became dead
 * letters, as it does if the callee is upgraded first.
 *
 * Usage: record.ts ENTRY_POINT SKEIN_COMMAND [FIXTURE]
 */
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { writeFixture } from '../../stored-files.ts';
import { defineFleets, LONG_USER } from './desk.ts';

const [entryPoint, command, role, childHome] = process.argv.slice(2);

async function serve() {
  const onQuote = async (item, key, id) => {
    process.send({ item, key, id });
    if (item === 'running') await sleep(600_000);
  };
  const { desk, pricing, Order } = defineFleets(await import(entryPoint), onQuote);
  const app = await (role === 'desk' ? desk : pricing()).open({ home: childHome });
  const obey = async ({ item, who = 'ann', signal }) => {
    if (signal !== undefined) await app.signal(signal, 'go', true);
    else process.send({ item, id: (await app.send(Order, { item, who })).id });
  };
  process.on('message', (order) => void obey(order));
  process.send('ready');
}

async function record(firstKilled) {
  const home = mkdtempSync(join(tmpdir(), 'skein-calls-'));
  const facts = { orders: {}, quotes: {} };
  const start = async (name, reports) => {
    const child = fork(import.meta.filename, [entryPoint, command, name, home]);
    await once(child, 'message');
    return child.on('message', ({ item, ...report }) => (reports[item] = report));
  };
  const kill = (child) => (child.kill('SIGKILL'), once(child, 'exit'));
  const pricing = await start('pricing', facts.quotes);
  const desk = await start('desk', facts.orders);

  const items = ['running', 'waiting', 'unanswered', 'answered', 'answered large', 'refused'];
  for (const item of items) desk.send({ item });
  desk.send({ item: 'waiting long', who: LONG_USER });
  while (Object.keys(facts.quotes).length <= items.length) await sleep(100);
  await sleep(2000);

  // `accepted` queues behind `running`, which has the same ordering key. No running fleet offers
  // the contract of `unoffered`.
  for (const item of ['accepted', 'unoffered']) desk.send({ item });
  await sleep(2000);

  // The caller's shard stores these outcomes, but a halt keeps its fleet from taking them, and from
  // sending `unsent`.
  const skein = (...args) => execFileSync(command, [...args, '--home', home]);
  const resume = () => skein('resume', 'halt/1', '--yes');
  skein('halt', 'agent/skein-call', '--reason', 'to record');
  await sleep(1500);
  desk.send({ item: 'unsent' });
  for (const item of ['answered', 'answered large', 'refused']) {
    pricing.send({ signal: facts.quotes[item].id });
  }
  await sleep(2000);

  if (firstKilled === 'caller') {
    await kill(desk);
    pricing.send({ signal: facts.quotes.unanswered.id });
    await sleep(2000);
    await kill(pricing);
  } else if (firstKilled === 'only-callee') {
    await kill(pricing);
    resume();
    await sleep(90_000);
    await kill(desk);
  } else {
    await kill(pricing);
    await sleep(6000);
    await kill(desk);
  }
  if (firstKilled !== 'only-callee') resume();

  writeFixture(new URL(`0.7.0-${firstKilled}-killed.json.br`, import.meta.url), home, {
    ...facts,
    at: Date.now(),
  });
  rmSync(home, { recursive: true });
}

if (childHome !== undefined) {
  await serve();
} else {
  for (const name of role === undefined ? ['caller', 'callee', 'only-callee'] : [role]) {
    await record(name);
  }
}
