import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import type { Report } from './main.ts';

it('after a day with a halt the books of the desk are those of the venue, and no order went there meanwhile', async ({
  annotate,
}) => {
  await annotate('a whole trading day, with a venue of its own');
  const main = fileURLToPath(new URL('main.ts', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, ['--conditions=skein-source', main, 'a windy day'], {
    encoding: 'utf8',
  });
  const day = JSON.parse(stdout) as Report;
  expect(day.books).toEqual(day.venue);
  expect(day).toMatchObject({ equal: true, orders: { denied: 1, unapproved: 0 }, dead_letters: { left: 0 } });
  expect(day.halt).toMatchObject({ orders_at_the_venue: 0, one_role_was_enough: false, over: true });
  expect(day.replay.after).toBe(day.replay.before);
  expect(day.changed_portfolio).toMatchObject({ first: { agent: 'portfolio' } });
  expect(day.fills).toBeGreaterThan(20);
});
