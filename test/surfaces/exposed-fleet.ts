// A fleet for the tests of MCP and A2A. Its policy holds refunds above 50 and forbids those
// above 1000.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { decideApproval } from '../../src/features/fleet/engine/approvals/approval-store.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../src/entry/index.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { BIN } from '../support/cli.ts';

export const SKEIN = [BIN];
export const Refund = defineContract(
  'shop.intent.refund.v1',
  Type.Object({ amount: Type.Integer() }),
  {
    result: Type.Object(
      { paid: Type.Unsafe({ $ref: '#/$defs/amount' }) },
      { $defs: { amount: Type.Integer() } },
    ),
  },
);
const Note = defineContract('shop.event.note.v1', z.string());
const above = (amount) =>
  `forbid (principal, action == Action::"${Refund.type}", resource) when { context.input.amount > ${amount} };`;

/** A refund of 7 waits for the signal `go`, and one of 13 fails. */
export function shop() {
  const [paid, waiting] = [[], []];
  const pay = agent('pay', { offers: [Refund] }, async ({ amount }, ctx) => {
    if (amount === 13) throw new NonRetryableError('unlucky');
    if (amount === 7) await (waiting.push(ctx.message.id), ctx.waitForSignal('go'));
    paid.push(amount);
    return { paid: amount };
  });
  const policy = `@approval("a person decides") ${above(50)} @id("too-much") ${above(1000)}`;
  return {
    paid,
    waiting,
    definition: fleet({
      name: 'shop',
      agents: [pay, agent('clerk', { inputs: [Note] }, () => {})],
      policy,
    }),
  };
}

export async function openShop() {
  const { definition, ...seen } = shop();
  const cwd = newHome();
  const home = join(cwd, '.skein');
  const skein = async (...args) =>
    JSON.parse((await promisify(execFile)(process.execPath, [...SKEIN, ...args], { cwd })).stdout);
  return {
    ...seen,
    cwd,
    home,
    skein,
    running: await definition.open({ home }),
    approve: (id) => decideApproval(home, id, 'approve'),
  };
}
