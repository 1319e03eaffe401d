/** The desk for `skein soak`, where nobody approves orders. It has a paper account of its own. */
import { DEFAULT_SEED, fileArchive, tradingDesk } from './fleet.ts';
import { PaperVenue } from './paper-venue.ts';

export default tradingDesk({
  venue: new PaperVenue('soak/venue.jsonl', DEFAULT_SEED),
  archive: fileArchive('soak/archive.jsonl'),
  seed: DEFAULT_SEED,
  unattended: true,
});
