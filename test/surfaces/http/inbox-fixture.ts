// What the tests of the inbox put in it.
import { expect } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  openMemory,
  Type,
} from '../../../src/entry/index.ts';
import { listHosts, readDecisions } from '../../../src/platform/index.ts';

export const MARKUP = '<img src=x onerror=console.error(1)><b>bold</b>';
export const Order = defineContract(
  'till.intent.order.v1',
  Type.Object({ cents: Type.Integer(), note: Type.String() }),
);

/**
 * Orders above 50.00 need approval, and all fail while `state.isBroken`. `state.handled` lists the
 * notes of the others.
 */
export function till() {
  const state = { isBroken: false, handled: [] };
  const clerk = agent('clerk', { inputs: [Order] }, ({ note }) => {
    if (state.isBroken) throw new NonRetryableError(`the bank said ${MARKUP}`);
    state.handled.push(note);
  });
  const policy = `@approval("large orders need a person")
    forbid (principal, action == Action::"till.intent.order.v1", resource) when { context.input.cents > 5000 };`;
  return { state, definition: fleet({ name: 'till', agents: [clerk], policy }) };
}

/** An open memory in which ann and bob disagree. */
export async function disputedMemory(home) {
  const memory = await openMemory({ home, host: 'notes' });
  const learn = (who, object, text) =>
    memory.learn(
      { scope: 'universal', text, subject: 'the shipping time', relation: 'is', object },
      { agent: `agent:memory/${who}` },
    );
  await learn('ann', '2 days', `said the carrier ${MARKUP}`);
  await learn('bob', '5 days', 'said the customer');
  return memory;
}

/** The decisions in a host's ledger, as JSON. */
export function ledgerOf(home, label) {
  return JSON.stringify(
    readDecisions(listHosts(home).hosts.find((host) => host.label === label).store, 0, 1000)
      .decisions,
  );
}

/** Waits until the inbox has this many items of a kind, and returns them. */
export async function itemsOf(api, kind, count = 1) {
  let items;
  const read = async () =>
    (items = (await api.get(`/inbox?kind=${kind}`)).body.items).filter((one) => one.kind === kind);
  await expect.poll(read, { interval: 200 }).toHaveLength(count);
  return items.flatMap((one) => (one.kind === kind ? [one.item] : []));
}

export const letterPath = ({ host, key }) =>
  `/dead-letters/${encodeURIComponent(host)}/${encodeURIComponent(key)}`;

/** Holds the dialog's button until the acknowledgements are shown. */
export async function holdToHalt({ page, see }) {
  await page.focus('.hold');
  await page.keyboard.down('Enter');
  await see('is in force', '.halt-report');
  await page.keyboard.up('Enter');
}
