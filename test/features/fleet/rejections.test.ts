import { userInfo } from 'node:os';
import { expect, it } from 'vitest';
import { embeddedPlace, runCli } from './places.ts';
import { nextRequest, ORDER, Refund, refunds, rejectInput, rejectionTests } from './rejections.ts';

rejectionTests(embeddedPlace);

it('names who has retried a rejection while the fleet was stopped', async () => {
  const place = embeddedPlace();
  const app = await place.open(refunds());
  const key = await rejectInput(app, (await app.send(Refund, ORDER)).id);
  await app.close();

  await runCli(['dlq', 'retry', key, ...place.flags]);

  const { rejections } = await nextRequest(await place.open(refunds()));
  expect(rejections).toMatchObject([
    { comment: 'a serial returner', retriedBy: userInfo().username },
  ]);
});
