/** What stands between a wish and the venue: each agent by itself, and the venue as its published form has it. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { FlowMessage } from 'skein';
import { approve, guardKey } from './approval.ts';
import { amount, divide, text, times } from './decimal.ts';
import { CoverEvent, OutcomeEvent } from './contracts.ts';
import { ask, execution, type VenueAccess } from './orders.ts';
import { compliance } from './oversight.ts';
import { OPENING_CASH, Venue } from './venue.ts';

interface Heard {
  readonly type: string;
  readonly data: unknown;
  readonly at: number;
}

const POLICY = 'a'.repeat(64);
const key = guardKey();
let place = '';
let venue: VenueAccess;
beforeAll(async () => {
  place = mkdtempSync(join(tmpdir(), 'skein-venue-'));
  const secret = 'paper';
  venue = { secret, url: await new Venue({ seed: 'test', secret, log: join(place, 'log') }).listen() };
});
afterAll(() => rmSync(place, { recursive: true, force: true }));

const io = { idempotencyKey: 'k', signal: new AbortController().signal };
/** The message of an order as Execution hears it. */
function submit(id: string, size: string, approvedSize = size, inForce = POLICY): FlowMessage {
  const order = { order_id: id, symbol: 'BTCUSDT', side: 'BUY', size } as const;
  const approval = approve({ ...order, size: approvedSize }, 'message/x', POLICY, key);
  const data = { ...order, client_order_id: id, price_limit: '70000', approval };
  return {
    id: 'f',
    type: 'order.intent.submit.v1',
    data,
    source: '',
    time: 0,
    correlation: 'f',
    causation: null,
    approvals: [`x@${inForce}`],
  } as never;
}
const run = (message: FlowMessage): ReturnType<ReturnType<typeof execution>['run']> =>
  execution(venue, key).run({ message, memory: null, now: 0, attempt: 1 }, io);
const orders = (): string[] => {
  try {
    return readFileSync(join(place, 'log'), 'utf8').trim().split('\n');
  } catch {
    return [];
  }
};

describe('an order', () => {
  it('without an approval of exactly this, under the policy in force, does not reach the venue', async () => {
    await expect(run(submit('forged', '2', '1'))).rejects.toThrow('no approval under the active policy');
    await expect(run(submit('old', '1', '1', 'b'.repeat(64)))).rejects.toThrow('no approval under the active policy');
    expect(orders()).toEqual([]);
  });

  it('is placed once however often it is tried, and each try tells the same fills', async () => {
    const tried = [];
    for (let left = 20; tried.length < 2 && left > 0; left--) {
      // oxlint-disable-next-line no-await-in-loop -- the venue may be too slow, or too busy: then it is tried again, as the flow does
      const done = await run(submit('again', '0.5')).catch(() => null);
      if (done !== null) tried.push(done.said.map(({ data }) => ({ ...(data as object), latency_ms: 0 })));
    }
    expect(tried[1]).toEqual(tried[0]);
    expect(orders().at(-1)).toContain('Duplicate order sent.');
    const account = await ask<{ balances: { asset: string; free: string }[] }>(venue, 'GET', '/api/v3/account', {}, io.signal);
    const said = tried[0] as unknown as { fill_id?: string; filled_size: string; price: string; pnl: { fees: string } }[];
    const fills = said.filter((one) => 'fill_id' in one);
    const paid = fills.reduce((sum, one) => sum + times(amount(one.filled_size), amount(one.price)) + amount(one.pnl.fees), 0n);
    expect(amount(account.balances.find(({ asset }) => asset === 'USDT')!.free)).toBe(OPENING_CASH - paid);
  });

  it('is refused by the venue when its signature is of another key', async () => {
    const stranger = ask({ ...venue, secret: 'other' }, 'GET', '/api/v3/account', {}, io.signal);
    await expect(stranger).rejects.toMatchObject({ code: -1022, status: 400 });
  });
});

it('a fill whose approval does not come is an alarm, and one whose approval is only late is none', async () => {
  const watch = compliance(join(place, 'archive.log'));
  const cover = (id: string, at: number): Heard => {
    const data = { cover_id: `c/${id}`, order_id: id, symbol: 'BTCUSDT', exposure: '1', share_pct: '1', reduces: false };
    return { type: CoverEvent.type, data, at };
  };
  const order = { order_id: 'late', symbol: 'BTCUSDT', asked: '1', given: '1', reason: '' };
  const approval = { type: OutcomeEvent.type, data: { ...order, by: 'policy', verdict: 'approved' }, at: 9_000 };
  let memory: unknown = null;
  const alarms: unknown[] = [];
  for (const { type, data, at } of [
    cover('late', 0),
    cover('never', 0),
    approval,
    cover('late', 11_000),
    cover('late', 12_000),
  ]) {
    // oxlint-disable-next-line no-await-in-loop -- what it remembers goes on
    const done = await watch.run(
      { message: { type, data, approvals: [] } as never, memory: memory as never, now: at, attempt: 1 },
      io,
    );
    memory = done.memory;
    alarms.push(...done.said.map((one) => (one.data as { alert_id: string }).alert_id));
  }
  expect(alarms).toEqual(['fill-without-approval/never']);
});

it('amounts are exact, or say that they are not', () => {
  const cents = fc.integer({ min: -1_000_000_000, max: 1_000_000_000 });
  fc.assert(
    fc.property(cents, cents, (a, b) => {
      const [one, other] = [text(BigInt(a) * 10n ** 10n), text(BigInt(b) * 10n ** 10n)];
      expect(times(amount(one), amount(other))).toBe(BigInt(a) * BigInt(b) * 10n ** 8n);
    }),
    { seed: 1 },
  );
  expect(() => times(amount('0.0000001'), amount('0.0000001'))).toThrow('more than 12 digits');
  expect(text(divide(amount('10'), amount('3'), amount('0.01')))).toBe('3.33');
});
