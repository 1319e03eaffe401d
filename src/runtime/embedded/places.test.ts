import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { cloneHome, repositoryPlaces } from './places.ts';

const linux = process.platform === 'linux';

it.runIf(linux)(
  "keeps clones outside hidden directories, and cached verdicts in the user's cache",
  () => {
    const home = temporaryDirectory('places');
    const env = { XDG_CACHE_HOME: join(home, '.cache') };
    const places = repositoryPlaces('/home/ada/app', env);
    expect(places.workspaces('1')).toBe(
      join(`/var/tmp/skein-${process.getuid!()}`, places.workspaces('1').split('/')[4]!, 'runs/1'),
    );
    expect(places.verdicts).toMatch(/\.cache\/skein\/[0-9a-f]{16}\/verdicts$/);
  },
);

it('uses a configured cache directory even if it is hidden', () => {
  expect(cloneHome({ SKEIN_CACHE: '/data/.skein' })).toBe('/data/.skein');
  expect(cloneHome({ XDG_CACHE_HOME: '/data/cache' })).toBe('/data/cache/skein');
});
