/**
 * The fleet in the pods. Each execution of a step adds a row to a table, so that a lost or repeated
 * one shows.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const pool = new pg.Pool({
  connectionString: process.env.EFFECTS_URL,
  max: 2,
  allowExitOnIdle: true,
});
const record = async (id: string, step: string) =>
  void (await pool.query('INSERT INTO effects VALUES ($1, $2, $3)', [
    id,
    step,
    process.env.SKEIN_NODE,
  ]));

const Ticket = defineContract('ticket', Type.Object({ id: Type.String() }), {
  result: Type.String(),
});

const desk = agent('desk', { offers: [Ticket] }, async ({ id }, ctx) => {
  await ctx.step('open', () => record(id, 'open'));
  await ctx.step('work', async ({ signal }) => {
    await record(id, 'work');
    do {
      await sleep(300, null, { signal });
    } while ((await pool.query('SELECT FROM held WHERE id = $1', [id])).rowCount > 0);
  });
  await ctx.step('close', () => record(id, 'close'));
  return `closed ${id}`;
});

export default fleet({ name: 'desk', agents: [desk] });
