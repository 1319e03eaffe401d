import { describe, expect, it } from 'vitest';
import { Enrolment } from './enrolment.ts';

/**
 * An enrolment on a node that is not the root. The root gives these listings in turn, and then
 * repeats the last.
 */
function enrolmentWith(...listings) {
  const survey = async () => {
    const listing = listings.length > 1 ? listings.shift() : listings[0];
    if (listing instanceof Error) throw listing;
    return { members: listing };
  };
  return new Enrolment(null, {}, null, survey);
}

describe('waiting for the root to join a function', () => {
  it('outlasts a root that is late, and a listing that fails', async () => {
    const joined = [{ name: 'cdn', actions: [], offers: [], labels: {} }];
    await expect(
      enrolmentWith([], new Error('no root'), [], joined).awaitJoin('cdn'),
    ).resolves.toBeUndefined();
  });

  it.each([
    [[], "the mesh's root has not joined it within 50 ms"],
    [new Error('no root answered'), 'no root answered'],
  ])('says why a registered function cannot be called yet', async (listing, cause) => {
    await expect(enrolmentWith(listing).awaitJoin('cdn', 50)).rejects.toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining(`cdn is registered, but cannot be called yet: ${cause}`),
    });
  });
});
