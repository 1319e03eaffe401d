/**
 * The worker. It reserves stock, charges the card, and returns the stock if the card is declined.
 */
import pg from 'pg';
import { agent, fleet } from 'skein/fleet';
import { Checkout } from './contracts.ts';

const pool = new pg.Pool({ connectionString: process.env['SKEIN_STORE'] });
pool.on('error', (error) => console.error(error)); // an idle connection was lost

/**
 * Stands for a payment provider: it is outside the shop's transactions, and ignores a repeated key.
 */
async function charge(key: string, order: string, card: string, cents: number): Promise<boolean> {
  if (card === 'declined') return false;
  await pool.query('INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT (key) DO NOTHING', [
    key,
    order,
    cents,
  ]);
  return true;
}

const cashier = agent('cashier', { inputs: [Checkout] }, async ({ order, item, card }, ctx) => {
  const cents = await ctx.transaction(pool, 'reserve', async (client) => {
    const take = 'UPDATE stock SET count = count - 1 WHERE item = $1 AND count > 0 RETURNING cents';
    const [taken] = (await client.query<{ cents: number }>(take, [item])).rows;
    await client.query('UPDATE orders SET state = $2 WHERE id = $1', [
      order,
      taken === undefined ? 'sold out' : 'reserved',
    ]);
    return taken?.cents ?? null;
  });
  if (cents === null) return;

  const isPaid = await ctx.step('charge', ({ idempotencyKey }) =>
    charge(idempotencyKey, order, card, cents),
  );

  await ctx.transaction(pool, 'settle', async (client) => {
    if (!isPaid) await client.query('UPDATE stock SET count = count + 1 WHERE item = $1', [item]);
    await client.query('UPDATE orders SET state = $2 WHERE id = $1', [
      order,
      isPaid ? 'paid' : 'declined',
    ]);
  });
});

export default fleet({ name: 'shop', agents: [cashier], onClose: () => pool.end() });
