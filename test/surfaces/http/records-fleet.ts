// A fleet whose ledger, policy decisions and memory the tests read.
import { DatabaseSync } from 'node:sqlite';
import { join } from 'node:path';
import { expect } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/index.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { activate, NO_AGENTS, reviewer, writePolicy } from '../../core/governance/reviewers.ts';
import { until } from '../../support/poll.ts';

export const Refund = defineContract(
  'shop.intent.refund.v1',
  Type.Object({ amount: Type.Integer() }),
);
export const MARKUP = '<img src=x onerror=alert(1)> kettles leak';
export const SHOP = encodeURIComponent('host/flow/shop');

const above = (amount) =>
  `forbid (principal, action == Action::"${Refund.type}", resource) when { context.input.amount > ${amount} };`;
const policy = `@id("ask") @approval("a <b>person</b> decides") ${above(50)} @id("too-much") ${above(1000)}`;
const pay = agent(
  'pay',
  { inputs: [Refund] },
  ({ amount }, ctx) => void (amount === 1 && ctx.learn({ text: MARKUP })),
);
export const shop = () => fleet({ name: 'shop', agents: [pay], policy });

/** One that is allowed, one that is denied, and one that is held. Returns their ids. */
export async function sendRefunds(running) {
  const ids = [];
  for (const amount of [1, 5000, 60]) ids.push((await running.send(Refund, { amount })).id);
  await Promise.allSettled([running.result(ids[0]), running.result(ids[1])]);
  await until(async () => (await running.approvals()).length === 1);
  return ids;
}

export async function activatePolicy(root: string) {
  const reviewers = ['alice', 'bob'].map((name) => reviewer(root, name));
  writePolicy(root, reviewers, NO_AGENTS);
  expect(await activate(root, reviewers)).toMatchObject({ value: { active: true } });
}

/** Changes the recorded root of the ledger of the stopped fleet. */
export function tamper(home: string) {
  const database = new DatabaseSync(join(partitionDirectory(home, 'shop', 0), 'store.db'));
  database.exec('UPDATE host SET ledger_root = zeroblob(32)');
  database.close();
}
