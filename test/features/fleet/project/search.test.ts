import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { pruneHosts } from '../../../../src/operations/ledger/index.ts';
import { newHome } from '../running-fleets.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { searchCases } from '../../../surfaces/http/search-cases.ts';
import { shop } from '../../../surfaces/http/search-shop.ts';

describe('the search of an encrypted embedded fleet', () => {
  const { world, definition } = shop({ encrypts: true });
  let api;
  beforeAll(async () => {
    const key = join(newHome(), 'key');
    writeFileSync(key, 'ab'.repeat(32), { mode: 0o600 });
    api = await startApi({ fleets: [definition], open: { security: { keySource: `file:${key}` } } });
  });
  afterAll(() => api.close());

  const prune = (before) => pruneHosts({ home: api.home, host: 'shop', before, dryRun: false });
  const storedIndex = () => {
    const directory = partitionDirectory(api.home, 'shop', 0);
    const names = readdirSync(directory).filter((name) => name.startsWith('search.db'));
    return names.map((name) => readFileSync(join(directory, name), 'latin1')).join();
  };
  searchCases(() => ({ api, app: api.fleets[0], world, prune, storedIndex }));
});
