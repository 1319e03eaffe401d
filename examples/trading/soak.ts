/**
 * The desk for `skein soak`, where nobody approves orders. It has a paper account of its own, a
 * slow venue and a flaky archive.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_SEED, fileArchive, tradingDesk } from './fleet.ts';
import { PaperVenue } from './paper-venue.ts';

/** The venue fills an order at once and answers later, so that some kills come in between. */
const RESPONSE_MS = 1_000;
const ARCHIVE_FAILS_EVERY = 10;

const venue = new PaperVenue('soak/venue.jsonl', DEFAULT_SEED);
const archive = fileArchive('soak/archive.jsonl');
let writes = 0;

export default tradingDesk({
  venue: {
    submit: async (order, signal) =>
      sleep(RESPONSE_MS, await venue.submit(order, signal), { signal }),
    account: () => venue.account(),
  },
  async archive(execution) {
    writes += 1;
    if (writes % ARCHIVE_FAILS_EVERY === 0) throw new Error('the archive is down');
    await archive(execution);
  },
  seed: DEFAULT_SEED,
  unattended: true,
});
