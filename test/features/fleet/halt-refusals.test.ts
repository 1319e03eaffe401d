import { expect, it } from 'vitest';
import { embeddedPlace, runCli } from './places.ts';
import { ORDER, Refund, refunds, rejectInput } from './rejections.ts';

it.each([
  ['halt', /: global is HALTED \(halt\/1\)$/],
  // The wording depends on whether the host has read the freeze before the request.
  ['freeze', /: global is (?:frozen: no new work starts|FROZEN \(halt\/1\))$/],
])(
  "leaves the author and the reason of a %s out of a program's error",
  async (command, message) => {
    const place = embeddedPlace();
    const app = await place.open(refunds());
    const letter = await rejectInput(app, (await app.send(Refund, ORDER)).id);

    await runCli([command, 'all', '--reason', 'a suspected breach', ...place.flags]);

    await expect(app.retry(letter)).rejects.toThrow(message);
  },
);
