/**
 * The web server. It stores an order and sends its message in one transaction, so it needs no
 * running worker.
 */
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import pg from 'pg';
import { connectFleet, InvalidDataError } from 'skein/fleet';
import { Checkout } from './contracts.ts';

const store = process.env['SKEIN_STORE']!;
const pool = new pg.Pool({ connectionString: store });
pool.on('error', (error) => console.error(error)); // an idle connection was lost
// One in use was lost, which its next query reports.
pool.on('connect', (client) => client.on('error', () => {}));
const shop = await connectFleet({ name: 'shop', store, queueWhenDown: true });
const app = new Hono();

// The browser chooses the order's id, so it can repeat a request that got no answer.
app.put('/orders/:order', async (c) => {
  const checkout = Checkout.parse({ ...(await c.req.json<object>()), order: c.req.param('order') });
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    const insert = 'INSERT INTO orders (id, item) VALUES ($1, $2) ON CONFLICT DO NOTHING';
    const { rowCount } = await client.query(insert, [checkout.order, checkout.item]);
    if (rowCount === 1) {
      await shop.send(Checkout, checkout, { id: checkout.order, transaction: client });
    }
    await client.query('COMMIT');
    client.release();
  } catch (error) {
    client.release(true); // closing the connection rolls back
    throw error;
  }
  return c.body(null, 202);
});

app.get('/orders/:order', async (c) => {
  const { rows } = await pool.query<object>('SELECT * FROM orders WHERE id = $1', [
    c.req.param('order'),
  ]);
  return rows[0] === undefined ? c.notFound() : c.json(rows[0]);
});

app.onError((error, c) => {
  if (error instanceof InvalidDataError) return c.text(error.message, 400);
  console.error(error);
  return c.text('The order was not stored', 500);
});

serve(
  { fetch: app.fetch, hostname: '127.0.0.1', port: Number(process.env['PORT'] ?? 3000) },
  ({ port }) => {
    console.log(`listening on port ${port}`);
  },
);
