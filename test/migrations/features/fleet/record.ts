/**
 * Runs the shop under a release, prints what the tests must know as JSON, and kills itself.
 * `tools/record-fixtures.ts` starts it.
 *
 * Usage: record.ts VERSION ENTRY_POINT HOME [POSTGRES_URL]
 */
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineContracts, defineShop, LONG_ACCOUNT, outOfStock } from './shop.ts';

const [version, entryPoint, home, store] = process.argv.slice(2);
const skein = await import(entryPoint);
const hasSteps = version !== '0.1.0';
const hasUsers = hasSteps && version !== '0.2.0';
const facts = { keys: {}, ids: {} };

async function onEffect(what, idempotencyKey) {
  facts.keys[what] = idempotencyKey;
  if (what === 'pay running') await sleep(600_000);
  if (what === 'pay failed') throw outOfStock(hasSteps ? skein.NonRetryableError : skein.GiveUp);
}

/** 0.1.0 had flows in place of fleets, other names, and no steps. */
async function openFirstRelease() {
  const contracts = defineContracts(skein);
  const { Order, Shipped, Deposit, Statement } = contracts;
  const ship = skein.agent(
    'ship',
    { takes: [Order], says: [Shipped], timeoutMs: 600_000 },
    async ({ name }, turn) => {
      await onEffect(`pay ${name}`, turn.idempotencyKey);
      turn.say(Shipped, { name });
    },
  );
  const bank = skein.agent(
    'bank',
    { takes: [Deposit], says: [Statement], memory: [] },
    ({ note }, turn) => {
      const notes = [...turn.memory, note];
      turn.remember(notes);
      turn.say(Statement, { notes });
    },
  );
  const flow = await skein.openFlow({
    name: 'shop',
    home,
    takes: [Order, Deposit],
    says: [Shipped, Statement],
    agents: [ship, bank],
  });
  const app = {
    send: (...args) => flow.tell(...args),
    outputs: () => flow.said(),
    deadLetters: () => flow.deadLetters(),
  };
  return { ...contracts, app };
}

async function openShop() {
  const shop = defineShop(skein, { onEffect, hasUsers });
  return {
    ...shop,
    app: await shop.definition.open({
      home,
      ...(store && { store, node: 'recorder', partitions: 2 }),
    }),
  };
}

const { app, Order, Deposit, Ask } = await (hasSteps ? openShop() : openFirstRelease());
const order = async (name, lane = name) =>
  (facts.ids[name] = (await app.send(Order, { name, lane }, `order ${name}`))?.id);

await order('done');
await order('failed');
await order('running');
await order('queued', 'running');
if (hasSteps) await order('waiting');
await app.send(Deposit, { account: 'short', note: 'short 1' }, 'deposit short');
await app.send(Deposit, { account: LONG_ACCOUNT, note: 'long 1' }, 'deposit long');
if (hasUsers) {
  facts.ids.ticket = (await app.send(Ask, { user: 'ann', text: 'quince' }, { id: 'ticket' })).id;
  await app.result(facts.ids.ticket);
}

const started = hasSteps ? ['pay running', 'reserve waiting'] : ['pay running'];
const isStuck = async () =>
  started.every((what) => what in facts.keys) &&
  (await app.outputs()).length === 3 &&
  (await app.deadLetters()).length === 1;
while (!(await isStuck())) await sleep(100);

// Nothing reports that the waiting handler's step is stored.
await sleep(3000);
writeSync(1, JSON.stringify(facts));
process.kill(process.pid, 'SIGKILL');
