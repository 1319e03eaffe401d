import { expect, it } from 'vitest';
import { PENDING_APPROVAL } from '../../../src/entry/index.ts';
import { openDesk, orderApprovalTests, Place } from './order-approvals.ts';
import { embeddedPlace, runCli } from './places.ts';

orderApprovalTests(embeddedPlace);

it('logs an order that is dropped because its id was used', async () => {
  const place = embeddedPlace();
  const { app, place: order } = await openDesk(place);
  await order({ approval: PENDING_APPROVAL });

  await app.send(Place, { size: '1', approval: PENDING_APPROVAL });
  await app.settled();

  expect((await runCli(['logs', ...place.flags])).out).toContain('had the same order_id');
});
